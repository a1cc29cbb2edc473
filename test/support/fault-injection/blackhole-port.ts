/**
 * Creates a port that silently drops connection attempts, like a dead machine. The listening
 * process is paused and its accept queue is full.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

const LISTENER_SOURCE = `
const server = require('node:net').createServer();
server.listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => console.log(server.address().port));`;

/** Returns a port that drops all connection attempts until the test finishes. */
export async function createBlackholePort(): Promise<number> {
  const child = spawn(process.execPath, ['-e', LISTENER_SOURCE], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(async () => {
    const exited = once(child, 'exit');
    child.kill('SIGKILL');
    await exited;
  });
  const [line] = (await once(child.stdout, 'data')) as [Buffer];
  const port = Number(line.toString());
  child.kill('SIGSTOP');
  const backlogSockets = Array.from({ length: 4 }, () => connect(port, '127.0.0.1'));
  for (const socket of backlogSockets) {
    socket.on('error', () => {});
    onTestFinished(() => void socket.destroy());
  }
  // With a backlog of one, the kernel completes two connections and leaves the rest pending.
  await vi.waitFor(() => {
    if (backlogSockets.filter((socket) => !socket.connecting).length !== 2)
      throw new Error('the accept queue is not full yet');
  }, WAIT_TIMEOUT_MS);
  return port;
}
