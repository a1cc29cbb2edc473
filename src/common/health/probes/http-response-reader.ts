/**
 * Reads the HTTP/1 response to a probe as tolerantly as Consul does. Health endpoints are often a
 * few lines of a script, and even the lenient mode of Node.js's parser rejects a space before a
 * colon or a repeated Content-Length. The connection is never reused, so tolerance cannot smuggle a
 * response. Errors do not quote the server, because the probe's policy may forbid that.
 */
import { PROBE_BODY_BYTES_MAX, PROBE_HEAD_BYTES_MAX } from '../limits.js';

export interface ProbeResponse {
  readonly statusCode: number;
  readonly location: string | undefined;
  readonly body: string;
}

interface Head extends Omit<ProbeResponse, 'body'> {
  /** Infinity if the body ends with the connection. */
  readonly bodyBytes: number | 'chunked';
}

const PROTOCOL_PREFIX = 'HTTP/';
const STATUS_LINE_PATTERN = /^HTTP\/\d\.\d +(\d{3})(?: |$)/;
const BLANK_LINE_PATTERN = /\n\r?\n/;
/** A line of the body can match too, which only shortens the quoted output. */
const LAST_CHUNK_PATTERN = /\n0+\r?\n/;
/** How much earlier data is searched again, because the end of a part can span two packets. */
const OVERLAP_BYTES = 32;
const SWITCHING_PROTOCOLS = 101;
const STATUSES_WITHOUT_BODY: readonly number[] = [SWITCHING_PROTOCOLS, 204, 304];

export class HttpResponseReader {
  readonly #isHeadRequest: boolean;
  /** The bytes of the current head or of the body, in Latin-1. */
  #text = '';
  /** The end of `#text`. Searching only that keeps the work linear in the size of the response. */
  #tail = '';
  /** The size of the informational (1xx) responses so far. */
  #skippedBytes = 0;
  #head: Head | undefined;

  constructor(isHeadRequest: boolean) {
    this.#isHeadRequest = isHeadRequest;
  }

  /** The response with as much of its body as has arrived. Undefined until its head is complete. */
  get response(): ProbeResponse | undefined {
    if (this.#head === undefined) return undefined;
    const { statusCode, location, bodyBytes } = this.#head;
    const body = bodyBytes === 'chunked' ? joinChunks(this.#text) : this.#text.slice(0, bodyBytes);
    return { statusCode, location, body: Buffer.from(body, 'latin1').toString() };
  }

  /** Returns whether enough has been read. Throws if the response is malformed. */
  read(data: Buffer): boolean {
    const text = data.toString('latin1');
    this.#text += text;
    this.#tail = this.#tail.slice(-OVERLAP_BYTES) + text;
    if (this.#head === undefined) this.#readHeads();
    if (this.#head === undefined) return false;
    const { bodyBytes } = this.#head;
    if (this.#text.length > PROBE_BODY_BYTES_MAX) return true;
    if (bodyBytes === 'chunked') return LAST_CHUNK_PATTERN.test(this.#tail);
    return this.#text.length >= bodyBytes;
  }

  #readHeads(): void {
    while (this.#head === undefined) {
      // This fails a server of another protocol at once, which may never send a blank line.
      const isStart = this.#tail.length >= this.#text.length;
      if (
        isStart &&
        !PROTOCOL_PREFIX.startsWith(this.#text.trimStart().slice(0, PROTOCOL_PREFIX.length))
      )
        throw createMalformedError('status line');
      const match = BLANK_LINE_PATTERN.test(this.#tail) && BLANK_LINE_PATTERN.exec(this.#text);
      const headBytes = match ? match.index + match[0].length : this.#text.length;
      if (this.#skippedBytes + headBytes > PROBE_HEAD_BYTES_MAX)
        throw new Error(`the headers of the response exceed ${PROBE_HEAD_BYTES_MAX} bytes`);
      if (!match) return;
      const head = parseHead(this.#text.slice(0, headBytes), this.#isHeadRequest);
      this.#text = this.#text.slice(headBytes);
      const isInformational = head.statusCode < 200 && head.statusCode !== SWITCHING_PROTOCOLS;
      if (isInformational) this.#skippedBytes += headBytes;
      else this.#head = head;
      this.#tail = isInformational ? this.#text : `\n${this.#text}`;
    }
  }
}

function parseHead(text: string, isHeadRequest: boolean): Head {
  // A line that begins with white space continues the previous one.
  const [statusLine = '', ...lines] = text.trim().split(/\n(?![ \t])/);
  const [, digits] = STATUS_LINE_PATTERN.exec(statusLine.trimEnd()) ?? [];
  if (digits === undefined) throw createMalformedError('status line');
  if (!lines.every((line) => line.includes(':'))) throw createMalformedError('header');
  const getValues = (name: string) =>
    lines
      .filter((line) => line.slice(0, name.length + 1).toLowerCase() === `${name}:`)
      .map((line) => line.slice(name.length + 1).trim());
  const [length = '', ...otherLengths] = new Set(getValues('content-length'));
  if (otherLengths.length > 0 || !/^\+?\d*$/.test(length))
    throw createMalformedError('Content-Length');
  const statusCode = Number(digits);
  const head = { statusCode, location: getValues('location')[0] };
  if (isHeadRequest || STATUSES_WITHOUT_BODY.includes(statusCode)) return { ...head, bodyBytes: 0 };
  if (/chunked/i.test(getValues('transfer-encoding').join()))
    return { ...head, bodyBytes: 'chunked' };
  return { ...head, bodyBytes: length === '' ? Infinity : Number(length) };
}

/** Decodes a chunked body as far as it is well-formed. */
function joinChunks(text: string): string {
  const sizePattern = /(?:\r?\n)?([\da-f]{1,16})(?![\da-f])[^\n]*\n/iy;
  let body = '';
  for (;;) {
    const size = Number.parseInt(sizePattern.exec(text)?.[1] ?? '0', 16);
    if (size === 0) return body;
    body += text.slice(sizePattern.lastIndex, sizePattern.lastIndex + size);
    sizePattern.lastIndex += size;
  }
}

function createMalformedError(part: string): Error {
  return new Error(`the response has a malformed ${part}: check that the port serves HTTP/1`);
}
