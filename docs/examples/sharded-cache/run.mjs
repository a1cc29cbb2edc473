/**
 * Demo of a cache sharded over Redis servers by ring hash. One shard is killed and restarted.
 * Prints how many keys moved, how quickly, and how many were lost. Fails if a key on any other
 * shard moved or was lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { missingForRedis, RedisServer } from '../redis/server.mjs';
import { start, startCluster } from '../rolling-restart/children.mjs';
import { Caller } from './caller.mjs';

const SERVICE = 'cache';
const CALLERS = 3;
const SIDECAR = new URL('./sidecar.mjs', import.meta.url).pathname;

function readOptions() {
  const options = {
    shards: { type: 'string', default: '5' },
    keys: { type: 'string', default: '10000' },
  };
  const { shards, keys } = parseArgs({ options }).values;
  if (!(shards >= 2) || !(keys >= 100)) throw new Error('--shards must be at least 2 and --keys at least 100');
  return { shards: Number(shards), keys: Number(keys) };
}

const say = (text) => process.stdout.write(`${text}\n`);
const percent = (part, whole) => `${((100 * part) / whole).toFixed(1)} %`;

/**
 * Returns the keys whose owner changed (`moved`), and those among them that moved neither from nor
 * to `shard` (`foreign`).
 */
function movement(before, after, shard) {
  const moved = [...before.keys()].filter((key) => before.get(key) !== after.get(key));
  const foreign = moved.filter((key) => before.get(key) !== shard && after.get(key) !== shard);
  return { moved, foreign };
}

function countBy(keys, nameOf) {
  const counts = new Map();
  for (const key of keys) counts.set(nameOf(key), (counts.get(nameOf(key)) ?? 0) + 1);
  return [...counts].sort().map(([name, count]) => `${name} ${count}`);
}

/**
 * Runs `action` and returns the milliseconds until every caller maps the key to the expected shard.
 */
async function timeUntil(callers, { key, isThere }, act) {
  const startMs = performance.now();
  const seen = callers.map((caller) => caller.until(key, isThere));
  await Promise.all([act(), ...seen.map(async (one) => await one)]);
  return performance.now() - startMs;
}

/**
 * Runs `work` while one caller reads keys one at a time. Returns the number of failed reads and the
 * result of `work`.
 */
async function readWhile(caller, keys, work) {
  let failed = 0;
  let isOver = false;
  const reading = (async () => {
    for (let i = 0; !isOver; i = (i + 1) % keys.length) {
      if ((await caller.get(keys[i])).failed) failed++;
      await sleep(1);
    }
  })();
  const result = await work().finally(() => {
    isOver = true;
  });
  await reading;
  return { failed, result };
}

/**
 * Reads all keys and writes back the missing ones, as a cache client does. Returns the missing
 * keys.
 */
async function missesOf(caller, keys) {
  const answers = await caller.all(keys, (key) => caller.get(key));
  const missing = keys.filter((_, i) => answers[i].value === null);
  await caller.all(missing, (key) => caller.set(key, `value of ${key}`));
  return missing;
}

function disagreements(callers, keys) {
  const [first, ...others] = callers.map((caller) => caller.owners(keys));
  return keys.filter((key) => others.some((owners) => owners.get(key) !== first.get(key))).length;
}

function fail(problem) {
  say(`FAILED: ${problem}`);
  process.exitCode = 1;
}

async function killAndReturn({ callers, keys, servers }) {
  const [caller] = callers;
  const before = caller.owners(keys);
  const victim = before.get(keys[0]);
  const server = servers.get(victim);
  const atVictim = (key) => before.get(key) === victim;

  const away = { key: keys[0], isThere: (owner) => owner !== victim };
  const killed = await readWhile(caller, keys, () => timeUntil(callers, away, () => server.kill()));
  const without = caller.owners(keys);
  const lost = movement(before, without, victim);
  say(`killed: ${victim}; every caller switched to another shard after ${killed.result.toFixed(0)} ms`);
  say(`failed before the failure was detected: ${killed.failed} requests of one reader`);
  const share = percent(lost.moved.length, keys.length);
  say(
    `moved: ${lost.moved.length} of ${keys.length} keys, ${share}; 1/n ${percent(1, servers.size)}`,
  );
  say(`moved to: ${countBy(lost.moved, (key) => without.get(key)).join(', ')}`);
  const missing = await missesOf(caller, keys);
  const foreign = missing.filter((key) => !atVictim(key)).length;
  say(`keys of other shards: ${lost.foreign.length} moved, ${foreign} lost`);
  if (lost.foreign.length + foreign > 0) fail('keys of other shards moved or were lost');

  const back = { key: keys[0], isThere: (owner) => owner === victim };
  const backMs = await timeUntil(callers, back, () => server.start());
  const again = caller.owners(keys);
  const displaced = movement(before, again, undefined).moved.length;
  const returned = movement(without, again, victim).moved.length;
  say(`restarted: in use after ${backMs.toFixed(0)} ms, including Redis startup; ${returned} keys moved back`);
  say(
    `permanently displaced: ${displaced} keys; callers that disagree: ${disagreements(callers, keys)}`,
  );
  const cold = await missesOf(caller, keys);
  say(
    `misses at the empty shard: ${cold.length}, at others ${cold.filter((key) => !atVictim(key)).length}`,
  );
  if (displaced > 0) fail('the hash ring did not return to its original assignment');
}

async function runExample({ shards, keys: count }) {
  const cluster = await startCluster();
  const ids = Array.from({ length: shards }, (_, i) => `shard-${i + 1}`);
  const started = await Promise.all(ids.map(() => RedisServer.start()));
  const servers = new Map(ids.map((id, i) => [id, started[i]]));
  const sidecars = await Promise.all(
    ids.map((id) => start(SIDECAR, [cluster.endpoints, SERVICE, id, `${servers.get(id).port}`])),
  );
  const callers = Array.from({ length: CALLERS }, () => new Caller(cluster.endpoints, SERVICE));
  try {
    await Promise.all(callers.map((caller) => caller.ready(shards)));
    const keys = Array.from({ length: count }, (_, i) => `key-${i}`);
    await callers[0].all(keys, (key) => callers[0].set(key, `value of ${key}`));
    const placed = countBy(keys, (key) => callers[0].ownerOf(key));
    say(`placed: ${count} keys on ${shards} shards: ${placed.join(', ')}`);
    await killAndReturn({ callers, keys, servers });
  } finally {
    await Promise.all(callers.map((caller) => caller.close()));
    for (const { child } of sidecars) child.kill('SIGKILL');
    await Promise.all(started.map((server) => server.kill()));
    await cluster.stop();
  }
}

const missing = missingForRedis();
if (missing === undefined) await runExample(readOptions());
else {
  say(`SKIPPED: ${missing}`);
  process.exitCode = 2;
}
