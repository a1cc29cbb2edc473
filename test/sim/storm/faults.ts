/** The faults of the `storm` scenario. Each one resolves when it has been healed. */
import { clientNetOf } from '../clients/net/client-net.js';
import type { SimCluster } from '../interfaces.js';
import type { SimMember } from '../sim-member.js';
import { type SeededRandom, shuffled } from '../world.js';
import { createCaller } from './clients.js';

/** A fault lasts for up to this long, which exceeds the session timeout. */
const FAULT_MS_MAX = 15_000;
const RESTART_MS_MAX = 3_000;
const SHUTDOWN_MS = 500;
/** Connection attempts of a flood that wait at each member. The most take it about five seconds. */
const FLOOD_DEPTHS = [3, 15, 45];
const FLOOD_RETRY_MS = 200;

export const MEMBER_FAULTS = [
  'killLeader',
  'hangMember',
  'restartOneByOne',
  'restartAll',
  'loseQuorum',
  'partitionMember',
] as const;

/** Returns the leader, if there is one that is running and has a quorum. */
export function findLeader({ members }: SimCluster): SimMember | undefined {
  return members.find(
    ({ member, isPaused }) => !isPaused && member?.core.raft.isReady && member.core.hasQuorum,
  );
}

export class StormFaults {
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    this.#random = cluster.world.stream('storm faults');
  }

  killLeader(): Promise<void> {
    return this.#restart(findLeader(this.#cluster) ?? this.#pickMember(), this.#drawDurationMs());
  }

  hangMember(): Promise<void> {
    const forMs = this.#drawDurationMs();
    this.#pickMember().pause(forMs);
    return this.sleep(forMs);
  }

  async restartOneByOne(): Promise<void> {
    for (const sim of shuffled(this.#cluster.members, this.#random)) {
      sim.leave(SHUTDOWN_MS);
      await this.sleep(SHUTDOWN_MS);
      await this.#restart(sim, 0);
      await this.sleep(this.#random.below(RESTART_MS_MAX));
    }
  }

  async restartAll(): Promise<void> {
    await Promise.all(this.#cluster.members.map((sim) => this.#restart(sim, 0)));
  }

  async loseQuorum(): Promise<void> {
    const { members } = this.#cluster;
    const majority = shuffled(members, this.#random).slice(Math.floor(members.length / 2));
    const downMs = this.#drawDurationMs();
    await Promise.all(majority.map((sim) => this.#restart(sim, downMs)));
  }

  /** Partitions a member from its peers. Its clients can still reach it. */
  async partitionMember(): Promise<void> {
    const { network, members } = this.#cluster;
    const { id } = this.#pickMember();
    const setLinks = (action: 'cut' | 'heal'): void => {
      for (const peer of members.filter((sim) => sim.id !== id)) {
        network[action](id, peer.id);
        network[action](peer.id, id);
      }
    };
    setLinks('cut');
    await this.sleep(this.#drawDurationMs());
    setLinks('heal');
  }

  /** Opens and closes connections as fast as one member, or each of them, can accept them. */
  async flood(forMs = this.#drawDurationMs()): Promise<void> {
    const { world } = this.#cluster;
    const net = clientNetOf(this.#cluster);
    const caller = createCaller(this.#cluster, 'flood', '10.9.0.1');
    const endpoints = this.#random.pick([net.endpoints, [this.#random.pick(net.endpoints)]]);
    const depth = this.#random.pick(FLOOD_DEPTHS);
    const endMs = world.nowMs() + forMs;
    const dial = (endpoint: string): void => {
      if (world.nowMs() >= endMs) return;
      const link = net.dial(caller, endpoint, {
        connected() {
          link.closeByClient();
          dial(endpoint);
        },
        lost: () => world.schedule(FLOOD_RETRY_MS, () => dial(endpoint)),
        cut() {},
      });
    };
    for (let i = 0; i < depth; i++) endpoints.forEach(dial);
    await this.sleep(forMs);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.world.schedule(ms, resolve));
  }

  async #restart(sim: SimMember, downMs: number): Promise<void> {
    sim.stop('kill');
    await this.sleep(downMs + this.#random.below(RESTART_MS_MAX));
    sim.start();
  }

  #pickMember(): SimMember {
    return this.#random.pick(this.#cluster.members);
  }

  #drawDurationMs(): number {
    return this.#random.below(FAULT_MS_MAX);
  }
}
