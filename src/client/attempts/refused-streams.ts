/**
 * Detects the requests that an HTTP/2 server has not processed: it reset their
 * stream with REFUSED_STREAM, or its GOAWAY named an earlier stream as the last (RFC 9113, 8.7).
 * Healthy servers do that whenever they retire a connection.
 *
 * The evidence comes from the stream itself, because undici's errors do not carry it: some versions
 * fail a processed request with the same error.
 */
import { subscribe } from 'node:diagnostics_channel';
import type { ClientHttp2Stream, Http2Session } from 'node:http2';
import type { Socket } from 'node:net';
import { hasCause, wasConnectFailure } from '../../common/model/error-classification.js';
import { flushWhenSocketEnds } from './buffered-responses.js';

const HEADERS_FRAME = 1;
const REFUSED_STREAM = 7;

/** One transmission of a request. undici itself sends some requests again. */
interface Transmission {
  readonly path: string;
  readonly earlier: Transmission | undefined;
  /** Undefined for HTTP/1.1. */
  isRefused?: () => boolean;
}

interface UndiciMessage {
  readonly request: { readonly path: string };
  readonly socket?: Socket & { readonly alpnProtocol?: unknown };
  readonly error: object;
}

interface Goaway {
  code?: number;
  lastStreamId?: number;
}

const transmissions = new WeakMap<object, Transmission>();
const goawayBySession = new WeakMap<Http2Session, Goaway>();
const refusalErrors = new WeakSet<object>();
/** undici opens a stream directly after it has published the headers. */
let opening: { readonly transmission: Transmission; readonly socket: Socket } | undefined;
let isSubscribed = false;

/**
 * Returns whether the error, or one of its causes, has ended a request of which every stream was
 * refused. Requests can share an error, so the result is for the one that has failed last.
 */
export function wasStreamRefused(error: unknown): boolean {
  return hasCause(error, (cause) => refusalErrors.has(cause));
}

/**
 * Returns whether the refusal was all that went wrong, which says nothing about the server's health.
 * undici may have tried again, and found no connection.
 */
export function wasOnlyStreamRefused(error: unknown): boolean {
  return wasStreamRefused(error) && !wasConnectFailure(error);
}

/** Starts the detection. Call it before subscribing to undici's errors. */
export function detectRefusedStreams(): void {
  if (isSubscribed) return;
  isSubscribed = true;
  subscribe('undici:client:sendHeaders', (message) => {
    const { request, socket } = message as UndiciMessage;
    const transmission = { path: request.path, earlier: transmissions.get(request) };
    transmissions.set(request, transmission);
    opening = socket?.alpnProtocol === 'h2' ? { transmission, socket } : undefined;
  });
  subscribe('http2.client.stream.created', (message) => {
    const { stream } = message as { readonly stream: ClientHttp2Stream };
    if (opening !== undefined && opening.transmission.path === stream.sentHeaders[':path']) {
      opening.transmission.isRefused = watchStream(stream);
      flushWhenSocketEnds(stream, opening.socket);
    }
    opening = undefined;
  });
  subscribe('undici:request:error', (message) => {
    const { request, error } = message as UndiciMessage;
    recordFailure(error, wasAlwaysRefused(transmissions.get(request)));
  });
}

/** Records for `wasStreamRefused` how the request has ended that has failed with the error. */
export function recordFailure(error: object, isRefused: boolean): void {
  if (isRefused) refusalErrors.add(Object(error));
  else refusalErrors.delete(error);
}

function wasAlwaysRefused(transmission: Transmission | undefined): boolean {
  if (transmission?.isRefused?.() !== true) return false;
  return transmission.earlier === undefined || wasAlwaysRefused(transmission.earlier);
}

/**
 * Returns a function that tells whether the stream was refused. The listeners come first, because
 * those of undici fail the request.
 */
export function watchStream(stream: ClientHttp2Stream): () => boolean {
  const goaway = goawayBySession.getOrInsertComputed(stream.session!, watchGoaway);
  let hasResponse = false;
  let isUnsent = false;
  stream.prependListener('response', () => {
    hasResponse = true;
  });
  // Node.js does not send the headers of a stream if a GOAWAY has arrived since it was opened.
  stream.prependListener('frameError', (type) => {
    isUnsent ||= type === HEADERS_FRAME && goaway.lastStreamId !== undefined;
  });
  return () => {
    const isAfterLast = (stream.id ?? 0) > (goaway.lastStreamId ?? Infinity);
    // Node.js copies the code of a GOAWAY to all streams, including the processed ones.
    const isReset = stream.rstCode === REFUSED_STREAM && goaway.code !== REFUSED_STREAM;
    return !hasResponse && (isUnsent || isAfterLast || isReset);
  };
}

function watchGoaway(session: Http2Session): Goaway {
  const goaway: Goaway = {};
  session.prependListener('goaway', (code: number, lastStreamId: number) => {
    goaway.code = code;
    goaway.lastStreamId = lastStreamId;
  });
  return goaway;
}
