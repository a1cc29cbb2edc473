/**
 * Finds the most requested keys across all processes. Each process samples one request in a hundred
 * at random and publishes its ten hottest keys in a TTL node that expires 30 seconds after the last
 * write. The cost is one random number per request and one small write every ten seconds.
 */
import { randomUUID } from 'node:crypto';

const SAMPLE_ONE_IN = 100;
const TOP_KEY_COUNT = 10;
/** Maximum number of tracked keys. Above it, the least requested keys are dropped. */
const KEYS_MAX = 1_000;

const sortByCountDescending = (counts) => [...counts].sort(([, a], [, b]) => b - a);

export class HotKeys {
  #client;
  #path;
  #ttlMs;
  #counts = new Map();
  #timer;

  constructor(client, name, { everyMs = 10_000 } = {}) {
    this.#client = client;
    this.#path = `/hot-keys/${name}/${randomUUID()}`;
    this.#ttlMs = 3 * everyMs;
    // Ignore a failed write: the next interval publishes fresh counts.
    this.#timer = setInterval(() => this.show().catch(() => {}), everyMs);
  }

  count(key) {
    if (Math.random() * SAMPLE_ONE_IN >= 1) return;
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + SAMPLE_ONE_IN);
    if (this.#counts.size > KEYS_MAX)
      this.#counts = new Map(sortByCountDescending(this.#counts).slice(0, KEYS_MAX / 2));
  }

  /** Publishes the hottest keys since the previous call, and resets the counts. */
  async show() {
    const topKeysJson = JSON.stringify(sortByCountDescending(this.#counts).slice(0, TOP_KEY_COUNT));
    this.#counts.clear();
    await this.#client.set(this.#path, topKeysJson).catch((error) => {
      if (error.code !== 'NO_NODE') throw error;
      // The node is missing on the first write, and after an outage longer than its TTL.
      const options = { kind: 'ttl', ttlMs: this.#ttlMs, parents: true };
      return this.#client.create(this.#path, topKeysJson, options);
    });
  }

  async close() {
    clearInterval(this.#timer);
    // If the delete fails, the node expires through its TTL.
    await this.#client.delete(this.#path).catch(() => {});
  }
}

/** Returns the hottest keys across all processes as [key, request count] pairs, hottest first. */
export async function top(client, name) {
  const { nodes } = await client.list(`/hot-keys/${name}`, { withData: true });
  const totals = new Map();
  for (const { data } of nodes)
    for (const [key, count] of JSON.parse(Buffer.from(data)))
      totals.set(key, (totals.get(key) ?? 0) + count);
  return sortByCountDescending(totals).slice(0, TOP_KEY_COUNT);
}
