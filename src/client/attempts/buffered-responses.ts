/**
 * Saves the HTTP/2 responses that have arrived, but whose reader is slow. A server closes a retired
 * connection after its last response, and undici then fails every stream that has unread data.
 */
import type { ClientHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';

const streamsBySocket = new WeakMap<Socket, Set<ClientHttp2Stream>>();

/** Passes the stream's buffer, at most one flow control window, to undici when the socket ends. */
export function flushWhenSocketEnds(stream: ClientHttp2Stream, socket: Socket): void {
  const streams = streamsBySocket.getOrInsertComputed(socket, watchSocket);
  streams.add(stream);
  stream.once('close', () => streams.delete(stream));
}

function watchSocket(socket: Socket): Set<ClientHttp2Stream> {
  const streams = new Set<ClientHttp2Stream>();
  socket.prependOnceListener('end', () => {
    for (const stream of streams) while (stream.read() !== null);
  });
  return streams;
}
