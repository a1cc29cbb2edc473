/** Decodes the files that users write, and describes what is wrong with one. */

const UTF8_DECODER = new TextDecoder('utf-8', { fatal: true });

/** The content of a file is invalid. The message does not name the file, which the caller knows. */
export class InvalidFileError extends Error {
  readonly line: number | undefined;

  constructor(message: string, line?: number) {
    super(message);
    this.line = line;
  }

  /** Returns the message as "PATH: MESSAGE" or "PATH:LINE: MESSAGE". */
  describe(path: string): string {
    return `${path}${this.line === undefined ? '' : `:${this.line}`}: ${this.message}`;
  }
}

const NOT_UTF8_MESSAGE =
  'is not UTF-8 text: save it as UTF-8, not as UTF-16 (which Windows PowerShell writes) or ANSI';

/**
 * Decodes UTF-8, and drops a byte order mark. Throws an InvalidFileError for other bytes, and for
 * NUL. No text has one, but the UTF-16 that PowerShell's `>>` appends is valid UTF-8 otherwise.
 */
export function decodeText(bytes: Uint8Array): string {
  if (bytes.includes(0)) throw new InvalidFileError(NOT_UTF8_MESSAGE);
  try {
    return UTF8_DECODER.decode(bytes);
  } catch {
    throw new InvalidFileError(NOT_UTF8_MESSAGE);
  }
}

/** Formats a size limit, which is a whole number of KiB. */
export function formatSizeLimit(bytes: number): string {
  return bytes % 2 ** 20 === 0 ? `${bytes / 2 ** 20} MiB` : `${bytes / 2 ** 10} KiB`;
}
