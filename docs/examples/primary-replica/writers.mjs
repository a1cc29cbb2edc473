/**
 * Client load for the failover demo: writes go to `role: primary` and reads to `role: replica`.
 * Each write carries the fencing token of its primary. A write is acknowledged when a majority of
 * servers has it or, in asynchronous mode, when the primary has it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from '../redis/resp.mjs';

const RETRY_MS = 2;
const WAIT_MS = 300;
const CALL_TIMEOUT_MS = 1_000;

/** Lua script that performs a write only if its fencing token matches that of the primary. */
const FENCED_WRITE_SCRIPT = `if redis.call('GET', 'token') ~= ARGV[1] then return redis.error_reply('FENCED') end
return redis.call('SET', KEYS[1], ARGV[2])`;

/**
 * Performs a fenced write and returns the number of replicas that confirmed it. A server that has
 * lost its replicas returns 0.
 */
export async function write(redis, { key, value, token, isAsync }) {
  const writeReply = redis.call(
    ['EVAL', FENCED_WRITE_SCRIPT, 1, key, token, value],
    CALL_TIMEOUT_MS,
  );
  const waitReply = isAsync ? undefined : redis.call(['WAIT', 1, WAIT_MS], CALL_TIMEOUT_MS);
  const [, replicaCount] = await Promise.all([writeReply, waitReply]);
  return replicaCount;
}

export class Writers {
  /** The value of each acknowledged write, by key. The value includes the fencing token. */
  acknowledged = new Map();
  /**
   * Number of writes that an older primary acknowledged after a newer primary had acknowledged one.
   */
  late = 0;
  unacknowledged = 0;
  reads = 0;
  readsFailed = 0;
  #discovery;
  #isAsync;
  #isStopped = false;
  #newestToken = 0;
  #latestKey;
  #failoverWaiters = [];
  /** One connection pool per writer, each keyed by instance ID. */
  #pools = [];
  #subscription;

  constructor(discovery, { isAsync }) {
    this.#discovery = discovery;
    this.#isAsync = isAsync;
    this.#subscription = discovery.subscribe(() => this.#closeStaleConnections());
  }

  /** Runs `count` writers and one reader until `stop` is called. */
  async run(count, prefix) {
    const writers = Array.from({ length: count }, (_, i) => this.#runWriteLoop(`${prefix}-${i}`));
    await Promise.all([...writers, this.#runReadLoop()]);
  }

  stop() {
    this.#isStopped = true;
    this.#subscription[Symbol.dispose]();
  }

  /** Resolves when a primary with a fencing token other than `token` first acknowledges a write. */
  after(token) {
    return new Promise((resolve) => this.#failoverWaiters.push({ token, resolve }));
  }

  /**
   * Picks the primary with the highest fencing token. A deposed primary may still be registered as
   * primary.
   */
  #pickPrimary() {
    const tokens = this.#discovery.instances.map(({ tags }) => Number(tags.token ?? 0));
    const token = `${Math.max(...tokens)}`;
    return this.#discovery.pick({ role: 'primary', tags: { token } });
  }

  /**
   * Closes connections to servers that are no longer primary, so that no writer waits for their
   * responses.
   */
  #closeStaleConnections() {
    const { instances } = this.#discovery;
    const up = instances.filter(({ state, tags }) => state === 'UP' && tags.role === 'primary');
    const ids = new Set(up.map(({ id }) => id));
    for (const pool of this.#pools) {
      for (const [id, redis] of pool) if (!ids.has(id)) redis.close();
    }
  }

  async #runWriteLoop(prefix) {
    const connections = new Map();
    this.#pools.push(connections);
    for (let sequence = 0; !this.#isStopped;) {
      const key = `${prefix}-${sequence}`;
      try {
        await this.#writeTo(this.#pickPrimary(), { key, connections });
        sequence++;
      } catch (error) {
        if (error.code !== 'NO_INSTANCE') this.unacknowledged++;
        await sleep(RETRY_MS);
      }
    }
    for (const redis of connections.values()) redis.close();
  }

  async #writeTo(primary, { key, connections }) {
    const { token } = primary.tags;
    const isLate = Number(token) < this.#newestToken;
    const redis = await getConnection(connections, primary);
    const writeRequest = { key, value: `${key} under ${token}`, token, isAsync: this.#isAsync };
    if ((await write(redis, writeRequest)) === 0) throw new Error('no replica confirmed the write');
    if (isLate) this.late++;
    this.acknowledged.set(key, writeRequest.value);
    this.#latestKey = key;
    this.#newestToken = Math.max(this.#newestToken, Number(token));
    const isReplaced = (waiter) => waiter.token !== token;
    for (const { resolve } of this.#failoverWaiters.filter(isReplaced)) resolve();
    this.#failoverWaiters = this.#failoverWaiters.filter((waiter) => !isReplaced(waiter));
  }

  async #runReadLoop() {
    const connections = new Map();
    while (!this.#isStopped) {
      try {
        const replica = this.#discovery.pick({ role: 'replica' });
        const redis = await getConnection(connections, replica);
        await redis.call(['GET', this.#latestKey ?? 'token'], CALL_TIMEOUT_MS);
        this.reads++;
      } catch {
        this.readsFailed++;
      }
      await sleep(RETRY_MS);
    }
    for (const redis of connections.values()) redis.close();
  }
}

async function getConnection(connections, { id, address, port }) {
  const existing = connections.get(id);
  if (existing !== undefined) return existing;
  const redis = await Redis.connect(port, address);
  connections.set(id, redis);
  redis.closed.then(() => connections.delete(id));
  return redis;
}
