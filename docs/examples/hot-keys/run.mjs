/** Three processes, played by three clients, get a million requests. Two keys are asked for far more often than all others. Fails when they are not found. */
import { startTestCluster } from 'rollcall/testing';
import { HotKeys, top } from './hot-keys.mjs';

/** All of it shares this machine. */
const PATIENT = { timeoutMs: 30_000 };
const PROCESSES = 3;
const REQUESTS = 1_000_000;
const KEYS = 10_000;

/** One request of ten is for `user 7`, one of twenty for `user 42`, all others are spread. */
function keyOf(number) {
  if (number % 10 === 0) return 'user 7';
  if (number % 20 === 1) return 'user 42';
  return `user ${(number * 7919) % KEYS}`;
}

const cluster = await startTestCluster({ members: 1 });
const clients = Array.from({ length: PROCESSES }, () => cluster.connect(PATIENT));
const counters = clients.map((client) => new HotKeys(client, 'users'));
for (let number = 0; number < REQUESTS; number++) counters[number % PROCESSES].count(keyOf(number));
await Promise.all(counters.map((counter) => counter.show()));
const [first, second, third] = await top(clients[0], 'users');
for (const [key, count] of [first, second, third])
  process.stdout.write(`${key.padEnd(12)}${count}\n`);
const isFound = first[0] === 'user 7' && second[0] === 'user 42' && third[1] < second[1] / 2;
process.stdout.write(isFound ? 'ok: both hot keys are found\n' : 'FAILED: other keys are on top\n');
if (!isFound) process.exitCode = 1;
await Promise.all(counters.map((counter) => counter.close()));
await cluster.close();
