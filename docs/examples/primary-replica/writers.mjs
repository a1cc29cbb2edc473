/**
 * Client load for the failover demo: writes go to `role: primary` and reads to `role: replica`.
 * Each write carries the fencing token of its primary. A write is acknowledged when a majority of
 * servers has it or, in asynchronous mode, when the primary has it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from '../redis/resp.mjs';

const RETRY_MS = 2;
const WAIT_MS = 300;
const CALL_MS = 1_000;

/** Lua script that performs a write only if its fencing token matches that of the primary. */
const WRITE = `if redis.call('GET', 'token') ~= ARGV[1] then return redis.error_reply('FENCED') end
return redis.call('SET', KEYS[1], ARGV[2])`;

/**
 * Performs a fenced write and returns the number of replicas that confirmed it. A server that has
 * lost its replicas returns 0.
 */
export async function write(redis, { key, value, token, isAsync }) {
  const written = redis.call(['EVAL', WRITE, 1, key, token, value], CALL_MS);
  const confirmed = isAsync ? undefined : redis.call(['WAIT', 1, WAIT_MS], CALL_MS);
  const [, copies] = await Promise.all([written, confirmed]);
  return copies;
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
  #isOver = false;
  #newest = 0;
  #latest;
  #waiting = [];
  /** One connection pool per writer, each keyed by instance ID. */
  #pools = [];
  #listening;

  constructor(discovery, { isAsync }) {
    this.#discovery = discovery;
    this.#isAsync = isAsync;
    this.#listening = discovery.subscribe(() => this.#retire());
  }

  /** Runs `count` writers and one reader until `stop` is called. */
  async run(count, prefix) {
    const writers = Array.from({ length: count }, (_, i) => this.#write(`${prefix}-${i}`));
    await Promise.all([...writers, this.#read()]);
  }

  stop() {
    this.#isOver = true;
    this.#listening[Symbol.dispose]();
  }

  /** Resolves when a primary with a fencing token other than `token` first acknowledges a write. */
  after(token) {
    return new Promise((resolve) => this.#waiting.push({ token, resolve }));
  }

  /**
   * Picks the primary with the highest fencing token. A deposed primary may still be registered as
   * primary.
   */
  #primary() {
    const tokens = this.#discovery.instances.map(({ tags }) => Number(tags.token ?? 0));
    const token = `${Math.max(...tokens)}`;
    return this.#discovery.pick({ role: 'primary', tags: { token } });
  }

  /**
   * Closes connections to servers that are no longer primary, so that no writer waits for their
   * responses.
   */
  #retire() {
    const { instances } = this.#discovery;
    const up = instances.filter(({ state, tags }) => state === 'UP' && tags.role === 'primary');
    const ids = new Set(up.map(({ id }) => id));
    for (const pool of this.#pools) {
      for (const [id, redis] of pool) if (!ids.has(id)) redis.close();
    }
  }

  async #write(prefix) {
    const connections = new Map();
    this.#pools.push(connections);
    for (let number = 0; !this.#isOver; ) {
      const key = `${prefix}-${number}`;
      try {
        await this.#writeTo(this.#primary(), { key, connections });
        number++;
      } catch (error) {
        if (error.code !== 'NO_INSTANCE') this.unacknowledged++;
        await sleep(RETRY_MS);
      }
    }
    for (const redis of connections.values()) redis.close();
  }

  async #writeTo(primary, { key, connections }) {
    const { token } = primary.tags;
    const isLate = Number(token) < this.#newest;
    const redis = await connectionOf(connections, primary);
    const terms = { key, value: `${key} under ${token}`, token, isAsync: this.#isAsync };
    if ((await write(redis, terms)) === 0) throw new Error('no replica confirmed the write');
    if (isLate) this.late++;
    this.acknowledged.set(key, terms.value);
    this.#latest = key;
    this.#newest = Math.max(this.#newest, Number(token));
    const fits = (one) => one.token !== token;
    for (const { resolve } of this.#waiting.filter(fits)) resolve();
    this.#waiting = this.#waiting.filter((one) => !fits(one));
  }

  async #read() {
    const connections = new Map();
    while (!this.#isOver) {
      try {
        const replica = this.#discovery.pick({ role: 'replica' });
        const redis = await connectionOf(connections, replica);
        await redis.call(['GET', this.#latest ?? 'token'], CALL_MS);
        this.reads++;
      } catch {
        this.readsFailed++;
      }
      await sleep(RETRY_MS);
    }
    for (const redis of connections.values()) redis.close();
  }
}

async function connectionOf(connections, { id, address, port }) {
  const known = connections.get(id);
  if (known !== undefined) return known;
  const redis = await Redis.connect(port, address);
  connections.set(id, redis);
  redis.closed.then(() => connections.delete(id));
  return redis;
}
