/**
 * Demo of hot key detection. Three clients, standing in for three processes, count a million
 * requests in which two keys are far more frequent than the rest. Fails if those two keys are not
 * detected.
 */
import { startTestCluster } from 'rollcall/testing';
import { HotKeys, top } from './hot-keys.mjs';

/** A generous timeout, because the cluster and all clients share this machine. */
const CLIENT_OPTIONS = { timeoutMs: 30_000 };
const PROCESSES = 3;
const REQUESTS = 1_000_000;
const KEYS = 10_000;

/**
 * Returns the key of a request: 10% are for `user 7`, 5% for `user 42`, and the rest are spread
 * evenly.
 */
function getRequestKey(requestIndex) {
  if (requestIndex % 10 === 0) return 'user 7';
  if (requestIndex % 20 === 1) return 'user 42';
  return `user ${(requestIndex * 7919) % KEYS}`;
}

const cluster = await startTestCluster({ members: 1 });
const clients = Array.from({ length: PROCESSES }, () => cluster.connect(CLIENT_OPTIONS));
const counters = clients.map((client) => new HotKeys(client, 'users'));
for (let requestIndex = 0; requestIndex < REQUESTS; requestIndex++)
  counters[requestIndex % PROCESSES].count(getRequestKey(requestIndex));
await Promise.all(counters.map((counter) => counter.show()));
const [first, second, third] = await top(clients[0], 'users');
for (const [key, count] of [first, second, third])
  process.stdout.write(`${key.padEnd(12)}${count}\n`);
const areHotKeysFound =
  first[0] === 'user 7' && second[0] === 'user 42' && third[1] < second[1] / 2;
process.stdout.write(
  areHotKeysFound ? 'ok: found both hot keys\n' : 'FAILED: the hot keys are not ranked first\n',
);
if (!areHotKeysFound) process.exitCode = 1;
await Promise.all(counters.map((counter) => counter.close()));
await cluster.close();
