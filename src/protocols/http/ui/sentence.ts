/** On the command line such a text stands behind a colon; on the page by itself. */
export function asSentence(text: string): string {
  return text === '' ? '' : `${text[0]!.toUpperCase()}${text.slice(1)}.`;
}
