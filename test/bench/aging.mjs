/**
 * What an hour without changes does to a member's compiled code, in a second: the engine throws away what has not run while
 * it has looked through the whole heap several times, so the heap is looked through that often, over the debugger's port.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from './processes.mjs';

/** The engine's own limit is six. */
const COLLECTIONS = 12;
const LISTENING = /ws:\/\/\S+/;

/** Node.js has the client for it from version 22 on. */
export const canAge = typeof WebSocket === 'function';

/** Members must have been started with `--inspect-port=0`. */
export async function age({ pid, child }) {
  process.kill(pid, 'SIGUSR1');
  const url = await until(() => LISTENING.exec(child.errorText)?.[0], 'the debugger of a member');
  const socket = new WebSocket(url);
  await new Promise((resolve, reject) => {
    socket.onopen = resolve;
    socket.onerror = reject;
  });
  for (let id = 1; id <= COLLECTIONS; id++) {
    const answered = new Promise((resolve) => {
      socket.onmessage = ({ data }) => JSON.parse(data).id === id && resolve();
    });
    socket.send(JSON.stringify({ id, method: 'HeapProfiler.collectGarbage' }));
    await answered;
    await sleep(20);
  }
  socket.close();
}
