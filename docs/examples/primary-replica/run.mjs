/**
 * Demo of Redis failover with one primary and two replicas. Under load, the primary fails and then
 * recovers in five ways: it is killed, paused, or killed while its replicas lag, its sidecar is
 * paused, or its whole machine is lost. Prints the failover time and the number of lost writes.
 * Fails if a confirmed write is lost, or if a client writes to an older primary after a newer one.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connect } from 'rollcall';
import { Redis } from '../redis/resp.mjs';
import { describeMissingTools, RedisServer } from '../redis/server.mjs';
import { start, startCluster } from '../rolling-restart/children.mjs';
import { Writers, write } from './writers.mjs';

const SERVICE = 'store';
const SERVERS = 3;
const WRITERS = 8;
const STEADY_LOAD_MS = 500;
const BATCH_SIZE = 500;
const READY_TIMEOUT_MS = 15_000;
const SIDECAR_PROGRAM = fileURLToPath(new URL('./node.mjs', import.meta.url));
const FAILURE_KINDS = ['kill', 'pause', 'behind', 'sidecar', 'machine'];
/** How long the replicas are paused before their primary is killed, so that they lag behind it. */
const REPLICA_LAG_MS = 100;
const MODES = ['confirmed', 'asynchronous'];
/**
 * Each server starts as a replica of a dead address, so that it never accepts writes until its
 * sidecar promotes it.
 */
const REDIS_OPTIONS = ['--replicaof', '127.0.0.1 1', '--repl-diskless-sync-delay', '0'];

const print = (text) => process.stdout.write(`${text}\n`);

function fail(message) {
  print(`FAILED: ${message}`);
  process.exitCode = 1;
}

function readOptions() {
  const options = {
    failures: { type: 'string', default: FAILURE_KINDS.join() },
    modes: { type: 'string', default: MODES.join() },
  };
  const { values } = parseArgs({ options });
  const parseList = (name, allowedValues) => {
    const list = values[name].split(',');
    if (list.every((value) => allowedValues.includes(value))) return list;
    throw new Error(`--${name} must be a comma-separated subset of ${allowedValues.join()}`);
  };
  return { failures: parseList('failures', FAILURE_KINDS), modes: parseList('modes', MODES) };
}

/** The Redis servers of the demo, each with its sidecar process. */
class Store {
  #endpoints;
  #hosts = new Map();

  constructor(endpoints) {
    this.#endpoints = endpoints;
  }

