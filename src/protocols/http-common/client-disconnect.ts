/** Detects a write request whose client gave up while it waited in a socket (guarantee C8). */
import type { Socket } from 'node:net';
import type { Time } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';

/**
 * Rejects with ABORTED if the client's close is directly behind its request, as after a process
 * pause or a partition. Node.js reads the close in the next event-loop iteration.
 */
export async function rejectIfDisconnected(
  socket: Pick<Socket, 'readableEnded' | 'destroyed'>,
  time: Pick<Time, 'defer'>,
): Promise<void> {
  await new Promise<void>((resolve) => time.defer(() => time.defer(resolve)));
  if (socket.readableEnded || socket.destroyed)
    throw new RollcallError('ABORTED', 'the client has disconnected');
}
