/**
 * Protocol sniffing: peeks at the first bytes of a connection to detect its protocol, without
 * consuming them.
 */
import type { Socket } from 'node:net';

/**
 * The first byte of every TLS handshake record. None of the other supported protocols starts with
 * it.
 */
export const TLS_HANDSHAKE_BYTE = 0x16;

interface SniffOptions {
  /** The socket is closed if the client sends nothing within this time. */
  readonly timeoutMs: number;
  /**
   * Returns whether enough bytes have arrived to detect the protocol. By default, one byte is
   * enough.
   */
  readonly hasEnoughBytes?: (firstBytes: Buffer) => boolean;
}

/**
 * How long to wait for more bytes after a partial read. After that, the protocol is detected from
 * the bytes received so far.
 */
const PARTIAL_READ_TIMEOUT_MS = 200;

export function sniffProtocol(
  socket: Socket,
  { timeoutMs, hasEnoughBytes = () => true }: SniffOptions,
  onSniffed: (firstBytes: Buffer) => void,
): void {
  let firstBytes: Buffer = Buffer.alloc(0);
  const destroySocket = (): void => void socket.destroy();
  let timer = setTimeout(destroySocket, timeoutMs);
  const onData = (chunk: Buffer): void => {
    firstBytes = firstBytes.length === 0 ? chunk : Buffer.concat([firstBytes, chunk]);
    if (hasEnoughBytes(firstBytes)) return finish();
    clearTimeout(timer);
    timer = setTimeout(finish, PARTIAL_READ_TIMEOUT_MS);
  };
  const finish = (): void => {
    clearTimeout(timer);
    socket.off('data', onData);
    socket.off('error', destroySocket);
    socket.pause();
    socket.unshift(firstBytes);
    onSniffed(firstBytes);
  };
  socket.once('close', () => clearTimeout(timer));
  socket.on('error', destroySocket);
  socket.on('data', onData);
  // Resume the socket, which an earlier `sniffProtocol` call may have paused.
  socket.resume();
}