  async start() {
    const ids = Array.from({ length: SERVERS }, (_, i) => `redis-${i + 1}`);
    await Promise.all(ids.map((id) => this.#startHost(id)));
  }

  async end(id, how) {
    const { server, node } = this.#hosts.get(id);
    if (how === 'pause') return server.signal('SIGSTOP');
    if (how === 'sidecar') return node.child.kill('SIGSTOP');
    if (how === 'behind') return this.#killWithLaggingReplicas(id);
    if (how === 'machine') node.child.kill('SIGKILL');
    await server.kill();
  }

  async bringBack(id, how) {
    const host = this.#hosts.get(id);
    if (how === 'pause') return host.server.signal('SIGCONT');
    if (how === 'sidecar') return host.node.child.kill('SIGCONT');
    await host.server.start();
    if (how === 'machine') host.node = await this.#startSidecar(id, host.server);
  }

  async stop() {
    for (const { server, node } of this.#hosts.values()) {
      node.child.kill('SIGKILL');
      await server.kill();
    }
  }

  async #startHost(id) {
    const server = await RedisServer.start(REDIS_OPTIONS);
    this.#hosts.set(id, { server, node: await this.#startSidecar(id, server) });
  }

  async #killWithLaggingReplicas(id) {
    const others = [...this.#hosts].filter(([other]) => other !== id).map(([, host]) => host);
    for (const { server } of others) server.signal('SIGSTOP');
    await sleep(REPLICA_LAG_MS);
    await this.#hosts.get(id).server.kill();
    for (const { server } of others) server.signal('SIGCONT');
  }

  #startSidecar(id, { port }) {
    return start(SIDECAR_PROGRAM, [this.#endpoints, SERVICE, id, `${port}`, `${SERVERS}`]);
  }
}

async function withRedis({ address, port }, action) {
  const redis = await Redis.connect(port, address);
  try {
    return await action(redis);
  } finally {
    redis.close();
  }
}

/** Waits until all replicas are connected to one primary, and resolves with that primary. */
async function waitForStablePrimary(discovery) {
  const deadlineMs = performance.now() + READY_TIMEOUT_MS;
  while (performance.now() < deadlineMs) {
    await sleep(20);
    const up = discovery.instances.filter(({ state }) => state === 'UP');
    const primary = up.find(({ tags }) => tags.role === 'primary');
    if (up.length < SERVERS || primary === undefined) continue;
    const info = await withRedis(primary, (redis) => redis.call(['INFO', 'replication']));
    if (info.match(/state=online/g)?.length === SERVERS - 1) return primary;
  }
  throw new Error('timed out waiting for the replicas to connect to a primary');
}

/**
 * Sends a write to the former primary, as a client with stale information would, and describes the
 * outcome.
 */
async function writeToOldPrimary(oldPrimary) {
  const writeRequest = { key: 'late', value: 'late', token: oldPrimary.tags.token, isAsync: false };
  try {
    const replicaCount = await withRedis(oldPrimary, (redis) => write(redis, writeRequest));
    if (replicaCount > 0) fail(`${oldPrimary.id} accepted a write after it was replaced`);
    return 'accepted a write, which no replica confirmed';
  } catch (error) {
    return `confirmed no write: ${error.message.split(' ')[0]}`;
  }
}

/** Returns the number of acknowledged writes that are missing on the primary. */
async function countLostWrites(acknowledged, primary) {
  const writes = [...acknowledged];
  return withRedis(primary, async (redis) => {
    let lost = 0;
    for (let i = 0; i < writes.length; i += BATCH_SIZE) {
      const batch = writes.slice(i, i + BATCH_SIZE);
      const values = await redis.call(['MGET', ...batch.map(([key]) => key)]);
      lost += batch.filter(([, value], index) => value !== values[index]).length;
    }
    return lost;
  });
}

async function runRound({ store, discovery }, { mode, how, number }) {
  const oldPrimary = await waitForStablePrimary(discovery);
  const writers = new Writers(discovery, { isAsync: mode === 'asynchronous' });
  const writersDone = writers.run(WRITERS, `${number}`);
  try {
    await sleep(STEADY_LOAD_MS);
    const failoverDone = writers.after(oldPrimary.tags.token);
    const failedAtMs = performance.now();
    await store.end(oldPrimary.id, how);
    await failoverDone;
    const promotionMs = performance.now() - failedAtMs;
    // While its sidecar is paused, the old server has not been demoted and still acts as primary.
    const earlyWriteResult = how === 'sidecar' ? await writeToOldPrimary(oldPrimary) : undefined;
    await store.bringBack(oldPrimary.id, how);
    const answer = earlyWriteResult ?? (await writeToOldPrimary(oldPrimary));
    await sleep(STEADY_LOAD_MS);
    await waitForStablePrimary(discovery);
    report(writers, { mode, how, promotionMs, answer });
  } finally {
    writers.stop();
    await writersDone;
  }
  const primary = await waitForStablePrimary(discovery);
  const lost = await countLostWrites(writers.acknowledged, primary);
  print(`  lost: ${lost} of ${writers.acknowledged.size} acknowledged; late: ${writers.late}`);
  if (primary.id === oldPrimary.id) fail(`${oldPrimary.id} was not replaced`);
  if (writers.late > 0) fail('two primaries accepted writes at the same time');
  if (mode === 'confirmed' && lost > 0) fail('a confirmed write was lost');
}

function report({ unacknowledged, reads, readsFailed }, { mode, how, promotionMs, answer }) {
  print(`${mode}, ${how}: the new primary accepted writes after ${promotionMs.toFixed(0)} ms`);
  print(`  old primary: ${answer}`);
  print(
    `  writes retried: ${unacknowledged}; reads from replicas: ${reads}, ${readsFailed} failed`,
  );
}

async function runExample({ failures, modes }) {
  const cluster = await startCluster();
  const client = connect(cluster.endpoints);
  const store = new Store(cluster.endpoints);
  try {
    await store.start();
    const discovery = await client.discover(SERVICE).ready({ min: SERVERS });
    const rounds = modes.flatMap((mode) => failures.map((how) => ({ mode, how })));
    for (const [number, scenario] of rounds.entries()) {
      await runRound({ store, discovery }, { ...scenario, number });
    }
  } finally {
    await client.close();
    await store.stop();
    await cluster.stop();
  }
}

const missingTools = describeMissingTools();
if (missingTools === undefined) await runExample(readOptions());
else {
  print(`SKIPPED: ${missingTools}`);
  process.exitCode = 2;
}
