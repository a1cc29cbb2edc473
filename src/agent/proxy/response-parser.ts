/**
 * A strict parser of one HTTP/1.1 response (RFC 9112). It rejects all ambiguous framing. Pure. The
 * proxy does not use Node's HTTP client, because of its CPU time per request.
 */

export interface ResponseHead {
  readonly status: number;
  readonly statusText: string;
  readonly rawHeaders: string[];
  readonly hasLength: boolean;
  readonly hasLocation: boolean;
}

export interface ResponseSink {
  /** Called for each interim response, and for the final one. */
  onHead(head: ResponseHead): void;
  onData(chunk: Buffer): void;
}

/** Maximum size of the status line and headers, of a chunk's size line, and of the trailers. */
const SECTION_BYTES_MAX = 64 * 1024;
const STATUS_LINE = /^HTTP\/1\.([01]) ([1-9]\d\d)(?: ([\t\x20-\x7e\x80-\xff]*))?$/;
const FIELD_LINE = /^[\w!#$%&'*+.^`|~-]+:[\t\x20-\x7e\x80-\xff]*$/;
const CHUNK_SIZE_LINE = /^([\da-f]{1,12})[\t ]*(?:;[\t\x20-\x7e\x80-\xff]*)?$/i;
const EMPTY_LINE = Buffer.from('\r\n\r\n');
const LINE_END = Buffer.from('\r\n');

type State = 'head' | 'body' | 'until-close' | 'size' | 'chunk' | 'chunk-end' | 'trailers' | 'done';

export class ResponseParser {
  /** True if the response allows another request on its connection. */
  isKeepAlive = false;
  readonly rawTrailers: string[] = [];
  /** The end of a body of known length. It is not passed to `onData`, which saves one write. */
  lastChunk: Buffer | undefined;
  readonly #sink: ResponseSink;
  readonly #isHeadRequest: boolean;
  #state: State = 'head';
  /** The bytes of an incomplete line or head. */
  #pending: Buffer | undefined;
  #remainingBytes = 0;
  #trailerBytes = 0;

  constructor(sink: ResponseSink, isHeadRequest: boolean) {
    this.#sink = sink;
    this.#isHeadRequest = isHeadRequest;
  }

  /** True if the end of the connection is the regular end of the body. */
  get endsAtClose(): boolean {
    return this.#state === 'until-close';
  }

  /**
   * Parses the next bytes, and throws if they are invalid. When the response is complete, returns
   * the bytes that follow it.
   */
  push(chunk: Buffer): Buffer | undefined {
    const data = this.#pending === undefined ? chunk : Buffer.concat([this.#pending, chunk]);
    this.#pending = undefined;
    let offset = 0;
    while (this.#state !== 'done') {
      if (offset === data.length) return undefined;
      const isData = this.#remainingBytes > 0;
      offset = isData ? this.#readData(data, offset) : this.#readText(data, offset);
    }
    return data.subarray(offset);
  }

  #readData(data: Buffer, offset: number): number {
    const chunk = data.subarray(offset, offset + this.#remainingBytes);
    this.#remainingBytes -= chunk.length;
    if (this.#remainingBytes === 0) this.#state = this.#state === 'body' ? 'done' : 'chunk-end';
    if (this.#state === 'done') this.lastChunk = chunk;
    else this.#sink.onData(chunk);
    return offset + chunk.length;
  }

  #readText(data: Buffer, offset: number): number {
    const delimiter = this.#state === 'head' ? EMPTY_LINE : LINE_END;
    const end = data.indexOf(delimiter, offset);
    if ((end < 0 ? data.length : end) - offset + this.#trailerBytes > SECTION_BYTES_MAX)
      throw new Error(`its headers exceed ${SECTION_BYTES_MAX} bytes`);
    if (end < 0) {
      this.#pending = data.subarray(offset);
      if (this.#state === 'head') checkIncompleteHead(this.#pending.toString('latin1'));
      return data.length;
    }
    const text = data.toString('latin1', offset, end);
    if (this.#state === 'head') this.#parseHead(text);
    else this.#parseChunkedLine(text);
    return end + delimiter.length;
  }

  #parseHead(text: string): void {
    const lines = text.split('\r\n');
    const match = STATUS_LINE.exec(lines[0]!);
    if (match === null) throw new Error('its status line is invalid');
    const status = Number(match[2]);
    const rawHeaders: string[] = [];
    let length: string | undefined;
    let encoding: string | undefined;
    let connection = '';
    let hasLocation = false;
    for (let i = 1; i < lines.length; i++) {
      const name = parseField(lines[i]!, rawHeaders).toLowerCase();
      const value = rawHeaders.at(-1)!;
      if (name === 'content-length') length = length === undefined ? value : 'repeated';
      else if (name === 'transfer-encoding') encoding = encoding === undefined ? value : 'repeated';
      else if (name === 'connection') connection += `,${value}`;
      else if (name === 'location') hasLocation = true;
    }
    this.isKeepAlive =
      match[1] === '1' ? !/close/i.test(connection) : /keep-alive/i.test(connection);
    this.#startBody(status, length, encoding);
    const hasLength = length !== undefined;
    this.#sink.onHead({ status, statusText: match[3] ?? '', rawHeaders, hasLength, hasLocation });
  }

  #startBody(status: number, length: string | undefined, encoding: string | undefined): void {
    if (length !== undefined && (encoding !== undefined || !/^\d{1,15}$/.test(length)))
      throw new Error('its Content-Length is invalid or ambiguous');
    if (encoding !== undefined && !/(^|,)[\t ]*chunked$/i.test(encoding))
      throw new Error('its Transfer-Encoding is not chunked');
    if (status < 200 && status !== 101) return;
    if (this.#isHeadRequest || status === 101 || status === 204 || status === 304)
      this.#state = 'done';
    else if (encoding !== undefined) this.#state = 'size';
    else {
      this.#remainingBytes = length === undefined ? Number.POSITIVE_INFINITY : Number(length);
      if (length === undefined) this.#state = 'until-close';
      else this.#state = this.#remainingBytes === 0 ? 'done' : 'body';
    }
  }

  #parseChunkedLine(line: string): void {
    if (this.#state === 'size') {
      const size = CHUNK_SIZE_LINE.exec(line)?.[1];
      if (size === undefined) throw new Error('the size of a chunk is invalid');
      this.#remainingBytes = Number.parseInt(size, 16);
      this.#state = this.#remainingBytes === 0 ? 'trailers' : 'chunk';
    } else if (line === '') this.#state = this.#state === 'trailers' ? 'done' : 'size';
    else if (this.#state === 'trailers') {
      this.#trailerBytes += line.length;
      parseField(line, this.rawTrailers);
    } else throw new Error('a chunk is longer than its size');
  }
}

/** Appends the name and value of a header line to the list, and returns the name. */
function parseField(line: string, rawHeaders: string[]): string {
  if (!FIELD_LINE.test(line)) throw new Error('a header is invalid');
  let start = line.indexOf(':') + 1;
  let end = line.length;
  const name = line.slice(0, start - 1);
  // `trim` would also remove the byte 0xA0, which occurs in UTF-8.
  while (start < end && line.charCodeAt(start) <= 0x20) start++;
  while (start < end && line.charCodeAt(end - 1) <= 0x20) end--;
  rawHeaders.push(name, line.slice(start, end));
  return name;
}

/** Rejects another protocol's greeting at once, instead of waiting for the rest of a head. */
function checkIncompleteHead(text: string): void {
  if (!'HTTP/1.'.startsWith(text.slice(0, 7)) || /[^\r]\n/.test(text))
    throw new Error('it is not HTTP/1.1');
}
