/**
 * Who owns which shard. Below `/shards/NAME` the node `rules` says which keys belong together, `wanted/SHARD` which server is to own a
 * shard and who has a copy, and `owned/SHARD` who does own it, with the token under which it writes. Everybody follows all of it, so that a
 * look at the map asks nobody.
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

  /** Once, for all. `placeOf(shard)` is `{ owner, replicas }`. */
  async create(rules, placeOf) {
    const shards = shardsOf(checked(rules));
    await this.#put('rules', rules);
    await Promise.all(shards.map((shard) => this.move(shard, placeOf(shard))));
  }

  /** By hand. The present owner hands the shard over once it has finished with it. */
  async move(shard, { owner, replicas = [] }) {
    await this.#put(`wanted/${shard}`, { owner, replicas });
  }

  shardOf(key) {
    return shardOf(this.#rules, key);
  }

  /** For writes: `{ owner, token }`; undefined while nobody has ever taken the shard. */
  ownerOf(shard) {
    return this.#owned.get(shard);
  }

  /** Servers for reads that may be a little old. */
  replicasOf(shard) {
    return this.#wanted.get(shard).replicas;
  }

  /**
   * This process owns from now on what it is wanted for. `take(shard, token)` makes it ready, and `leave(shard)` finishes: only then may
   * the next one take it.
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
    // One that stood still may say last that it owns the shard: the higher token is the newer owner's.
    const isNewer = value.token > (this.#owned.get(shard)?.token ?? 0);
    if (kind === 'owned' && isNewer) this.#owned.set(shard, value);
  }
}
