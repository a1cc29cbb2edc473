/** How a connection begins: its first bytes tell who speaks. Nothing is taken from it. */
import type { Socket } from 'node:net';

/** The first byte of every message of a TLS handshake; no other protocol of ours begins with it. */
export const TLS_HANDSHAKE = 0x16;

interface Terms {
  /** Whoever has said nothing by then is sent away. */
  readonly timeoutMs: number;
  /** Left out: one byte tells. */
  readonly isEnough?: (beginning: Buffer) => boolean;
}

/** For the rest of a beginning that came in parts. After that it is judged by what there is. */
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
  // One that others have used before is paused.
  socket.resume();
}
