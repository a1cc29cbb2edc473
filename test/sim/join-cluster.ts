/**
 * Simulates the join procedure that a new member runs on every boot. Unless it is already a voter,
 * it sends join requests until it has joined, and opens no client listeners before then. Each
 * request goes to a random member, as with a list of join addresses.
 */
import { RollcallError } from '../../src/common/model/errors.js';
import type { MembershipResponse } from '../../src/common/model/membership.js';
import type { SimCluster } from './interfaces.js';
import type { Boot, SimMember } from './sim-member.js';
import type { SeededRandom } from './world.js';

const JOIN_INTERVAL_MS = 100;
const JOIN_TIMEOUT_MS = 3_000;

/** Makes the member run the join procedure on every boot. Call it before the first start. */
export function joinOnStart(cluster: SimCluster, sim: SimMember): void {
  const random = cluster.world.stream(`newcomer ${sim.id}`);
  sim.onBoot((boot) => new JoinLoop({ cluster, sim, boot, random }));
}

interface JoinContext {
  readonly cluster: SimCluster;
  readonly sim: SimMember;
  readonly boot: Boot;
  readonly random: SeededRandom;
}

class JoinLoop {
  readonly #context: JoinContext;
  #requestedAtMs = Number.NEGATIVE_INFINITY;
  readonly #stop: () => void;

  constructor(context: JoinContext) {
    const { boot, sim } = context;
    this.#context = context;
    this.#stop = boot.process.every(JOIN_INTERVAL_MS, () => this.#sendJoinRequest());
    const { voters } = boot.member.core.raft.configuration;
    if (voters.some(({ id }) => id === sim.id)) this.#onJoined();
  }

  #onJoined(): void {
    this.#stop();
    this.#context.sim.lastJoinResponse = undefined;
    this.#context.sim.serve(this.#context.boot);
  }

  #sendJoinRequest(): void {
    const { cluster, sim, random } = this.#context;
    const { world, network } = cluster;
    const nowMs = world.nowMs();
    const others = cluster.members.filter((candidate) => candidate !== sim && candidate.isUp);
    if (others.length === 0 || nowMs - this.#requestedAtMs < JOIN_TIMEOUT_MS) return;
    this.#requestedAtMs = nowMs;
    const target = random.pick(others);
    const member = { id: sim.id, name: sim.name, peerAddress: sim.peerAddress };
    const onResponse = (response: MembershipResponse) =>
      network.simulateHop(target.id, sim.id).then(
        () => this.#context.boot.process.run(() => this.#handleResponse(response)),
        () => {},
      );
    network.simulateHop(sim.id, target.id).then(
      () =>
        target.changeMembers(
          { action: 'join', member, by: { actor: 'member:r4', reason: '' } },
          onResponse,
        ),
      () => {
        this.#requestedAtMs = Number.NEGATIVE_INFINITY;
      },
    );
  }

  #handleResponse(response: MembershipResponse): void {
    const { sim } = this.#context;
    const { isSettled, code, text } = response;
    this.#requestedAtMs = Number.NEGATIVE_INFINITY;
    if (isSettled) return this.#onJoined();
    // Ignore UNAVAILABLE and NO_QUORUM, which may come from another member that has not joined yet.
    if (code !== 'UNAVAILABLE' && code !== 'NO_QUORUM') sim.lastJoinResponse = response;
    if (code === 'REMOVED') sim.fail(new RollcallError('REMOVED', text));
  }
}
