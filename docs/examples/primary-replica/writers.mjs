/**
 * Callers: writes to `role: primary`, reads from `role: replica`. A write carries the token under which its
 * primary was elected, and counts when a majority of the servers has it, or, asynchronously, when the primary has.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from '../redis/resp.mjs';

const RETRY_MS = 2;
const WAIT_MS = 300;
const CALL_MS = 1_000;

/** What a primary of another token refuses. */
const WRITE = `if redis.call('GET', 'token') ~= ARGV[1] then return redis.error_reply('FENCED') end
return redis.call('SET', KEYS[1], ARGV[2])`;

/** How many replicas have it; 0 by a server that is nobody's primary any more. */
export async function write(redis, { key, value, token, isAsync }) {
  const written = redis.call(['EVAL', WRITE, 1, key, token, value], CALL_MS);
  const confirmed = isAsync ? undefined : redis.call(['WAIT', 1, WAIT_MS], CALL_MS);
  const [, copies] = await Promise.all([written, confirmed]);
  return copies;
}

export class Writers {
  /** By key: value and token. */
  acknowledged = new Map();
  /** Acknowledged under a token after a later one was acknowledged. */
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
  /** Of each writer, by instance. */
  #pools = [];
  #listening;

  constructor(discovery, { isAsync }) {
    this.#discovery = discovery;
    this.#isAsync = isAsync;
    this.#listening = discovery.subscribe(() => this.#retire());
  }

  /** Until `stop`. */
  async run(count, prefix) {
    const writers = Array.from({ length: count }, (_, i) => this.#write(`${prefix}-${i}`));
    await Promise.all([...writers, this.#read()]);
  }

  stop() {
    this.#isOver = true;
    this.#listening[Symbol.dispose]();
  }

  /** Resolves with the first acknowledgement by another primary than that with `token`. */
  after(token) {
    return new Promise((resolve) => this.#waiting.push({ token, resolve }));
  }

  /** Two may be on the roll, one of which has not noticed: the token says which. */
  #primary() {
    const tokens = this.#discovery.instances.map(({ tags }) => Number(tags.token ?? 0));
    const token = `${Math.max(...tokens)}`;
    return this.#discovery.pick({ role: 'primary', tags: { token } });
  }

  /** Nobody waits for an answer of one that is primary no more. */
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
    if ((await write(redis, terms)) === 0) throw new Error('no replica has it');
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
