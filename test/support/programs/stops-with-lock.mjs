/**
 * Works under a lock until it is stopped, and prints each step. The arguments are the endpoints, the
 * lock's path and a mode.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const [endpoints, path, mode] = process.argv.slice(2);
const client = connect(endpoints, mode.startsWith('closes') ? { shutdownTimeoutMs: 100 } : {});
const lock = client.lock(path);
const print = (text) => process.stdout.write(`${text}\n`);

/** Ends with a step that cannot be cancelled. */
async function work({ signal }) {
  print('ready');
  await once(signal, 'abort');
  await sleep(500);
  print(`finished with ${(await client.list(path)).nodes.length} nodes`);
}

if (mode === 'handler') process.on('SIGTERM', () => print('handled'));
if (mode === 'server') {
  const server = createServer(async (_, response) => {
    print('requested');
    await sleep(1_000);
    response.end(await client.lock(`${path}-request`).run(async () => 'locked'));
  });
  const { url } = await client.register('web', server.listen(0, '127.0.0.1'));
  print(url);
}
if (mode === 'acquire') {
  const held = await lock.acquire();
  await work(held).finally(held.release);
} else if (mode === 'never-releases') {
  await lock.acquire();
  print('ready');
  setInterval(() => undefined, 1_000);
} else if (mode === 'idle') {
  await lock.run(async () => undefined);
  print('ready');
  setTimeout(() => process.exit(7), 1_500);
} else if (mode === 'computes') {
  await lock.run(async () => undefined);
  while (process.listenerCount('SIGTERM') > 0) await sleep(50);
  print('ready');
  for (;;);
} else if (mode === 'blocks') {
  const block = ({ signal }) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10_000);
    print(`aborted: ${signal.aborted}`);
  };
  await lock.run(block).catch(({ reason }) => print(reason));
  await client.close();
} else if (mode.startsWith('closes')) {
  // The step outlasts the deadline and the session timeout, or can never end.
  const step = () => (mode === 'closes' ? sleep(13_000) : new Promise(() => undefined));
  void lock.run(async () => {
    await client.close().then(() => print('ready'));
    await step();
    print('finished');
  });
} else if (mode === 'aborts') {
  await lock.run(({ signal }) => print('ready') && sleep(600_000, undefined, { signal }));
} else if (mode === 'elects') {
  await client.election(path).run(work);
} else if (mode === 'fails') {
  await lock.run((held) => work(held).then(() => Promise.reject(new Error('the step has failed'))));
} else if (mode === 'job') {
  await lock.run(work);
  print('complete');
} else if (mode === 'server-holds') {
  await client.register('holder', createServer().listen(0, '127.0.0.1'));
  await lock.acquire();
  print('ready');
} else if (mode === 'retries') {
  for (;;) await lock.run(work).catch(() => undefined);
} else await lock.run(work);
