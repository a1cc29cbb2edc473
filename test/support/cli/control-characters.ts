/** Text that must be escaped before it reaches a terminal. */

/** C0, C1, a direction override, a line separator, and one beyond sixteen bits. */
export const TEXTS = [
  '\u001b[31m',
  '\u009b31m',
  '\u202etxt.exe',
  'a\u2028b',
  '\u{e0041}tag',
  '\u007f',
];
export const HIDDEN = /[^\P{Cc}\n]|[\p{Cf}\p{Zl}\p{Zp}]/u;
