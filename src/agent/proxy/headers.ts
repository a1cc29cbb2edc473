/** Filters and formats raw header lists, in which names and values alternate. */
import type { IncomingMessage, OutgoingMessage } from 'node:http';

type Message = Pick<IncomingMessage, 'rawHeaders' | 'headers'>;

/**
 * The headers that apply to one connection (RFC 9110, section 7.6.1). Transfer-Encoding is handled
 * separately.
 */
const HOP_BY_HOP_HEADERS: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'trailer',
  'upgrade',
]);

/** Returns the headers to forward, without those that `replaced` names in lowercase. */
export function getEndToEndHeaders(rawHeaders: string[], replaced: readonly string[]): string[] {
  const forwarded: string[] = [];
  let options: string[] | undefined;
  let length: string | undefined;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i]!.toLowerCase();
    const value = rawHeaders[i + 1]!;
    if (name === 'connection' && value !== 'keep-alive')
      options = [...(options ?? []), ...value.toLowerCase().split(/\s*,\s*/)];
    if (HOP_BY_HOP_HEADERS.has(name) || replaced.includes(name)) continue;
    if (name === 'content-length') length = value;
    // Node.js decodes and applies only the chunked coding, so any other must stay declared.
    else if (name !== 'transfer-encoding' || value.toLowerCase() !== 'chunked')
      forwarded.push(rawHeaders[i]!, value);
  }
  // Node.js corrupts a Content-Disposition that is not ASCII if it follows Content-Length.
  if (length !== undefined) forwarded.push('Content-Length', length);
  // Removing the framing headers would let a body pass as another request (request smuggling).
  const named = options?.filter((name) => !/^(content-length|transfer-encoding)$/.test(name));
  return named === undefined ? forwarded : omitHeaders(forwarded, named);
}

function omitHeaders(rawHeaders: readonly string[], names: readonly string[]): string[] {
  return rawHeaders.filter((_, i) => !names.includes(rawHeaders[i - (i % 2)]!.toLowerCase()));
}

export function hasBody({ headers }: Message): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length']) > 0;
}

/** HTTP/1.0 has no interim responses, so its Expect must be ignored (RFC 9110, section 10.1.1). */
export function hasExpectation({ headers, httpVersion }: IncomingMessage): boolean {
  return headers.expect !== undefined && httpVersion === '1.1';
}

/**
 * Java's HttpClient offers HTTP/2 with its requests, and Apache's offers TLS. Accepting would bind
 * all later requests to one instance, so these offers are ignored.
 */
const IGNORED_UPGRADE = /^(h2c$|TLS\/)/i;

export function isUpgradeRequest(request: Message): boolean {
  return !hasBody(request) && !IGNORED_UPGRADE.test(request.headers.upgrade ?? '');
}

const METHODS_WITHOUT_CONTENT = /^(GET|HEAD|DELETE|OPTIONS|TRACE)$/;

/** Returns the header that a forwarded request needs so that its body is framed as received. */
export function getFramingHeader({ headers }: Message, method: string): string[] {
  const encoding = headers['transfer-encoding'];
  if (encoding !== undefined)
    return encoding.toLowerCase() === 'chunked' ? ['Transfer-Encoding', 'chunked'] : [];
  const isFramed = headers['content-length'] !== undefined || METHODS_WITHOUT_CONTENT.test(method);
  return isFramed ? [] : ['Content-Length', '0'];
}

/** Returns the announcement of a chunked message's trailers. Node.js rejects it on any other. */
export function getTrailerHeader({ headers }: Message): string[] {
  const { trailer, 'transfer-encoding': encoding } = headers;
  return trailer !== undefined && encoding === 'chunked' ? ['Trailer', trailer] : [];
}

const NO_BYTES = Buffer.alloc(0);

/** Sends the headers before the body. Node's `flushHeaders` corrupts those that are not ASCII. */
export function flushHeaders(message: OutgoingMessage): void {
  message.write(NO_BYTES);
}

/** Serializes a start line and headers, for a socket that the HTTP server has released. */
export function formatHead(startLine: string, rawHeaders: readonly string[]): Buffer {
  const lines = rawHeaders.map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  return Buffer.from(`${startLine}\r\n${lines.join('')}\r\n`, 'latin1');
}
