/**
 * A shard map that records which server owns each shard. Every process watches the whole map, so
 * lookups are local. The nodes under `/shards/NAME` are:
 *
 * - `rules`: how keys map to shards.
 * - `wanted/SHARD`: the desired owner and the replicas.
 * - `owned/SHARD`: the actual owner, and the fencing token for its writes.
 */
import { findShard, listShards, parseRules } from './rules.mjs';

export class ShardMap {
  #client;
  #name;
  #rules;
  #desiredPlacements = new Map();
  #owners = new Map();
  #reconcile = () => {};

  constructor(client, name) {
    this.#client = client;
    this.#name = name;
    client.watch(`/shards/${name}`, { scope: 'subtree' }).subscribe((event) => {
      if (event.type === 'snapshot') for (const node of event.nodes) this.#applyNode(node);
      if (event.type === 'change') for (const { node } of event.changes) this.#applyNode(node);
      this.#reconcile();
    });
  }

  /**
   * Creates the shard map. Call it once for the whole cluster. `getPlacement(shard)` returns
   * `{ owner, replicas }`.
   */
  async create(rules, getPlacement) {
    const shards = listShards(parseRules(rules));
    await this.#put('rules', rules);
    await Promise.all(shards.map((shard) => this.move(shard, getPlacement(shard))));
  }

  /**
   * Reassigns a shard manually. The current owner hands the shard over after it has finished its
   * work on it.
   */
  async move(shard, { owner, replicas = [] }) {
    await this.#put(`wanted/${shard}`, { owner, replicas });
  }

  shardOf(key) {
    return findShard(this.#rules, key);
  }

  /**
   * Returns the `{ owner, token }` to use for writes, or undefined if the shard has never had an
   * owner.
   */
  ownerOf(shard) {
    return this.#owners.get(shard);
  }

  /** Returns the replica servers of a shard, for reads that may be slightly stale. */
  replicasOf(shard) {
    return this.#desiredPlacements.get(shard).replicas;
  }

  /**
   * Makes this process own every shard that is assigned to `id`, from now on. `take(shard, token)`
   * prepares a shard. `leave(shard)` releases it, and the next owner can take the shard only after
   * `leave` has finished.
   */
  serve(id, { take, leave }) {
    const ownerships = new Map();
    this.#reconcile = () => {
      for (const [shard, { owner }] of this.#desiredPlacements) {
        if (owner === id && !ownerships.has(shard))
          ownerships.set(shard, this.#acquireOwnership(shard, id, { take, leave }));
        if (owner === id || !ownerships.has(shard)) continue;
        ownerships.get(shard).abort();
        ownerships.delete(shard);
      }
    };
    this.#reconcile();
  }

  #acquireOwnership(shard, owner, { take, leave }) {
    const abortController = new AbortController();
    const election = this.#client.election(`/locks/shards-${this.#name}/${shard}`);
    const holdOwnership = async ({ signal, fencingToken: token }) => {
      await take(shard, token);
      await this.#put(`owned/${shard}`, { owner, token });
      if (!signal.aborted)
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
      await leave(shard);
    };
    election.run(holdOwnership, { signal: abortController.signal }).catch((error) => {
      if (!abortController.signal.aborted && error.code !== 'CLOSED') throw error;
    });
    return abortController;
  }

  #put(path, value) {
    return this.#client.put(`/shards/${this.#name}/${path}`, JSON.stringify(value));
  }

  #applyNode({ path, data }) {
    const [kind, shard] = path.split('/').slice(3);
    if (data.length === 0) return;
    const value = JSON.parse(Buffer.from(data));
    if (kind === 'rules') this.#rules = parseRules(value);
    if (kind === 'wanted') this.#desiredPlacements.set(shard, value);
    // A former owner that was paused may write its claim after the new owner did. The claim with
    // the higher fencing token wins.
    const isNewer = value.token > (this.#owners.get(shard)?.token ?? 0);
    if (kind === 'owned' && isNewer) this.#owners.set(shard, value);
  }
}
