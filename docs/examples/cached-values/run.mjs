/**
 * Demo of cache invalidation. Three clients, standing in for three processes, cache the rows of a
 * table while one of them changes it. Fails if a client reads a stale row.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startTestCluster } from 'rollcall/testing';
import { Cache } from './cache.mjs';

/** A generous timeout, because the cluster and all clients share this machine. */
const PATIENT = { timeoutMs: 30_000 };
const PROCESSES = 3;
const CHANGES = 50;
const LOAD_MS = 10;

const say = (text) => process.stdout.write(`${text}\n`);
function check(isRight, what) {
  say(`${isRight ? 'ok' : 'FAILED'}: ${what}`);
  if (!isRight) process.exitCode = 1;
}

/** The fake database table. The value of each row is the sequence number of its last update. */
const rows = new Map();
let loads = 0;
async function load(key) {
  loads++;
  const row = rows.get(key) ?? 0;
  await sleep(LOAD_MS);
  return row;
}

async function readCold(caches) {
  await Promise.all(
    caches.flatMap((cache) => Array.from({ length: 1000 }, () => cache.get('cold'))),
  );
  check(
    loads === PROCESSES,
    `${PROCESSES} processes each requested a new key 1000 times: ${loads} loads`,
  );
}

/**
 * Updates a row repeatedly while all caches read it continuously, so that every update races with
 * in-flight loads.
 */
async function change(caches) {
  const [writer, ...others] = caches;
  let isOver = false;
  const reading = caches.map(async (cache) => {
    for (; !isOver; await sleep(1)) await cache.get('row');
  });
  let old = 0;
  const delays = [];
  for (let number = 1; number <= CHANGES; number++) {
    rows.set('row', number);
    await writer.invalidate('row');
    const toldMs = performance.now();
    if ((await writer.get('row')) < number) old++;
    for (const cache of others) while ((await cache.get('row')) < number) await sleep(1);
    delays.push(performance.now() - toldMs);
  }
  isOver = true;
  await Promise.all(reading);
  const medianMs = delays.sort((a, b) => a - b)[CHANGES >> 1].toFixed(0);
  check(old === 0, `${CHANGES} changes: the writer read a stale row ${old} times afterwards`);
  say(
    `all other processes saw the new row after ${medianMs} ms (median), including ${LOAD_MS} ms to load it`,
  );
}

async function readHot(client) {
  const cache = new Cache(client, 'hot', load, { ttlMs: 20 * LOAD_MS });
  await cache.get('hot');
  const before = loads;
  let waited = 0;
  for (
    const startMs = performance.now();
    performance.now() - startMs < 100 * LOAD_MS;
    await sleep(0)
  ) {
    const askedMs = performance.now();
    await cache.get('hot');
    if (performance.now() - askedMs >= LOAD_MS) waited++;
  }
  cache.close();
  say(
    `a hot key was refreshed ${loads - before} times before it expired; ${waited} requests waited for a load`,
  );
}

const cluster = await startTestCluster({ members: 1 });
const clients = Array.from({ length: PROCESSES }, () => cluster.connect(PATIENT));
const caches = clients.map((client) => new Cache(client, 'rows', load));
await Promise.all(clients.map((client) => client.ready()));
await readCold(caches);
await change(caches);
await readHot(clients[0]);
for (const cache of caches) cache.close();
await cluster.close();
