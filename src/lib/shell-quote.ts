/** Shell quoting for suggested commands that users paste into a shell. */

/** Quotes an argument for a POSIX shell if necessary. Names may contain any character. */
export function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
