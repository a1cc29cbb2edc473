/** Shell quoting for suggested commands that users paste into a shell. */

/** Quotes an argument for a POSIX shell if necessary. Names may contain any character. */
export function shellQuote(argument: string): string {
  return /^[\w@%+=:,./-]+$/.test(argument) ? argument : `'${argument.replaceAll("'", `'\\''`)}'`;
}
