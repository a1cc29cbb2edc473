/**
 * Demo of cache invalidation. Three clients, standing in for three processes, cache the rows of a
 * table while one of them changes it. Fails if a client reads a stale row.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startTestCluster } from 'rollcall/testing';
import { Cache } from './cache.mjs';

/** A generous timeout, because the cluster and all clients share this machine. */
const CLIENT_OPTIONS = { timeoutMs: 30_000 };
const PROCESSES = 3;
const CHANGES = 50;
const LOAD_MS = 10;

const print = (text) => process.stdout.write(`${text}\n`);
function check(passed, description) {
  print(`${passed ? 'ok' : 'FAILED'}: ${description}`);
  if (!passed) process.exitCode = 1;
}

/** The fake database table. The value of each row is the sequence number of its last update. */
const rows = new Map();
let loadCount = 0;
async function load(key) {
  loadCount++;
  const row = rows.get(key) ?? 0;
  await sleep(LOAD_MS);
  return row;
}

async function readCold(caches) {
  await Promise.all(
    caches.flatMap((cache) => Array.from({ length: 1000 }, () => cache.get('cold'))),
  );
  check(
    loadCount === PROCESSES,
    `${PROCESSES} processes each requested a new key 1000 times: ${loadCount} loads`,
  );
}

/**
 * Updates a row repeatedly while all caches read it continuously, so that every update races with
 * in-flight loads.
 */
async function updateUnderLoad(caches) {
  const [writer, ...otherCaches] = caches;
  let isStopped = false;
  const readLoops = caches.map(async (cache) => {
    for (; !isStopped; await sleep(1)) await cache.get('row');
  });
  let staleReads = 0;
  const delays = [];
  for (let version = 1; version <= CHANGES; version++) {
    rows.set('row', version);
    await writer.invalidate('row');
    const invalidatedAtMs = performance.now();
    if ((await writer.get('row')) < version) staleReads++;
    for (const cache of otherCaches) while ((await cache.get('row')) < version) await sleep(1);
    delays.push(performance.now() - invalidatedAtMs);
  }
  isStopped = true;
  await Promise.all(readLoops);
  const medianMs = delays.sort((a, b) => a - b)[CHANGES >> 1].toFixed(0);
  check(
    staleReads === 0,
    `${CHANGES} changes: the writer read a stale row ${staleReads} times afterwards`,
  );
  print(
    `all other processes saw the new row after ${medianMs} ms (median), including ${LOAD_MS} ms to load it`,
  );
}

async function readHot(client) {
  const cache = new Cache(client, 'hot', load, { ttlMs: 20 * LOAD_MS });
  await cache.get('hot');
  const loadsBefore = loadCount;
  let blockedRequests = 0;
  for (
    const startMs = performance.now();
    performance.now() - startMs < 100 * LOAD_MS;
    await sleep(0)
  ) {
    const requestedAtMs = performance.now();
    await cache.get('hot');
    if (performance.now() - requestedAtMs >= LOAD_MS) blockedRequests++;
  }
  cache.close();
  print(
    `a hot key was refreshed ${loadCount - loadsBefore} times before it expired; ${blockedRequests} requests waited for a load`,
  );
}

const cluster = await startTestCluster({ members: 1 });
const clients = Array.from({ length: PROCESSES }, () => cluster.connect(CLIENT_OPTIONS));
const caches = clients.map((client) => new Cache(client, 'rows', load));
await Promise.all(clients.map((client) => client.ready()));
await readCold(caches);
await updateUnderLoad(caches);
await readHot(clients[0]);
for (const cache of caches) cache.close();
await cluster.close();
