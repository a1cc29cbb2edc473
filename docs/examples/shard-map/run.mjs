/**
 * Demo of shard ownership. Three servers share the shards of a table. While a caller writes, a
 * deploy replaces every server, and each former owner then attempts a delayed write. Fails if a row
 * is lost or a delayed write is accepted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startTestCluster } from 'rollcall/testing';
import { findShard, listShards, parseRules } from './rules.mjs';

/** A generous timeout, because the cluster and all clients share this machine. */
const CLIENT_OPTIONS = { timeoutMs: 30_000 };
const GROUP = '/groups/orders/servers';
/**
 * Customer 4711 has a dedicated shard, orders from 2026 onward have one shard per year, and all
 * other rows are hashed to slots.
 */
const RULES = parseRules({
  pins: { 4711: 'vip' },
  ranges: [
    ['2026', 'orders-2026'],
    ['2027', 'orders-2027'],
  ],
  slots: 6,
});
const SHARDS = listShards(RULES);
const IDS = ['4711', '2026-11-30', '2027-03-01', ...Array.from({ length: 40 }, (_, i) => `1${i}`)];

function check(passed, description) {
  process.stdout.write(`${passed ? 'ok' : 'FAILED'}: ${description}\n`);
  if (!passed) process.exitCode = 1;
}

/** The storage that holds the rows. Only it can reject a former owner's delayed write. */
class Store {
  #highestTokens = new Map();
  rows = new Map();

  write(shard, token, id, row) {
    if (token < (this.#highestTokens.get(shard) ?? 0)) return false;
    this.#highestTokens.set(shard, token);
    this.rows.set(id, row);
    return true;
  }
}

const cluster = await startTestCluster({ members: 1 });
const store = new Store();
/** Stands for the network: the running servers by name. */
const servers = new Map();

async function startServer(name) {
  const client = cluster.connect(CLIENT_OPTIONS);
  const tokens = new Map();
  servers.set(name, {
    write: (shard, id, row) => tokens.has(shard) && store.write(shard, tokens.get(shard), id, row),
    stop: () => client.close(),
  });
  const me = await client.group(GROUP).join({ value: name });
  void me.share(SHARDS, async ({ key, stopped, fencingToken }) => {
    tokens.set(key, fencingToken);
    await stopped;
    tokens.delete(key);
  });
}

const group = await cluster.connect(CLIENT_OPTIONS).group(GROUP).ready();

/** Writes as a caller would. A server rejects a shard that has moved, so the caller retries. */
async function write(id, row) {
  const shard = findShard(RULES, id);
  while (!servers.get(group.ownerOf(shard)?.participant.value)?.write(shard, id, row))
    await sleep(1);
}

for (const name of ['a1', 'b1', 'c1']) await startServer(name);
for (const id of IDS) await write(id, 0);
const formerOwners = SHARDS.map((shard) => ({ shard, ...group.ownerOf(shard) }));

async function deploy() {
  for (const name of ['a', 'b', 'c']) {
    await startServer(`${name}2`);
    await servers.get(`${name}1`).stop();
  }
}

let isDeployed = false;
let row = 0;
void deploy().then(() => {
  isDeployed = true;
});
// The last round begins after the deploy, so that every shard is written by its final owner.
for (let isLastRound = false; !isLastRound; await sleep(1)) {
  isLastRound = isDeployed;
  row++;
  for (const id of IDS) await write(id, row);
}
const lostCount = IDS.filter((id) => store.rows.get(id) !== row).length;
check(
  lostCount === 0,
  `${SHARDS.length} shards moved during ${row} rounds: ${lostCount} rows lost`,
);

const accepted = formerOwners.filter(({ shard, fencingToken = 0 }) =>
  store.write(shard, fencingToken, 'late', 0),
);
check(accepted.length === 0, `${formerOwners.length} late writes: ${accepted.length} accepted`);
await cluster.close();
