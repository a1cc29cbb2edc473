/**
 * Simulates the join procedure that a new member runs on every boot. Unless it is already a voter,
 * it sends join requests until it has joined, and opens no client listeners before then. Each
 * request goes to a random member, as with a list of join addresses.
 */
import { RollcallError } from '../../src/model/errors.js';
import type { MembershipResponse } from '../../src/model/membership.js';
import type { SimCluster } from './parts.js';
import type { Life, SimMember } from './sim-member.js';
import type { SeededRandom } from './world.js';

const ASK_EVERY_MS = 100;
const GIVEN_UP_MS = 3_000;

/** Makes the member run the join procedure on every boot. Call it before the first start. */
export function joinOnStart(cluster: SimCluster, sim: SimMember): void {
  const random = cluster.world.stream(`newcomer ${sim.id}`);
  sim.onLife((life) => new Joining({ cluster, sim, life, random }));
}

interface Joiner {
  readonly cluster: SimCluster;
  readonly sim: SimMember;
  readonly life: Life;
  readonly random: SeededRandom;
}

class Joining {
  readonly #joiner: Joiner;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  readonly #stop: () => void;

  constructor(joiner: Joiner) {
    const { life, sim } = joiner;
    this.#joiner = joiner;
    this.#stop = life.process.every(ASK_EVERY_MS, () => this.#ask());
    const { voters } = life.member.core.raft.configuration;
    if (voters.some(({ id }) => id === sim.id)) this.#settled();
  }

  #settled(): void {
    this.#stop();
    this.#joiner.sim.told = undefined;
    this.#joiner.sim.serve(this.#joiner.life);
  }

  #ask(): void {
    const { cluster, sim, random } = this.#joiner;
    const { world, network } = cluster;
    const nowMs = world.nowMs();
    const others = cluster.members.filter((one) => one !== sim && one.isUp);
    if (others.length === 0 || nowMs - this.#askedAtMs < GIVEN_UP_MS) return;
    this.#askedAtMs = nowMs;
    const asked = random.pick(others);
    const member = { id: sim.id, name: sim.name, peerAddress: sim.peerAddress };
    const answered = (answer: MembershipResponse) =>
      network.simulateHop(asked.id, sim.id).then(
        () => this.#joiner.life.process.run(() => this.#hear(answer)),
        () => {},
      );
    network.simulateHop(sim.id, asked.id).then(
      () =>
        asked.changeMembers(
          { action: 'join', member, by: { actor: 'member:r4', reason: '' } },
          answered,
        ),
      () => {
        this.#askedAtMs = Number.NEGATIVE_INFINITY;
      },
    );
  }

  #hear(answer: MembershipResponse): void {
    const { sim } = this.#joiner;
    const { isSettled, code, text } = answer;
    this.#askedAtMs = Number.NEGATIVE_INFINITY;
    if (isSettled) return this.#settled();
    // Ignore UNAVAILABLE and NO_QUORUM, which may come from another member that has not joined yet.
    if (code !== 'UNAVAILABLE' && code !== 'NO_QUORUM') sim.told = answer;
    if (code === 'REMOVED') sim.fail(new RollcallError('REMOVED', text));
  }
}
