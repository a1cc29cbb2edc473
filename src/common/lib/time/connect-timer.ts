/** The timeout of an outgoing connection, for the HTTP integrations and the agent's proxy. */

import type { Time } from '../environment.js';
import { startRunningTimer } from './running-time.js';

/** The minimum timeout of a TLS handshake. It equals the defaults of undici and of Go's transport. */
export const TLS_HANDSHAKE_TIMEOUT_MS = 10_000;

/** A socket of `node:net` or `node:tls`. Only the latter has the property `encrypted`. */
interface ConnectingSocket {
  once(event: 'connect' | 'secureConnect' | 'close', listener: () => void): this;
}

/**
 * Calls back with the limit that was exceeded, unless the socket is established or closed first.
 * `timeoutMs` covers only the TCP connection, which the kernel accepts even for a busy server. The
 * TLS handshake needs the server's process, as a response does, and therefore gets longer.
 */
export function startConnectTimer(
  time: Pick<Time, 'after'>,
  socket: ConnectingSocket,
  timeoutMs: number,
  onTimeout: (limitMs: number) => void,
): void {
  const start = (limitMs: number) => startRunningTimer(time, limitMs, () => onTimeout(limitMs));
  let cancelTimer = start(timeoutMs);
  const cancel = (): void => cancelTimer();
  socket.once('connect', () => {
    cancel();
    if ('encrypted' in socket) cancelTimer = start(Math.max(timeoutMs, TLS_HANDSHAKE_TIMEOUT_MS));
  });
  socket.once('secureConnect', cancel).once('close', cancel);
}
