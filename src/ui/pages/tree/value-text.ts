/**
 * Text helpers for the value editor. A textarea normalizes line endings, so they are converted
 * back: a value that is opened and saved keeps every byte.
 */

import { format } from 'jsonc-parser';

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

/** A node's value: its text if it is valid UTF-8, and otherwise its bytes. */
export type Contents = string | Uint8Array<ArrayBuffer>;

/** Decodes a value, preserving a byte order mark. */
export function toContents(bytes: ArrayBuffer): Contents {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return new Uint8Array(bytes);
  }
}

export function isSameContents(a: Contents, b: Contents): boolean {
  if (typeof a === 'string' || typeof b === 'string') return a === b;
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}

/** Returns whether the editor can hold the value without changing it. */
export const isEditable = (contents: Contents): contents is string =>
  typeof contents === 'string' && detectLineEndings(contents) !== 'mixed';

/** Matches a section header of INI or TOML, such as `[server]`, and a template's `{{` or `{%`. */
const OTHER_FORMAT_START = /^\s*(\[+[^\s[\]{",][^\n\],]*\]|\{[{%])/;

export function looksLikeJson(text: string): boolean {
  if (!/^\s*[[{]/.test(text)) return false;
  return !OTHER_FORMAT_START.test(text) || validateJson(text) === undefined;
}

/** Indents valid JSON. Only the whitespace between its tokens changes. */
export function formatJson(text: string): string {
  const options = { insertSpaces: true, tabSize: 2, insertFinalNewline: text.endsWith('\n') };
  // The library's `applyEdits` copies the text for each edit, which takes minutes for 1 MiB.
  let [result, end] = ['', 0];
  for (const { offset, length, content } of format(text, undefined, options)) {
    result += text.slice(end, offset) + content;
    end = offset + length;
  }
  return result + text.slice(end);
}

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
export function formatHexDump(bytes: Uint8Array, maxBytes = 256): string {
  const digits = Array.from(bytes.subarray(0, maxBytes), (byte) =>
    byte.toString(16).padStart(2, '0'),
  );
  const lines = Array.from({ length: Math.ceil(digits.length / 16) }, (_, i) => {
    return `${(i * 16).toString(16).padStart(8, '0')}  ${digits.slice(i * 16, i * 16 + 16).join(' ')}`;
  });
  return lines.join('\n');
}
