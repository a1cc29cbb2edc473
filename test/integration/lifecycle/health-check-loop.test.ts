/**
 * Tests that a server is not considered unhealthy because the checking process stalled. A worker
 * thread responds while the main thread is blocked.
 */
import { Worker } from 'node:worker_threads';
import { expect, onTestFinished, test } from 'vitest';
import { runCheckLoop } from '../../../src/lifecycle/health-check-loop.js';

const ECHO_WORKER_SOURCE =
  "const { parentPort } = require('node:worker_threads'); parentPort.on('message', (it) => parentPort.postMessage(it));";

test('a health check response that arrives while the event loop is blocked does not count as a timeout', async () => {
  const server = new Worker(ECHO_WORKER_SOURCE, { eval: true });
  onTestFinished(async () => void (await server.terminate()));
  const runCheck = () =>
    new Promise<string>((resolve) => {
      server.once('message', resolve);
      server.postMessage('well');
      // Block the event loop for a second, just before it runs timers, so that the timeout is due
      // before the response has been read. This is where a busy process usually stalls.
      setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_000));
    });
  const controller = new AbortController();
  const results: unknown[] = [];
  const onResult = (result: unknown, isLate: boolean): number => {
    results.push(result, isLate);
    controller.abort();
    return 0;
  };
  await new Promise((resolve) => server.once('online', resolve));
  await runCheckLoop({ runCheck, timeoutMs: 500, onResult }, controller.signal);
  expect(results).toEqual([{ status: 'fulfilled', value: 'well' }, false]);
});
