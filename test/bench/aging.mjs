/**
 * Simulates in one second what an idle hour does to a member's compiled code. V8 discards code that
 * has not run during several full garbage collections, so this forces that many collections through
 * the inspector port.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from './processes.mjs';

/** Number of forced full collections. V8's own threshold for discarding code is six. */
const COLLECTIONS = 12;
const LISTENING = /ws:\/\/\S+/;

/** True if Node.js has a built-in WebSocket client (version 22 and later), which `age` needs. */
export const canAge = typeof WebSocket === 'function';

/**
 * Forces the garbage collections in a member, which must have been started with `--inspect-port=0`.
 */
export async function age({ pid, child }) {
  process.kill(pid, 'SIGUSR1');
  const url = await until(() => LISTENING.exec(child.errorText)?.[0], 'the debugger of a member');
  const socket = new WebSocket(url);
  await new Promise((resolve, reject) => {
    socket.onopen = resolve;
    socket.onerror = reject;
  });
  for (let id = 1; id <= COLLECTIONS; id++) {
    /** @type {Promise<void>} */
    const collected = new Promise((resolve) => {
      socket.onmessage = ({ data }) => JSON.parse(data).id === id && resolve();
    });
    socket.send(JSON.stringify({ id, method: 'HeapProfiler.collectGarbage' }));
    await collected;
    await sleep(20);
  }
  socket.close();
}
