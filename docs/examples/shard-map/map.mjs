/**
 * A shard map that records which server owns each shard. Every process watches the whole map, so
 * lookups are local. The nodes under `/shards/NAME` are:
 *
 * - `rules`: how keys map to shards.
 * - `wanted/SHARD`: the desired owner and the replicas.
 * - `owned/SHARD`: the actual owner, and the fencing token for its writes.
 */
import { checked, shardOf, shardsOf } from './rules.mjs';

export class ShardMap {
  #client;
  #name;
  #rules;
  #wanted = new Map();
  #owned = new Map();
  #follow = () => {};

  constructor(client, name) {
    this.#client = client;
    this.#name = name;
    client.watch(`/shards/${name}`, { scope: 'subtree' }).subscribe((event) => {
      if (event.type === 'snapshot') for (const node of event.nodes) this.#take(node);
      if (event.type === 'change') for (const { node } of event.changes) this.#take(node);
      this.#follow();
    });
  }

  /**
   * Creates the shard map. Call it once for the whole cluster. `getPlacement(shard)` returns
   * `{ owner, replicas }`.
   */
  async create(rules, placeOf) {
    const shards = shardsOf(checked(rules));
    await this.#put('rules', rules);
    await Promise.all(shards.map((shard) => this.move(shard, placeOf(shard))));
  }

  /**
   * Reassigns a shard manually. The current owner hands the shard over after it has finished its
   * work on it.
   */
  async move(shard, { owner, replicas = [] }) {
    await this.#put(`wanted/${shard}`, { owner, replicas });
  }

  shardOf(key) {
    return shardOf(this.#rules, key);
  }

  /**
   * Returns the `{ owner, token }` to use for writes, or undefined if the shard has never had an
   * owner.
   */
  ownerOf(shard) {
    return this.#owned.get(shard);
  }

  /** Returns the replica servers of a shard, for reads that may be slightly stale. */
  replicasOf(shard) {
    return this.#wanted.get(shard).replicas;
  }

  /**
   * Makes this process own every shard that is assigned to `id`, from now on. `take(shard, token)`
   * prepares a shard. `leave(shard)` releases it, and the next owner can take the shard only after
   * `leave` has finished.
   */
  serve(id, { take, leave }) {
    const ends = new Map();
    this.#follow = () => {
      for (const [shard, { owner }] of this.#wanted) {
        if (owner === id && !ends.has(shard))
          ends.set(shard, this.#own(shard, id, { take, leave }));
        if (owner === id || !ends.has(shard)) continue;
        ends.get(shard).abort();
        ends.delete(shard);
      }
    };
    this.#follow();
  }

  #own(shard, owner, { take, leave }) {
    const end = new AbortController();
    const election = this.#client.election(`/locks/shards-${this.#name}/${shard}`);
    const lead = async ({ signal, fencingToken: token }) => {
      await take(shard, token);
      await this.#put(`owned/${shard}`, { owner, token });
      if (!signal.aborted) await new Promise((over) => signal.addEventListener('abort', over));
      await leave(shard);
    };
    election.run(lead, { signal: end.signal }).catch((error) => {
      if (!end.signal.aborted && error.code !== 'CLOSED') throw error;
    });
    return end;
  }

  #put(path, value) {
    return this.#client.put(`/shards/${this.#name}/${path}`, JSON.stringify(value));
  }

  #take({ path, data }) {
    const [kind, shard] = path.split('/').slice(3);
    if (data.length === 0) return;
    const value = JSON.parse(Buffer.from(data));
    if (kind === 'rules') this.#rules = checked(value);
    if (kind === 'wanted') this.#wanted.set(shard, value);
    // A former owner that was paused may write its claim after the new owner did. The claim with
    // the higher fencing token wins.
    const isNewer = value.token > (this.#owned.get(shard)?.token ?? 0);
    if (kind === 'owned' && isNewer) this.#owned.set(shard, value);
  }
}
