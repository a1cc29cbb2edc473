/**
 * Text helpers for the value editor. A textarea normalizes line endings, so they are converted
 * back: a value that is opened and saved keeps every byte.
 */

export type LineEnds = '\n' | '\r\n' | 'mixed';

export function lineEndsOf(text: string): LineEnds {
  const all = text.match(/\r\n|\r|\n/g) ?? [];
  const kinds = new Set(all);
  if (kinds.size > 1 || kinds.has('\r')) return 'mixed';
  return kinds.has('\r\n') ? '\r\n' : '\n';
}

/** Normalizes line endings as a textarea does. */
export const toField = (text: string): string => text.replaceAll('\r\n', '\n');

export function fromField(text: string, ends: LineEnds): string {
  return ends === '\r\n' ? text.replaceAll('\n', '\r\n') : text;
}

/**
 * Decodes UTF-8, preserving a byte order mark. Returns undefined if the bytes are not valid UTF-8.
 */
export function textOf(bytes: ArrayBuffer): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

export const looksLikeJson = (text: string): boolean => /^\s*[[{]/.test(text);

/**
 * Returns the position and description of a JSON syntax error, or undefined if the text is valid
 * JSON.
 */
export function jsonProblem(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    const said = (error as Error).message;
    const [, line, column] = /line (\d+),? column (\d+)/.exec(said) ?? [];
    const [what = ''] = said.replace(/^JSON\.parse: /, '').split(/ in JSON| at line/);
    return line === undefined ? what : `Line ${line}, column ${column}: ${what}`;
  }
}

/** Formats the first bytes as a hex dump, sixteen per line: "00000010  7b 22 …". */
export function hexOf(bytes: ArrayBuffer, max = 256): string {
  const digits = Array.from(new Uint8Array(bytes.slice(0, max)), (byte) =>
    byte.toString(16).padStart(2, '0'),
  );
  const lines = Array.from({ length: Math.ceil(digits.length / 16) }, (_, i) => {
    return `${(i * 16).toString(16).padStart(8, '0')}  ${digits.slice(i * 16, i * 16 + 16).join(' ')}`;
  });
  return lines.join('\n');
}
