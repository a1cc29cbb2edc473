/**
 * Which keys are asked for most, over all processes. Each counts one request of a hundred, drawn by chance, and shows its ten hottest keys in
 * a node that goes half a minute after its last write. Counting costs a random number a request, and a small write every ten seconds.
 */
import { randomUUID } from 'node:crypto';

const ONE_OF = 100;
const SHOWN = 10;
/** More than this many keys, and the rare ones are forgotten. */
const KEYS_MAX = 1_000;

const hottest = (counts) => [...counts].sort(([, a], [, b]) => b - a);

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
    // What the cluster does not hear now, it hears the next time.
    this.#timer = setInterval(() => this.show().catch(() => {}), everyMs);
  }

  count(key) {
    if (Math.random() * ONE_OF >= 1) return;
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + ONE_OF);
    if (this.#counts.size > KEYS_MAX)
      this.#counts = new Map(hottest(this.#counts).slice(0, KEYS_MAX / 2));
  }

  /** Of the time since the last call. */
  async show() {
    const shown = JSON.stringify(hottest(this.#counts).slice(0, SHOWN));
    this.#counts.clear();
    await this.#client.set(this.#path, shown).catch((error) => {
      if (error.code !== 'NO_NODE') throw error;
      // At first, and after an outage that was longer than the node lives.
      const options = { kind: 'ttl', ttlMs: this.#ttlMs, parents: true };
      return this.#client.create(this.#path, shown, options);
    });
  }

  async close() {
    clearInterval(this.#timer);
    // If this fails, the node goes by itself.
    await this.#client.delete(this.#path).catch(() => {});
  }
}

/** Of all processes together: pairs of a key and its requests, the hottest first. */
export async function top(client, name) {
  const { nodes } = await client.list(`/hot-keys/${name}`, { withData: true });
  const sums = new Map();
  for (const { data } of nodes)
    for (const [key, count] of JSON.parse(Buffer.from(data)))
      sums.set(key, (sums.get(key) ?? 0) + count);
  return hottest(sums).slice(0, SHOWN);
}
