/** Turns a message, which the CLI prints after a colon, into a sentence for the web UI. */

/** Capitalizes the text, and appends a period unless it ends with a punctuation mark. */
export function asSentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1).replace(/[^.?!]$/, '$&.');
}
