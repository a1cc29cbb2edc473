/**
 * Values that stay in this process, and are forgotten in every process as soon as one says that they have changed. Only keys travel.
 * Invariant: a value that is kept was loaded after the last word about its key that this process has heard.
 */

const KEYS_MAX = 10_000;

export class Cache {
  #client;
  #path;
  #load;
  #ttlMs;
  #values = new Map();
  /** One for each key, whoever asks. */
  #loads = new Map();
  #listening;

  /** `load(key)` asks the database. `ttlMs`: for so long a value is kept at most, also while the cluster does not answer. */
  constructor(client, name, load, { ttlMs = 60_000 } = {}) {
    this.#client = client;
    this.#path = `/caches/${name}`;
    this.#load = load;
    this.#ttlMs = ttlMs;
    this.#listening = client.watch(this.#path).subscribe((event) => this.#hear(event));
  }

  async get(key) {
    const known = this.#values.get(key);
    const leftMs = known === undefined ? 0 : known.untilMs - performance.now();
    if (leftMs <= 0) return this.#loadOnce(key);
    // Shortly before its end somebody loads it anew, by chance, so that nobody has to wait and not all do it at once.
    if (-Math.log(Math.random()) * known.loadMs >= leftMs) this.#loadOnce(key).catch(() => {});
    return known.value;
  }

  /** After the change is committed. Resolves when nobody here gets the old value; the others hear it at the same time. */
  async invalidate(...keys) {
    this.#forget(keys);
    await this.#client.put(this.#path, JSON.stringify(keys));
  }

  close() {
    this.#listening[Symbol.dispose]();
  }

  #hear(event) {
    // At the start, and where something was missed.
    if (event.type === 'snapshot') this.#forget([...this.#values.keys(), ...this.#loads.keys()]);
    if (event.type !== 'change') return;
    for (const { node } of event.changes) this.#forget(JSON.parse(Buffer.from(node.data)));
  }

  #forget(keys) {
    for (const key of keys) {
      this.#values.delete(key);
      // Whoever waits for it gets it, but it may be old already.
      this.#loads.delete(key);
    }
  }

  #loadOnce(key) {
    const known = this.#loads.get(key);
    if (known !== undefined) return known;
    const startMs = performance.now();
    const loading = Promise.resolve(this.#load(key)).then(
      (value) => {
        if (this.#loads.get(key) === loading) this.#keep(key, value, performance.now() - startMs);
        return value;
      },
      (error) => {
        if (this.#loads.get(key) === loading) this.#loads.delete(key);
        throw error;
      },
    );
    this.#loads.set(key, loading);
    return loading;
  }

  #keep(key, value, loadMs) {
    this.#loads.delete(key);
    this.#values.delete(key);
    this.#values.set(key, { value, loadMs, untilMs: performance.now() + this.#ttlMs });
    if (this.#values.size > KEYS_MAX) this.#values.delete(this.#values.keys().next().value);
  }
}
