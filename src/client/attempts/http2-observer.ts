/**
 * Shows `run` the streams of `node:http2`, which axios, got and Connect use. A stream is a request,
 * but one without a declared length may also carry the messages of many calls. So what is written
 * to it after its first chunk, or from another context, counts for every attempt at its server.
 */
import { subscribe } from 'node:diagnostics_channel';
import type { ClientHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { recordFailure, watchStream } from './refused-streams.js';
import { markAsHttp2, reportWrite } from './socket-observer.js';

interface StreamListener {
  readonly isAttributed: boolean;
  onSent(): void;
  onFailed(isRefused: boolean, isNodeHttp2: true): void;
}

interface Http2ObserverDeps {
  /** Attributes a new request. Returns undefined if it concerns no attempt. */
  readonly onRequest: (target: {
    readonly host: string;
    readonly port: number | undefined;
    readonly path: string;
  }) => StreamListener | undefined;
  /** Returns the attempt in whose async context it is called. */
  readonly getContext: () => unknown;
}

interface ObservedStream {
  readonly listener: StreamListener;
  readonly context: unknown;
  readonly hasLength: boolean;
  readonly isRefused: () => boolean;
  hasChunk: boolean;
}

interface StreamMessage {
  readonly stream: ClientHttp2Stream;
  readonly writev?: boolean;
  readonly error: Error & { readonly code?: unknown };
}

export function subscribeToNodeHttp2({ onRequest, getContext }: Http2ObserverDeps): void {
  const streams = new WeakMap<ClientHttp2Stream, ObservedStream>();
  const on = (name: string, listener: (message: StreamMessage) => void): void =>
    subscribe(`http2.client.stream.${name}`, (message) => listener(message as StreamMessage));

  const observe = (stream: ClientHttp2Stream): StreamListener | undefined => {
    const socket = getSocket(stream);
    const host = socket && markAsHttp2(socket);
    if (host === undefined) return undefined;
    const listener = onRequest({ host, port: socket!.remotePort, path: '' });
    if (listener === undefined) return undefined;
    const hasLength = stream.sentHeaders['content-length'] !== undefined;
    const isRefused = watchStream(stream);
    streams.set(stream, { listener, context: getContext(), hasLength, isRefused, hasChunk: false });
    return listener;
  };
  const onWrite = (stream: ClientHttp2Stream, mayBeShared: boolean): void => {
    const it = streams.get(stream);
    const isOwn = it?.hasLength || (!mayBeShared && it?.context === getContext());
    const socket = it?.listener.isAttributed && isOwn ? undefined : getSocket(stream);
    if (socket !== undefined) reportWrite(socket);
  };

  on('start', ({ stream }) => {
    observe(stream)?.onSent();
    onWrite(stream, false);
  });
  // A session that has received a GOAWAY fails a new stream without starting it.
  on('created', ({ stream }) => {
    if (stream.pending && stream.session?.closed) observe(stream);
  });
  on('bodyChunkSent', ({ stream, writev }) => {
    const observed = streams.get(stream);
    onWrite(stream, writev === true || observed?.hasChunk === true);
    if (observed !== undefined) observed.hasChunk = true;
  });
  on('bodySent', ({ stream }) => onWrite(stream, false));
  on('error', ({ stream, error }) => {
    const observed = streams.get(stream);
    if (observed === undefined) return;
    const isRefused = stream.pending
      ? error.code === 'ERR_HTTP2_GOAWAY_SESSION'
      : observed.isRefused();
    recordFailure(error, isRefused);
    observed.listener.onFailed(isRefused, true);
  });
}

/** A session shows only a proxy of its socket, whose methods are bound to the socket itself. */
function getSocket({ session }: ClientHttp2Stream): Socket | undefined {
  return session === undefined || session.destroyed
    ? undefined
    : (session.socket.valueOf() as Socket);
}
