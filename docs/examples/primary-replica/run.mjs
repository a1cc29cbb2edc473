/**
 * Demo of Redis failover with one primary and two replicas. Under load, the primary fails and then
 * recovers in five ways: it is killed, paused, or killed while its replicas lag, its sidecar is
 * paused, or its whole machine is lost. Prints the failover time and the number of lost writes.
 * Fails if a confirmed write is lost, or if a client writes to an older primary after a newer one.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from 'rollcall';
import { Redis } from '../redis/resp.mjs';
import { missingForRedis, RedisServer } from '../redis/server.mjs';
import { start, startCluster } from '../rolling-restart/children.mjs';
import { Writers, write } from './writers.mjs';

const SERVICE = 'store';
const SERVERS = 3;
const WRITERS = 8;
const CALM_MS = 500;
const BATCH = 500;
const READY_MS = 15_000;
const NODE = new URL('./node.mjs', import.meta.url).pathname;
const ENDS = ['kill', 'pause', 'behind', 'sidecar', 'machine'];
/** How long the replicas are paused before their primary is killed, so that they lag behind it. */
const BEHIND_MS = 100;
const MODES = ['confirmed', 'asynchronous'];
/**
 * Each server starts as a replica of a dead address, so that it never accepts writes until its
 * sidecar promotes it.
 */
const REDIS_OPTIONS = ['--replicaof', '127.0.0.1 1', '--repl-diskless-sync-delay', '0'];

const say = (text) => process.stdout.write(`${text}\n`);

function fail(problem) {
  say(`FAILED: ${problem}`);
  process.exitCode = 1;
}

function readOptions() {
  const options = {
    ends: { type: 'string', default: ENDS.join() },
    modes: { type: 'string', default: MODES.join() },
  };
  const { values } = parseArgs({ options });
  const listOf = (name, known) => {
    const list = values[name].split(',');
    if (list.every((one) => known.includes(one))) return list;
    throw new Error(`--${name} must be a comma-separated subset of ${known.join()}`);
  };
  return { ends: listOf('ends', ENDS), modes: listOf('modes', MODES) };
}

/** The Redis servers of the demo, each with its sidecar process. */
class Store {
  #endpoints;
  #places = new Map();

  constructor(endpoints) {
    this.#endpoints = endpoints;
  }

  async start() {
    const ids = Array.from({ length: SERVERS }, (_, i) => `redis-${i + 1}`);
    await Promise.all(ids.map((id) => this.#startPlace(id)));
  }

  async end(id, how) {
    const { server, node } = this.#places.get(id);
    if (how === 'pause') return server.signal('SIGSTOP');
    if (how === 'sidecar') return node.child.kill('SIGSTOP');
    if (how === 'behind') return this.#killAhead(id);
    if (how === 'machine') node.child.kill('SIGKILL');
    await server.kill();
  }

  async bringBack(id, how) {
    const place = this.#places.get(id);
    if (how === 'pause') return place.server.signal('SIGCONT');
    if (how === 'sidecar') return place.node.child.kill('SIGCONT');
    await place.server.start();
    if (how === 'machine') place.node = await this.#startNode(id, place.server);
  }

  async stop() {
    for (const { server, node } of this.#places.values()) {
      node.child.kill('SIGKILL');
      await server.kill();
    }
  }

  async #startPlace(id) {
    const server = await RedisServer.start(REDIS_OPTIONS);
    this.#places.set(id, { server, node: await this.#startNode(id, server) });
  }

  async #killAhead(id) {
    const others = [...this.#places].filter(([other]) => other !== id).map(([, place]) => place);
    for (const { server } of others) server.signal('SIGSTOP');
    await sleep(BEHIND_MS);
    await this.#places.get(id).server.kill();
    for (const { server } of others) server.signal('SIGCONT');
  }

  #startNode(id, { port }) {
    return start(NODE, [this.#endpoints, SERVICE, id, `${port}`, `${SERVERS}`]);
  }
}

async function withRedis({ address, port }, act) {
  const redis = await Redis.connect(port, address);
  try {
    return await act(redis);
  } finally {
    redis.close();
  }
}

/** Waits until all replicas are connected to one primary, and resolves with that primary. */
async function settled(discovery) {
  const deadlineMs = performance.now() + READY_MS;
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
async function tryOld(old) {
  const terms = { key: 'late', value: 'late', token: old.tags.token, isAsync: false };
  try {
    const copies = await withRedis(old, (redis) => write(redis, terms));
    if (copies > 0) fail(`${old.id} accepted a write after it was replaced`);
    return 'accepted a write, which no replica confirmed';
  } catch (error) {
    return `confirmed no write: ${error.message.split(' ')[0]}`;
  }
}

/** Returns the number of acknowledged writes that are missing on the primary. */
async function lostAmong(acknowledged, primary) {
  const all = [...acknowledged];
  return withRedis(primary, async (redis) => {
    let lost = 0;
    for (let i = 0; i < all.length; i += BATCH) {
      const some = all.slice(i, i + BATCH);
      const values = await redis.call(['MGET', ...some.map(([key]) => key)]);
      lost += some.filter(([, value], place) => value !== values[place]).length;
    }
    return lost;
  });
}

async function round({ store, discovery }, { mode, how, number }) {
  const old = await settled(discovery);
  const writers = new Writers(discovery, { isAsync: mode === 'asynchronous' });
  const written = writers.run(WRITERS, `${number}`);
  try {
    await sleep(CALM_MS);
    const replaced = writers.after(old.tags.token);
    const endedMs = performance.now();
    await store.end(old.id, how);
    await replaced;
    const promotionMs = performance.now() - endedMs;
    // While its sidecar is paused, the old server has not been demoted and still acts as primary.
    const before = how === 'sidecar' ? await tryOld(old) : undefined;
    await store.bringBack(old.id, how);
    const answer = before ?? (await tryOld(old));
    await sleep(CALM_MS);
    await settled(discovery);
    report(writers, { mode, how, promotionMs, answer });
  } finally {
    writers.stop();
    await written;
  }
  const primary = await settled(discovery);
  const lost = await lostAmong(writers.acknowledged, primary);
  say(`  lost: ${lost} of ${writers.acknowledged.size} acknowledged; late: ${writers.late}`);
  if (primary.id === old.id) fail(`${old.id} was not replaced`);
  if (writers.late > 0) fail('two primaries accepted writes at the same time');
  if (mode === 'confirmed' && lost > 0) fail('a confirmed write was lost');
}

function report({ unacknowledged, reads, readsFailed }, { mode, how, promotionMs, answer }) {
  say(`${mode}, ${how}: the new primary accepted writes after ${promotionMs.toFixed(0)} ms`);
  say(`  old primary: ${answer}`);
  say(
    `  writes retried: ${unacknowledged}; reads from replicas: ${reads}, ${readsFailed} failed`,
  );
}

async function runExample({ ends, modes }) {
  const cluster = await startCluster();
  const client = connect(cluster.endpoints);
  const store = new Store(cluster.endpoints);
  try {
    await store.start();
    const discovery = await client.discover(SERVICE).ready({ min: SERVERS });
    const rounds = modes.flatMap((mode) => ends.map((how) => ({ mode, how })));
    for (const [number, one] of rounds.entries()) {
      await round({ store, discovery }, { ...one, number });
    }
  } finally {
    await client.close();
    await store.stop();
    await cluster.stop();
  }
}

const missing = missingForRedis();
if (missing === undefined) await runExample(readOptions());
else {
  say(`SKIPPED: ${missing}`);
  process.exitCode = 2;
}
