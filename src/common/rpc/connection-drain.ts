/**
 * Connection draining. HTTP/1.1 can announce a close only in a response, and closing a connection
 * between two requests fails the one that the client has just sent. A connection therefore stays
 * open until its next response has closed it, or its client has evidently paused.
 */
import type { Socket } from 'node:net';
import type { Time } from '../lib/environment.js';

/** Longer than a busy client pauses. Idle connections delay a restart by this time. */
const IDLE_MS = 500;

interface DrainOptions {
  readonly time: Time;
  readonly timeoutMs: number;
  /** Returns whether the client is waiting for a response. */
  isBusy(): boolean;
}

/** Resolves when the socket has closed. Destroys it once it is idle, or after the timeout. */
export async function drainConnection(
  socket: Socket,
  { time, timeoutMs, isBusy }: DrainOptions,
): Promise<void> {
  if (socket.closed) return;
  const countBytes = () => socket.bytesRead + socket.bytesWritten;
  const scheduleCheck = (bytes: number) =>
    time.after(IDLE_MS, () => {
      if (countBytes() === bytes && socket.writableLength === 0 && !isBusy()) socket.destroy();
      else cancelCheck = scheduleCheck(countBytes());
    });
  let cancelCheck = scheduleCheck(countBytes());
  const cancelTimeout = time.after(timeoutMs, () => socket.destroy());
  if (timeoutMs === 0) socket.destroy();
  await new Promise((resolve) => socket.once('close', resolve));
  cancelCheck();
  cancelTimeout();
}
