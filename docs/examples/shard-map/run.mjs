/**
 * Demo of shard migration. Three servers own the shards of a table. While a client writes, every
 * shard moves to another server, and each former owner then attempts a delayed write. Fails if a
 * row is lost or a delayed write is accepted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startTestCluster } from 'rollcall/testing';
import { ShardMap } from './map.mjs';
import { listShards, parseRules } from './rules.mjs';

/** A generous timeout, because the cluster and all clients share this machine. */
const CLIENT_OPTIONS = { timeoutMs: 30_000 };
const SERVERS = ['db-a', 'db-b', 'db-c'];
/**
 * Customer 4711 has a dedicated shard, orders from 2026 onward have one shard per year, and all
 * other keys are hashed to slots.
 */
const RULES = {
  pins: { 4711: 'vip' },
  ranges: [
    ['2026', 'orders-2026'],
    ['2027', 'orders-2027'],
  ],
  slots: 4,
};
const KEYS = ['4711', '2026-11-30', '2027-03-01', ...Array.from({ length: 40 }, (_, i) => `1${i}`)];

const print = (text) => process.stdout.write(`${text}\n`);
function check(passed, description) {
  print(`${passed ? 'ok' : 'FAILED'}: ${description}`);
  if (!passed) process.exitCode = 1;
}

/**
 * The storage that holds the rows. Only the storage can reject a former owner's delayed write, by
 * checking its fencing token.
 */
class Store {
  #highestTokens = new Map();
  rows = new Map();

  write({ shard, token }, key, row) {
    if (token < (this.#highestTokens.get(shard) ?? 0))
      throw new Error(`${shard} has a newer owner`);
    this.#highestTokens.set(shard, token);
    this.rows.set(key, row);
  }
}

class Server {
  #store;
  /** The fencing token for each shard that this server owns. */
  tokens = new Map();

  constructor(id, { map, store }) {
    this.#store = store;
    map.serve(id, {
      take: async (shard, token) => void this.tokens.set(shard, token),
      leave: async (shard) => void this.tokens.delete(shard),
    });
  }

  write(shard, key, row) {
    const token = this.tokens.get(shard);
    if (token === undefined)
      throw new Error(`this server does not own ${shard}: check the shard map again`);
    this.#store.write({ shard, token }, key, row);
  }

  /** Reads a row from a shard that this server owns or replicates. */
  read(key) {
    return this.#store.rows.get(key);
  }
}

/**
 * Writes as a client would. A server rejects a write to a shard that has moved, so the client
 * retries until its shard map has caught up.
 */
async function write({ map, servers }, key, row) {
  for (;;) {
    const shard = map.shardOf(key);
    const ownership = map.ownerOf(shard);
    try {
      if (ownership !== undefined) return servers.get(ownership.owner).write(shard, key, row);
    } catch {}
    await sleep(1);
  }
}

const cluster = await startTestCluster({ members: 1 });
const openShardMap = () => new ShardMap(cluster.connect(CLIENT_OPTIONS), 'rows');
const store = new Store();
const map = openShardMap();
const shards = listShards(parseRules(RULES));
const createPlacement = (rotation) => (shard) => {
  const serverAt = (step) => SERVERS[(shards.indexOf(shard) + rotation + step) % SERVERS.length];
  return { owner: serverAt(0), replicas: [serverAt(1)] };
};
await map.create(RULES, createPlacement(0));
const servers = new Map(SERVERS.map((id) => [id, new Server(id, { map: openShardMap(), store })]));
const deployment = { map, servers };
for (const key of KEYS) await write(deployment, key, 0);
check(
  map.shardOf(4711) === 'vip',
  `${KEYS.length} keys are in ${shards.length} shards on ${SERVERS.length} servers`,
);

const ownerOf = (shard) => servers.get(createPlacement(0)(shard).owner);
const formerOwners = shards.map((shard) => ({ shard, token: ownerOf(shard).tokens.get(shard) }));
const lastWritten = new Map();
let longestMs = 0;
/** Returns whether the client's shard map shows a new owner for every shard. */
const haveAllShardsMoved = () =>
  formerOwners.every(({ shard, token }) => map.ownerOf(shard).token > token);
const moves = shards.map((shard) => map.move(shard, createPlacement(1)(shard)));
for (let sequence = 1; sequence < 1000 || !haveAllShardsMoved(); sequence++) {
  const key = KEYS[sequence % KEYS.length];
  const writeStartMs = performance.now();
  await write(deployment, key, sequence);
  longestMs = Math.max(longestMs, performance.now() - writeStartMs);
  lastWritten.set(key, sequence);
  if (sequence % 50 === 0) await sleep(1);
}
await Promise.all(moves);
const lostRowCount = KEYS.filter((key) => store.rows.get(key) !== lastWritten.get(key)).length;
check(
  lostRowCount === 0,
  `every shard moved while ${lastWritten.size} keys were written: ${lostRowCount} rows lost`,
);
print(`the longest write waited ${longestMs.toFixed(0)} ms for a move`);

const isReadableOnReplica = (key) => {
  const shard = map.shardOf(key);
  const [replica] = map.replicasOf(shard);
  const isOwner = replica === map.ownerOf(shard).owner;
  return !isOwner && servers.get(replica).read(key) === lastWritten.get(key);
};
check(KEYS.every(isReadableOnReplica), 'replicas serve reads for all keys');

const acceptedLateWrites = formerOwners.filter((ownership) => {
  try {
    store.write(ownership, 'late', 0);
    return true;
  } catch {
    return false;
  }
});
check(
  acceptedLateWrites.length === 0,
  `late writes from ${formerOwners.length} former owners: ${acceptedLateWrites.length} accepted`,
);
await cluster.close();
