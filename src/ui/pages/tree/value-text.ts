/**
 * Text helpers for the value editor. A textarea normalizes line endings, so they are converted
 * back: a value that is opened and saved keeps every byte.
 */

export type LineEndings = '\n' | '\r\n' | 'mixed';

export function detectLineEndings(text: string): LineEndings {
  const lineBreaks = text.match(/\r\n|\r|\n/g) ?? [];
  const kinds = new Set(lineBreaks);
  if (kinds.size > 1 || kinds.has('\r')) return 'mixed';
  return kinds.has('\r\n') ? '\r\n' : '\n';
}

/** Normalizes line endings as a textarea does. */
export const toTextarea = (text: string): string => text.replaceAll('\r\n', '\n');

export function fromTextarea(text: string, lineEndings: LineEndings): string {
  return lineEndings === '\r\n' ? text.replaceAll('\n', '\r\n') : text;
}

/**
 * Decodes UTF-8, preserving a byte order mark. Returns undefined if the bytes are not valid UTF-8.
 */
export function decodeUtf8(bytes: ArrayBuffer): string | undefined {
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
export function validateJson(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    const message = (error as Error).message;
    const [, line, column] = /line (\d+),? column (\d+)/.exec(message) ?? [];
    const [description = ''] = message.replace(/^JSON\.parse: /, '').split(/ in JSON| at line/);
    return line === undefined ? description : `Line ${line}, column ${column}: ${description}`;
  }
}

/** Formats the first bytes as a hex dump, sixteen per line: "00000010  7b 22 …". */
export function formatHexDump(bytes: ArrayBuffer, maxBytes = 256): string {
  const digits = Array.from(new Uint8Array(bytes.slice(0, maxBytes)), (byte) =>
    byte.toString(16).padStart(2, '0'),
  );
  const lines = Array.from({ length: Math.ceil(digits.length / 16) }, (_, i) => {
    return `${(i * 16).toString(16).padStart(8, '0')}  ${digits.slice(i * 16, i * 16 + 16).join(' ')}`;
  });
  return lines.join('\n');
}
