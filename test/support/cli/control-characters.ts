/** Text that must be escaped before it reaches a terminal. */

/**
 * Samples with C0 and C1 control characters, a bidirectional override, a line separator, and a
 * format character outside the Basic Multilingual Plane.
 */
export const UNSAFE_TEXTS = [
  '\u001b[31m',
  '\u009b31m',
  '\u202etxt.exe',
  'a\u2028b',
  '\u{e0041}tag',
  '\u007f',
];
export const INVISIBLE_CHARACTER = /[^\P{Cc}\n]|[\p{Cf}\p{Zl}\p{Zp}]/u;
