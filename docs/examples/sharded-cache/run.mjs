/**
 * Demo of a cache sharded over Redis servers by ring hash. One shard is killed and restarted.
 * Prints how many keys moved, how quickly, and how many were lost. Fails if a key on any other
 * shard moved or was lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { describeMissingTools, RedisServer } from '../redis/server.mjs';
import { start, startCluster } from '../rolling-restart/children.mjs';
import { Caller } from './caller.mjs';

const SERVICE = 'cache';
const CALLERS = 3;
const SIDECAR = fileURLToPath(new URL('./sidecar.mjs', import.meta.url));

function readOptions() {
  const options = {
    shards: { type: 'string', default: '5' },
    keys: { type: 'string', default: '10000' },
  };
  const { shards, keys } = parseArgs({ options }).values;
  if (!(shards >= 2) || !(keys >= 100))
    throw new Error('--shards must be at least 2 and --keys at least 100');
  return { shards: Number(shards), keys: Number(keys) };
}

const print = (text) => process.stdout.write(`${text}\n`);
const formatPercent = (part, total) => `${((100 * part) / total).toFixed(1)} %`;

/**
 * Returns the keys whose owner changed (`moved`), and those among them that moved neither from nor
 * to `shard` (`foreign`).
 */
function diffOwners(before, after, shard) {
  const moved = [...before.keys()].filter((key) => before.get(key) !== after.get(key));
  const foreign = moved.filter((key) => before.get(key) !== shard && after.get(key) !== shard);
  return { moved, foreign };
}

function countBy(keys, getGroup) {
  const counts = new Map();
  for (const key of keys) counts.set(getGroup(key), (counts.get(getGroup(key)) ?? 0) + 1);
  return [...counts].sort().map(([name, count]) => `${name} ${count}`);
}

/**
 * Runs `action` and returns the milliseconds until every caller maps the key to the expected shard.
 */
async function timeUntil(callers, { key, isThere }, action) {
  const startMs = performance.now();
  const ownerChanges = callers.map((caller) => caller.until(key, isThere));
  await Promise.all([action(), ...ownerChanges.map(async (ownerChange) => await ownerChange)]);
  return performance.now() - startMs;
}

/**
 * Runs `work` while one caller reads keys one at a time. Returns the number of failed reads and the
 * result of `work`.
 */
async function readWhile(caller, keys, work) {
  let failed = 0;
  let isStopped = false;
  const readLoop = (async () => {
    for (let i = 0; !isStopped; i = (i + 1) % keys.length) {
      if ((await caller.get(keys[i])).failed) failed++;
      await sleep(1);
    }
  })();
  const result = await work().finally(() => {
    isStopped = true;
  });
  await readLoop;
  return { failed, result };
}

/**
 * Reads all keys and writes back the missing ones, as a cache client does. Returns the missing
 * keys.
 */
async function refillMisses(caller, keys) {
  const results = await caller.all(keys, (key) => caller.get(key));
  const missing = keys.filter((_, i) => results[i].value === null);
  await caller.all(missing, (key) => caller.set(key, `value of ${key}`));
  return missing;
}

function countDisagreements(callers, keys) {
  const [first, ...others] = callers.map((caller) => caller.owners(keys));
  return keys.filter((key) => others.some((owners) => owners.get(key) !== first.get(key))).length;
}

function fail(message) {
  print(`FAILED: ${message}`);
  process.exitCode = 1;
}

async function killAndRestartShard({ callers, keys, servers }) {
  const [caller] = callers;
  const before = caller.owners(keys);
  const killedShard = before.get(keys[0]);
  const server = servers.get(killedShard);
  const isOnKilledShard = (key) => before.get(key) === killedShard;

  const movedAwayCondition = { key: keys[0], isThere: (owner) => owner !== killedShard };
  const killResult = await readWhile(caller, keys, () =>
    timeUntil(callers, movedAwayCondition, () => server.kill()),
  );
  const ownersAfterKill = caller.owners(keys);
  const ownerChangesAfterKill = diffOwners(before, ownersAfterKill, killedShard);
  print(
    `killed: ${killedShard}; every caller switched to another shard after ${killResult.result.toFixed(0)} ms`,
  );
  print(`failed before the failure was detected: ${killResult.failed} requests of one reader`);
  const share = formatPercent(ownerChangesAfterKill.moved.length, keys.length);
  print(
    `moved: ${ownerChangesAfterKill.moved.length} of ${keys.length} keys, ${share}; 1/n ${formatPercent(1, servers.size)}`,
  );
  print(
    `moved to: ${countBy(ownerChangesAfterKill.moved, (key) => ownersAfterKill.get(key)).join(', ')}`,
  );
  const missing = await refillMisses(caller, keys);
  const foreign = missing.filter((key) => !isOnKilledShard(key)).length;
  print(`keys of other shards: ${ownerChangesAfterKill.foreign.length} moved, ${foreign} lost`);
  if (ownerChangesAfterKill.foreign.length + foreign > 0)
    fail('keys of other shards moved or were lost');

  const movedBackCondition = { key: keys[0], isThere: (owner) => owner === killedShard };
  const recoveryMs = await timeUntil(callers, movedBackCondition, () => server.start());
  const ownersAfterRestart = caller.owners(keys);
  const displaced = diffOwners(before, ownersAfterRestart, undefined).moved.length;
  const movedBackCount = diffOwners(ownersAfterKill, ownersAfterRestart, killedShard).moved.length;
  print(
    `restarted: in use after ${recoveryMs.toFixed(0)} ms, including Redis startup; ${movedBackCount} keys moved back`,
  );
  print(
    `permanently displaced: ${displaced} keys; callers that disagree: ${countDisagreements(callers, keys)}`,
  );
  const coldMisses = await refillMisses(caller, keys);
  print(
    `misses at the empty shard: ${coldMisses.length}, at others ${coldMisses.filter((key) => !isOnKilledShard(key)).length}`,
  );
  if (displaced > 0) fail('the hash ring did not return to its original assignment');
}

async function runExample({ shards, keys: count }) {
  const cluster = await startCluster();
  const ids = Array.from({ length: shards }, (_, i) => `shard-${i + 1}`);
  const redisServers = await Promise.all(ids.map(() => RedisServer.start()));
  const servers = new Map(ids.map((id, i) => [id, redisServers[i]]));
  const sidecars = await Promise.all(
    ids.map((id) => start(SIDECAR, [cluster.endpoints, SERVICE, id, `${servers.get(id).port}`])),
  );
  const callers = Array.from({ length: CALLERS }, () => new Caller(cluster.endpoints, SERVICE));
  try {
    await Promise.all(callers.map((caller) => caller.ready(shards)));
    const keys = Array.from({ length: count }, (_, i) => `key-${i}`);
    await callers[0].all(keys, (key) => callers[0].set(key, `value of ${key}`));
    const keysPerShard = countBy(keys, (key) => callers[0].ownerOf(key));
    print(`placed: ${count} keys on ${shards} shards: ${keysPerShard.join(', ')}`);
    await killAndRestartShard({ callers, keys, servers });
  } finally {
    await Promise.all(callers.map((caller) => caller.close()));
    for (const { child } of sidecars) child.kill('SIGKILL');
    await Promise.all(redisServers.map((server) => server.kill()));
    await cluster.stop();
  }
}

const missing = describeMissingTools();
if (missing === undefined) await runExample(readOptions());
else {
  print(`SKIPPED: ${missing}`);
  process.exitCode = 2;
}
