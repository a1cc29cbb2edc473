/**
 * A three-member cluster for tests, in one process and in virtual time: the real cores, connected
 * by links that can be partitioned.
 */

import {
  asMemberId,
  type MemberId,
  NO_INDEX,
  NO_TERM,
} from '../../../../src/common/model/id-types.js';
import type { PeerMessage } from '../../../../src/common/model/peer-messages.js';
import { Core, type Effects } from '../../../../src/server/member/member-core.js';
import { DEFAULT_TUNING, type Tuning } from '../../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../../src/server/raft/raft.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import { settleAndApply } from './settle-and-apply.js';
import { SATURATED_LAG_MS, TestClient } from './support.js';

const VOTERS = [1, 2, 3].map((n) => ({
  id: asMemberId(`${n}`.repeat(16)),
  name: `r${n}`,
  peerAddress: `r${n}:1`,
}));
const STEP_MS = 15;

export class ThreeMemberCluster {
  nowMs = 1_000;
  readonly sessionEndCauses: string[] = [];
  readonly cores: readonly Core[];
  /**
   * Members that can neither send to nor receive from their peers. Their clients can still reach
   * them.
   */
  readonly partitioned = new Set<MemberId>();
  /** Members that can send to their peers but receive nothing (an asymmetric partition). */
  readonly inboundBlocked = new Set<MemberId>();
  /** Members whose outgoing messages stay in their sockets until they leave this set. */
  readonly delayed = new Set<MemberId>();
  /** Members whose event loop has no idle time, and runs late. */
  readonly saturated = new Set<Core>();
  /** Members whose event loop has no idle time, but runs on time. */
  readonly busy = new Set<Core>();
  readonly #idleMs = VOTERS.map(() => 0);
  #inFlight: {
    readonly from: MemberId;
    readonly to: MemberId;
    readonly messages: PeerMessage[];
  }[] = [];

  constructor(tuning: Partial<Tuning> = {}) {
    this.cores = VOTERS.map((_, i) => this.#createCore(i, { ...DEFAULT_TUNING, ...tuning }));
    this.advance(2_000);
  }

  get leader(): Core {
    return this.cores.findLast(({ raft }) => raft.role === 'leader' && raft.isReady)!;
  }

  get followers(): readonly Core[] {
    return this.cores.filter((core) => core !== this.leader);
  }

  idOf(core: Core): MemberId {
    return VOTERS[this.cores.indexOf(core)]!.id;
  }

  connect(core: Core, identities: readonly string[] = []): TestClient {
    const client = new TestClient();
    client.attachment = core.attach({ identities, ordered: true }, client.sink);
    return client;
  }

  advance(ms: number): void {
    for (let remainingMs = ms; remainingMs > 0; remainingMs -= STEP_MS) {
      this.nowMs += STEP_MS;
      for (const [i, core] of this.cores.entries()) {
        if (!this.saturated.has(core) && !this.busy.has(core)) this.#idleMs[i]! += STEP_MS;
        this.tick(core);
      }
      this.turn();
    }
  }

  /** Runs one Raft tick of a member. A test may replace it. */
  tick = (core: Core): void => core.tick(1, this.saturated.has(core) ? SATURATED_LAG_MS : 0);

  /** Runs all members and delivers their messages until nothing is in flight. */
  turn(): void {
    for (let i = 0; i < 30; i++) {
      for (const core of this.cores) {
        const { fence } = this.settle(core);
        if (fence === undefined) core.respondToClients();
      }
      this.deliver();
    }
  }

  /** Delivers all in-flight peer messages that are not blocked by a partition. */
  deliver(): void {
    const inFlight = this.#inFlight;
    this.#inFlight = inFlight.filter(({ from }) => this.delayed.has(from));
    for (const { from, to, messages } of inFlight)
      if (!this.delayed.has(from) && this.#canReach(from, to))
        this.#coreOf(to).receive(from, messages);
  }

  #canReach(from: MemberId, to: MemberId): boolean {
    return !this.partitioned.has(from) && !this.partitioned.has(to) && !this.inboundBlocked.has(to);
  }

  /** Runs one event-loop iteration of one member, without responding to its clients. */
  settle(core: Core): Effects {
    const from = this.idOf(core);
    const effects = settleAndApply(core);
    const { sends, persists } = effects;
    for (const [to, messages] of sends) this.#inFlight.push({ from, to, messages: [...messages] });
    for (const { token, sendAfter } of persists) {
      for (const message of sendAfter)
        this.#inFlight.push({ from, to: message.to, messages: [{ type: 'raft', message }] });
      core.raft.persisted(token);
    }
    return effects;
  }

  #coreOf(id: MemberId): Core {
    return this.cores[VOTERS.findIndex((voter) => voter.id === id)]!;
  }

  #createCore(i: number, tuning: Tuning): Core {
    const self = VOTERS[i]!;
    const { historyEventsMax, historyBytesMax, heartbeatTicks } = tuning;
    const { electionTicksMin, electionTicksMax } = tuning;
    const configuration = { voters: VOTERS, learners: [] };
    const appliedAt = { term: NO_TERM, configuration, time: 0 };
    const hardState = { term: NO_TERM, votedFor: undefined, commitIndex: NO_INDEX };
    const snapshot = { index: NO_INDEX, ...appliedAt };
    const addresses = { peerAddress: self.peerAddress, clientAddress: '', httpAddress: '' };
    const peerAuth = 'required' as const;
    const memberInfo = {
      id: self.id,
      name: self.name,
      pid: 1,
      version: 'test',
      ...addresses,
      peerAuth,
    };
    return new Core({
      self: self.id,
      boot: 1,
      raft: {
        self: self.id,
        random: { below: (bound) => (i * 5) % bound },
        heartbeatTicks,
        electionTicksMin,
        electionTicksMax,
        limits: RAFT_LIMITS_DEFAULT,
        initial: { hardState, snapshot, runs: [], appliedIndex: NO_INDEX },
      },
      state: { tree: new Tree({ historyEventsMax, historyBytesMax }) },
      appliedAt,
      clock: { nowMs: () => this.nowMs, wallMs: () => 1_790_000_000_000 + this.nowMs },
      idleMs: () => this.#idleMs[i]!,
      tuning,
      describeSelf: () => memberInfo,
      sessionEnded: (cause) => void this.sessionEndCauses.push(cause),
      accessDenied: () => {},
      pushed: () => {},
      wake: () => {},
    });
  }
}
