/**
 * Demo of shard migration. Three servers own the shards of a table. While a client writes, every
 * shard moves to another server, and each former owner then attempts a delayed write. Fails if a
 * row is lost or a delayed write is accepted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startTestCluster } from 'rollcall/testing';
import { ShardMap } from './map.mjs';
import { checked, shardsOf } from './rules.mjs';

/** A generous timeout, because the cluster and all clients share this machine. */
const PATIENT = { timeoutMs: 30_000 };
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

const say = (text) => process.stdout.write(`${text}\n`);
function check(isRight, what) {
  say(`${isRight ? 'ok' : 'FAILED'}: ${what}`);
  if (!isRight) process.exitCode = 1;
}

/**
 * The storage that holds the rows. Only the storage can reject a former owner's delayed write, by
 * checking its fencing token.
 */
class Store {
  #newest = new Map();
  rows = new Map();

  write({ shard, token }, key, row) {
    if (token < (this.#newest.get(shard) ?? 0)) throw new Error(`${shard} has a newer owner`);
    this.#newest.set(shard, token);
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
    if (token === undefined) throw new Error(`this server does not own ${shard}: check the shard map again`);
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
    const owned = map.ownerOf(shard);
    try {
      if (owned !== undefined) return servers.get(owned.owner).write(shard, key, row);
    } catch {}
    await sleep(1);
  }
}

const cluster = await startTestCluster({ members: 1 });
const follow = () => new ShardMap(cluster.connect(PATIENT), 'rows');
const store = new Store();
const map = follow();
const shards = shardsOf(checked(RULES));
const placeOf = (turn) => (shard) => {
  const at = (step) => SERVERS[(shards.indexOf(shard) + turn + step) % SERVERS.length];
  return { owner: at(0), replicas: [at(1)] };
};
await map.create(RULES, placeOf(0));
const servers = new Map(SERVERS.map((id) => [id, new Server(id, { map: follow(), store })]));
const all = { map, servers };
for (const key of KEYS) await write(all, key, 0);
check(
  map.shardOf(4711) === 'vip',
  `${KEYS.length} keys are in ${shards.length} shards on ${SERVERS.length} servers`,
);

const ownerOf = (shard) => servers.get(placeOf(0)(shard).owner);
const old = shards.map((shard) => ({ shard, token: ownerOf(shard).tokens.get(shard) }));
const written = new Map();
let longestMs = 0;
/** Returns whether the client's shard map shows a new owner for every shard. */
const isMoved = () => old.every(({ shard, token }) => map.ownerOf(shard).token > token);
const moves = shards.map((shard) => map.move(shard, placeOf(1)(shard)));
for (let number = 1; number < 1000 || !isMoved(); number++) {
  const key = KEYS[number % KEYS.length];
  const askedMs = performance.now();
  await write(all, key, number);
  longestMs = Math.max(longestMs, performance.now() - askedMs);
  written.set(key, number);
  if (number % 50 === 0) await sleep(1);
}
await Promise.all(moves);
const lost = KEYS.filter((key) => store.rows.get(key) !== written.get(key)).length;
check(lost === 0, `every shard moved while ${written.size} keys were written: ${lost} rows lost`);
say(`the longest write waited ${longestMs.toFixed(0)} ms for a move`);

const isReadElsewhere = (key) => {
  const shard = map.shardOf(key);
  const [replica] = map.replicasOf(shard);
  const isOwner = replica === map.ownerOf(shard).owner;
  return !isOwner && servers.get(replica).read(key) === written.get(key);
};
check(KEYS.every(isReadElsewhere), 'replicas serve reads for all keys');

const late = old.filter((owned) => {
  try {
    store.write(owned, 'late', 0);
    return true;
  } catch {
    return false;
  }
});
check(late.length === 0, `late writes from ${old.length} former owners: ${late.length} accepted`);
await cluster.close();
