/**
 * Protocol sniffing: peeks at the first bytes of a connection to detect its protocol, without
 * consuming them.
 */
import type { Socket } from 'node:net';

/**
 * The first byte of every TLS handshake record. None of the other supported protocols starts with
 * it.
 */
export const TLS_HANDSHAKE = 0x16;

interface Terms {
  /** The socket is closed if the client sends nothing within this time. */
  readonly timeoutMs: number;
  /**
   * Returns whether enough bytes have arrived to detect the protocol. By default, one byte is
   * enough.
   */
  readonly isEnough?: (beginning: Buffer) => boolean;
}

/**
 * How long to wait for more bytes after a partial read. After that, the protocol is detected from
 * the bytes received so far.
 */
const REST_MS = 200;

export function whenSpoken(
  socket: Socket,
  { timeoutMs, isEnough = () => true }: Terms,
  next: (beginning: Buffer) => void,
): void {
  let beginning: Buffer = Buffer.alloc(0);
  const quit = (): void => void socket.destroy();
  let timer = setTimeout(quit, timeoutMs);
  const take = (chunk: Buffer): void => {
    beginning = beginning.length === 0 ? chunk : Buffer.concat([beginning, chunk]);
    if (isEnough(beginning)) return settle();
    clearTimeout(timer);
    timer = setTimeout(settle, REST_MS);
  };
  const settle = (): void => {
    clearTimeout(timer);
    socket.off('data', take);
    socket.off('error', quit);
    socket.pause();
    socket.unshift(beginning);
    next(beginning);
  };
  socket.once('close', () => clearTimeout(timer));
  socket.on('error', quit);
  socket.on('data', take);
  // A socket that was sniffed before is paused.
  socket.resume();
}
