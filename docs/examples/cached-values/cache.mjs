/**
 * In-process cache with cluster-wide invalidation. When one process invalidates a key, every
 * process evicts it. Only keys go through Rollcall, never values.
 *
 * Invariant: a cached value was loaded after the last invalidation of its key that this process
 * received.
 */

const KEYS_MAX = 10_000;

export class Cache {
  #client;
  #path;
  #load;
  #ttlMs;
  #values = new Map();
  /** In-flight loads by key. Concurrent callers share a single load. */
  #pendingLoads = new Map();
  #subscription;

  /**
   * `load(key)` reads a value from the database. `ttlMs` is the maximum time that a value stays
   * cached, which also limits staleness while the cluster is unreachable.
   */
  constructor(client, name, load, { ttlMs = 60_000 } = {}) {
    this.#client = client;
    this.#path = `/caches/${name}`;
    this.#load = load;
    this.#ttlMs = ttlMs;
    this.#subscription = client
      .watch(this.#path)
      .subscribe((event) => this.#handleWatchEvent(event));
  }

  async get(key) {
    const entry = this.#values.get(key);
    const remainingMs = entry === undefined ? 0 : entry.untilMs - performance.now();
    if (remainingMs <= 0) return this.#loadOnce(key);
    // Probabilistic early refresh: shortly before the entry expires, a random request reloads it in
    // the background. No caller has to wait, and the processes do not all reload at once.
    if (-Math.log(Math.random()) * entry.loadMs >= remainingMs) this.#loadOnce(key).catch(() => {});
    return entry.value;
  }

  /**
   * Invalidates keys in all processes. Call it after the database change is committed. Once it
   * resolves, this process no longer returns the old values; the other processes are notified at
   * the same time.
   */
  async invalidate(...keys) {
    this.#evict(keys);
    await this.#client.put(this.#path, JSON.stringify(keys));
  }

  close() {
    this.#subscription[Symbol.dispose]();
  }

  #handleWatchEvent(event) {
    // A snapshot arrives at startup and after missed events, so evict everything.
    if (event.type === 'snapshot')
      this.#evict([...this.#values.keys(), ...this.#pendingLoads.keys()]);
    if (event.type !== 'change') return;
    for (const { node } of event.changes) this.#evict(JSON.parse(Buffer.from(node.data)));
  }

  #evict(keys) {
    for (const key of keys) {
      this.#values.delete(key);
      // Discard the in-flight load too. Callers that already wait for it still get its result, but
      // the result may be stale and is not cached.
      this.#pendingLoads.delete(key);
    }
  }

  #loadOnce(key) {
    const pendingLoad = this.#pendingLoads.get(key);
    if (pendingLoad !== undefined) return pendingLoad;
    const startMs = performance.now();
    const loadPromise = Promise.resolve(this.#load(key)).then(
      (value) => {
        if (this.#pendingLoads.get(key) === loadPromise)
          this.#store(key, value, performance.now() - startMs);
        return value;
      },
      (error) => {
        if (this.#pendingLoads.get(key) === loadPromise) this.#pendingLoads.delete(key);
        throw error;
      },
    );
    this.#pendingLoads.set(key, loadPromise);
    return loadPromise;
  }

  #store(key, value, loadMs) {
    this.#pendingLoads.delete(key);
    this.#values.delete(key);
    this.#values.set(key, { value, loadMs, untilMs: performance.now() + this.#ttlMs });
    if (this.#values.size > KEYS_MAX) this.#values.delete(this.#values.keys().next().value);
  }
}
