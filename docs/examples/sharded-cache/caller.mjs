/**
 * Client of the sharded cache. It routes each key to a shard by ring hash and keeps one connection
 * per shard.
 */
import { connect } from 'rollcall';
import { Redis } from '../redis/resp.mjs';

const BATCH = 500;

export class Caller {
  #client;
  #discovery;
  #connections = new Map();

  constructor(endpoints, service) {
    this.#client = connect(endpoints);
    this.#discovery = this.#client.discover(service, { balancer: 'ring-hash' });
  }

  async ready(min) {
    await this.#discovery.ready({ min });
  }

  ownerOf(key) {
    return this.#discovery.pick({ key }).id;
  }

  owners(keys) {
    return new Map(keys.map((key) => [key, this.ownerOf(key)]));
  }

  /** Resolves once `key` maps to a shard whose ID satisfies the predicate. */
  async until(key, isThere) {
    if (isThere(this.ownerOf(key))) return;
    await new Promise((resolve) => {
      const listening = this.#discovery.subscribe(() => {
        if (!isThere(this.ownerOf(key))) return;
        queueMicrotask(() => listening[Symbol.dispose]());
        resolve();
      });
    });
  }

  /**
   * Reads a key. As usual for a cache, a failed read counts as a miss; `failed` distinguishes it
   * from an absent key.
   */
  async get(key) {
    try {
      const value = await (await this.#shardOf(key)).call(['GET', key]);
      return { value, failed: false };
    } catch {
      return { value: null, failed: true };
    }
  }

  async set(key, value) {
    await (await this.#shardOf(key)).call(['SET', key, value]);
  }

  /** Calls `request` for every key, in concurrent batches, and returns the results in order. */
  async all(keys, ask) {
    const answers = [];
    for (let i = 0; i < keys.length; i += BATCH) {
      answers.push(...(await Promise.all(keys.slice(i, i + BATCH).map(ask))));
    }
    return answers;
  }

  async close() {
    await this.#client.close();
    const connections = await Promise.allSettled(this.#connections.values());
    for (const { value } of connections) value?.close();
  }

  #shardOf(key) {
    const { id, address, port } = this.#discovery.pick({ key });
    const known = this.#connections.get(id);
    if (known !== undefined) return known;
    const made = Redis.connect(port, address);
    const forget = () => void this.#connections.delete(id);
    made.then(({ closed }) => closed.then(forget), forget);
    this.#connections.set(id, made);
    return made;
  }
}
