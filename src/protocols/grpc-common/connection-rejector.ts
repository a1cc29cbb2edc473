/** Tells the client of a rejected connection the reason, and when to retry. */
import { constants, performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import type { RollcallError } from '../../common/model/errors.js';
import { toCallStatus } from './error-status.js';
import { CONNECTIONS_REFUSED_AT_ONCE_MAX } from './limits.js';
import { toTrailers } from './server-call.js';

/**
 * How long a rejected connection stays open, so that the client can send a call and read the error.
 */
const REJECTION_TIMEOUT_MS = 1_000;

/** Responds to calls on rejected connections with the error, then closes the connections. */
export class ConnectionRejector {
  #count = 0;

  reject(socket: Socket, error: RollcallError): void {
    socket.on('error', () => {});
    if (this.#count >= CONNECTIONS_REFUSED_AT_ONCE_MAX) {
      socket.destroy();
      return;
    }
    this.#count++;
    const timer = setTimeout(() => socket.destroy(), REJECTION_TIMEOUT_MS);
    socket.once('close', () => {
      clearTimeout(timer);
      this.#count--;
    });
    const session = performServerHandshake(socket);
    session.on('error', () => {});
    session.on('stream', (stream) => sendRejection(stream, error));
  }
}

function sendRejection(stream: ServerHttp2Stream, error: RollcallError): void {
  stream.on('error', () => {});
  stream.respond(
    {
      [constants.HTTP2_HEADER_STATUS]: 200,
      [constants.HTTP2_HEADER_CONTENT_TYPE]: 'application/grpc+proto',
      ...toTrailers(toCallStatus(error)),
    },
    { endStream: true },
  );
  stream.session?.close();
}
