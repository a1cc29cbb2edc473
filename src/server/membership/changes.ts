/**
 * The leader's side of membership changes. It executes requests from operators and joining members
 * one at a time, and promotes learners that have caught up. A request gets its response when the
 * change is committed or can no longer be.
 */

import { isReadable } from '../../codec/membership.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import type { Clock } from '../../lib/environment.js';
import { memberNamed, signature } from '../../model/access.js';
import { FIRST_VERSION, newsBetween } from '../../model/cluster-version.js';
import type { LeaderCommand } from '../../model/command.js';
import type { ErrorCode } from '../../model/errors.js';
import type { Index, MemberId, Revision, Term } from '../../model/ids.js';
import { MEMBERSHIP_QUESTIONS_MAX, WAITING_NEWCOMERS_MAX } from '../../model/limits.js';
import {
  done,
  type MembershipAnswer,
  type MembershipRequest,
  type Operator,
  quorumSize,
  refusal,
  type UpgradeRequest,
} from '../../model/membership.js';
import {
  type MemberStatus,
  type MembershipQuestion,
  type MembershipReply,
  numbersFrom,
} from '../../model/peer-messages.js';
import type { Configuration, ConfiguredMember } from '../../model/raft-log.js';
import type { ConfigurationAnswer, Raft } from '../../raft/raft.js';
import type { State } from '../../state/state-machine.js';
import type { Outgoing, Peers } from '../peers.js';
import type { Tuning } from '../tuning.js';
import { type Cluster, type Plan, planAct, planJoin, planOwn, planVoters } from './plan.js';

export interface ChangesPorts {
  readonly raft: Raft;
  readonly peers: Peers;
  readonly state: State;
  readonly clock: Clock;
  readonly outgoing: Pick<Outgoing, 'send'>;
  /** Returns the status of this member. */
  status(): MemberStatus;
  upgrade(request: UpgradeRequest, answer: (answer: MembershipAnswer) => void): void;
}

/**
 * A joining member that sends no request for this long is considered gone. Joiners try one member
 * after another and wait 3 s for each dead one.
 */
const WAITING_MS = 15_000;
const OWN_STEPS_MS = 100;
/**
 * A gap this long between ticks means that this process was paused, and links may have closed
 * meanwhile.
 */
const PAUSE_MS = 1_000;

/** A membership change in progress whose requester is waiting for the response. */
interface Open {
  readonly from: MemberId;
  readonly number: number;
  readonly text: string;
  /** For a configuration change: its position in the log. */
  readonly at?: { readonly index: Index; readonly term: Term };
  /** For a leadership transfer: the member that should become leader. */
  readonly heir?: MemberId;
}

interface Waiting {
  readonly member: ConfiguredMember;
  readonly atMs: number;
}

export class MemberChanges {
  readonly #self: MemberId;
  readonly #ports: ChangesPorts;
  /**
   * Start of uninterrupted observation as leader. A member's silence before this time does not
   * count.
   */
  #sinceMs: number;
  #tickedAtMs: number;
  readonly #silentMs: number;
  #open: Open[] = [];
  /** Members waiting to join under a barred name, by name. */
  readonly #waiting = new Recent<string, Waiting>(WAITING_NEWCOMERS_MAX);
  #steppedAtMs = 0;

  constructor(self: MemberId, ports: ChangesPorts, { silentMs }: Pick<Tuning, 'silentMs'>) {
    this.#self = self;
    this.#silentMs = silentMs;
    this.#ports = ports;
    this.#sinceMs = ports.clock.nowMs();
    this.#tickedAtMs = this.#sinceMs;
  }

  take(from: MemberId, { number, request }: MembershipQuestion): void {
    const reply = (answer: MembershipAnswer): void => this.#reply({ from, number }, answer);
    if (!this.#ports.raft.isReady || this.#open.length >= MEMBERSHIP_QUESTIONS_MAX)
      return reply(refusal('BEHIND', 'the leader is not ready for membership changes: try again'));
    if (request.action === 'upgrade') return this.#ports.upgrade(request, reply);
    const cluster = this.#cluster();
    if (request.action === 'join') {
      const plan = planJoin(cluster, request.member);
      if (plan.type === 'refused' && plan.code === 'DENIED') this.#noteWaiting(request.member);
      return this.#carryOut({ from, number }, signed(plan, request.by));
    }
    const plan =
      request.action === 'voters'
        ? planVoters(cluster, request.count)
        : planAct(cluster, request.action, request.name);
    if (request.isDryRun && plan.type !== 'refused') return reply(done(plan.text));
    this.#carryOut({ from, number }, signed(plan, request.by));
  }

  /**
   * Responds to the changes that have been decided. Called at the end of each event-loop iteration,
   * so that a response is sent with the messages that decided it.
   */
  settle(): void {
    if (this.#open.length === 0) return;
    const open = this.#open;
    this.#open = [];
    for (const one of open) {
      const answer = this.#outcome(one);
      if (answer === undefined) this.#open.push(one);
      else this.#reply(one, answer);
    }
  }

  tick(nowMs: number): void {
    const { raft } = this.#ports;
    if (!raft.isReady || nowMs - this.#tickedAtMs >= PAUSE_MS) this.#sinceMs = nowMs;
    this.#tickedAtMs = nowMs;
    if (nowMs - this.#steppedAtMs < OWN_STEPS_MS) return;
    this.#steppedAtMs = nowMs;
    if (!raft.isReady) return;
    const own = planOwn(this.#cluster());
    const plan = own && signed(own, { actor: this.#signature, reason: '' });
    if (plan?.type === 'change') this.#propose(plan.next);
  }

  #carryOut(asker: Pick<Open, 'from' | 'number'>, plan: Plan): void {
    const { raft } = this.#ports;
    switch (plan.type) {
      case 'refused':
        return this.#reply(asker, refusal(plan.code, plan.text));
      case 'nothing':
        return this.#reply(asker, { ...done(plan.text), isSettled: plan.isSettled });
      case 'lead':
        if (!raft.transferLeadership(plan.to)) return this.#reply(asker, BUSY);
        this.#open.push({ ...asker, text: plan.text, heir: plan.to });
        return;
      case 'change':
        return this.#change(asker, plan.next, plan.text);
    }
  }

  #change(asker: Pick<Open, 'from' | 'number'>, next: Configuration, text: string): void {
    const { raft } = this.#ports;
    const proposed = this.#propose(next);
    if (proposed === 'invalid') return this.#reply(asker, UNREADABLE);
    if (proposed !== 'accepted') return this.#reply(asker, BUSY);
    const at = { index: raft.configurationIndex, term: raft.term };
    this.#open.push({ ...asker, text, at });
  }

  #propose(next: Configuration): ConfigurationAnswer {
    const { raft, clock } = this.#ports;
    return raft.proposeConfiguration(next, clock.wallMs());
  }

  /** Returns the response for a pending change, or undefined while it is undecided. */
  #outcome({ at, heir, text }: Open): MembershipAnswer | undefined {
    const { raft } = this.#ports;
    if (at !== undefined) {
      const term = raft.termAt(at.index);
      if (term !== undefined && term !== at.term)
        return refusal('BEHIND', 'the leader changed and the membership change was dropped: try again');
      if (raft.commitIndex < at.index) return undefined;
      return done(text, at.index);
    }
    if (raft.leader === heir) return done(text);
    if (raft.role !== 'leader' || raft.isTransferring) return undefined;
    return refusal('BEHIND', 'the leadership transfer timed out and the leader is unchanged: try again');
  }

  #reply({ from, number }: Pick<Open, 'from' | 'number'>, answer: MembershipAnswer): void {
    this.#ports.outgoing.send(from, { type: 'membershipAnswer', number, answer });
  }

  #cluster(): Cluster {
    const { raft, peers, clock, status } = this.#ports;
    const nowMs = clock.nowMs();
    return {
      self: this.#self,
      configuration: raft.configuration,
      isCommitted: raft.configurationIndex <= raft.commitIndex,
      isAwake: (id) => id === this.#self || peers.isReachable(id, nowMs),
      isSilent: (id) =>
        id !== this.#self &&
        nowMs - Math.max(this.#sinceMs, peers.heardAtMs(id) ?? 0) >= this.#silentMs,
      addressOf: (id) => (id === this.#self ? status().peerAddress : peers.addressOf(id, nowMs)),
      hasCaughtUp: (id) => raft.hasCaughtUp(id),
      lagOf: (id) => {
        const held = raft.followers.find((one) => one.id === id)?.matchIndex ?? 0;
        return held < raft.trimmedIndex ? undefined : raft.lastIndex - held;
      },
      newcomer: (name) => {
        const waiting = this.#waiting.peek(name);
        return waiting && nowMs - waiting.atMs <= WAITING_MS ? waiting.member : undefined;
      },
    };
  }

  get #signature(): string {
    return signature('', [memberNamed(this.#ports.status().name)]);
  }

  #noteWaiting(member: ConfiguredMember): void {
    this.#waiting.set(member.name, { member, atMs: this.#ports.clock.nowMs() });
  }
}

/** Adds the actor and reason to a plan's audit entry. */
function signed(plan: Plan, by: Operator): Plan {
  if (plan.type !== 'change' || plan.next.act === undefined) return plan;
  return { ...plan, next: { ...plan.next, act: { ...plan.next.act, ...by } } };
}

const BUSY = refusal('BEHIND', 'another membership change is in progress: try again');

const UNREADABLE = refusal(
  'INVALID_ARGUMENT',
  'this change would result in an invalid cluster configuration',
);

export interface QuestionsPorts {
  readonly raft: Pick<Raft, 'leader' | 'configuration'>;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly outgoing: Pick<Outgoing, 'send'>;
}

/** Default timeout of a membership request. It is longer than an election takes. */
const ANSWER_MS_DEFAULT = 5_000;

interface Asked {
  readonly answer: (answer: MembershipAnswer) => void;
  readonly untilMs: number;
}

/**
 * Forwards membership requests from this member to the leader and returns the responses. Without a
 * leader, it rejects them locally and names the unreachable voters. A request without a response
 * times out.
 */
export class MemberQuestions {
  readonly #self: MemberId;
  readonly #ports: QuestionsPorts;
  readonly #asked = new Map<number, Asked>();
  #lastNumber: number;

  /** `boot` increases with each start of this member. */
  constructor({ self, boot }: { self: MemberId; boot: number }, ports: QuestionsPorts) {
    this.#self = self;
    this.#lastNumber = numbersFrom(boot);
    this.#ports = ports;
  }

  /**
   * Sends a request to the leader and calls `respond` exactly once. A `timeoutMs` of 0 selects the
   * default.
   */
  ask(
    request: MembershipRequest,
    timeoutMs: number,
    answer: (answer: MembershipAnswer) => void,
  ): void {
    const { raft, peers, clock, outgoing } = this.#ports;
    const { leader } = raft;
    if (!isReadable(request))
      return answer(refusal('INVALID_ARGUMENT', 'the member name, ID or address is too long'));
    if (leader === undefined) return answer(this.#refuseLeaderless());
    if (leader !== this.#self && !peers.statuses.has(leader))
      return answer(
        refusal('BEHIND', 'this member has only just connected to the leader: try again shortly'),
      );
    if (this.#asked.size >= MEMBERSHIP_QUESTIONS_MAX)
      return answer(refusal('OVERLOADED', 'too many concurrent membership requests'));
    const number = ++this.#lastNumber;
    const untilMs = clock.nowMs() + (timeoutMs || ANSWER_MS_DEFAULT);
    this.#asked.set(number, { answer, untilMs });
    outgoing.send(leader, { type: 'membership', number, request });
  }

  answered({ number, answer }: MembershipReply): void {
    const asked = this.#asked.get(number);
    this.#asked.delete(number);
    asked?.answer(answer);
  }

  tick(nowMs: number): void {
    for (const [number, { answer, untilMs }] of this.#asked) {
      if (nowMs < untilMs) continue;
      this.#asked.delete(number);
      answer(refusal('TIMEOUT', 'timed out waiting for the leader, so the outcome is unknown: check `rollcall members`'));
    }
  }

  #refuseLeaderless(): MembershipAnswer {
    const { voters, learners } = this.#ports.raft.configuration;
    // A member that is still joining receives no status messages, so it cannot tell which voters
    // are missing.
    if ([...voters, ...learners].every(({ id }) => id !== this.#self))
      return refusal('UNAVAILABLE', 'this member is itself still waiting to join');
    return refusal('NO_QUORUM', this.#describeMissing());
  }

  #describeMissing(): string {
    const { raft, peers, clock } = this.#ports;
    const { voters } = raft.configuration;
    const nowMs = clock.nowMs();
    const silent = voters.filter(({ id }) => id !== this.#self && !peers.isReachable(id, nowMs));
    const needed = quorumSize(voters.length);
    const answering = voters.length - silent.length;
    if (answering >= needed) return 'no leader has been elected yet: try again shortly';
    const names = silent.map(({ name }) => name).join(', ');
    const answer = answering === 1 ? 'is reachable' : 'are reachable';
    return (
      `${answering} of ${voters.length} voters ${answer}, but any change needs a quorum of ${needed}: ` + `start ${names} with their existing data directories; if those are permanently lost, see ` + '`rollcall recover --help`'
    );
  }
}

export interface UpgradesPorts {
  readonly state: State;
  readonly clock: Clock;
  readonly raft: Pick<Raft, 'term' | 'configuration'>;
  readonly peers: Peers;
  readonly leading: { readonly isOpen: boolean; propose(body: LeaderCommand): void };
}

/** An upgrade request that has been proposed and is waiting to be applied. */
interface Waiter {
  readonly term: Term;
  readonly text: string;
  answer(answer: MembershipAnswer): void;
}

/**
 * The leader's side of upgrades. It raises the cluster version when an operator requests it and
 * every member supports the new version; until then, members can be rolled back to their previous
 * build. If automatic upgrades are enabled, it raises the version without a request.
 */
export class Upgrades {
  readonly #self: MemberId;
  readonly #ports: UpgradesPorts;
  readonly #tuning: Pick<Tuning, 'maxSupportedVersion' | 'statusMs'>;
  #lookedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The last automatic proposal. It need not be repeated, because a leader's proposals are not lost
   * within its term.
   */
  #proposed: { readonly term: Term; readonly version: number } | undefined;
  #open: Waiter[] = [];

  constructor(
    self: MemberId,
    ports: UpgradesPorts,
    tuning: Pick<Tuning, 'maxSupportedVersion' | 'statusMs'>,
  ) {
    this.#self = self;
    this.#ports = ports;
    this.#tuning = tuning;
  }

  tick(nowMs: number): void {
    const { leading, raft, state } = this.#ports;
    if (!leading.isOpen || nowMs - this.#lookedAtMs < this.#tuning.statusMs) return;
    this.#lookedAtMs = nowMs;
    const { tree } = state;
    if (!tree.isVersionAuto) return;
    // Count an unreachable member as the oldest version, because it may return with an older build.
    const version = Math.min(...this.#runners().map(({ known }) => known ?? FIRST_VERSION));
    const { term } = raft;
    if (version <= tree.version) return;
    if (this.#proposed?.term === term && this.#proposed.version === version) return;
    this.#proposed = { term, version };
    leading.propose({ kind: 'raiseVersion', version });
  }

  take({ isAuto, isDryRun, by }: UpgradeRequest, answer: Waiter['answer']): void {
    const { leading, raft, state } = this.#ports;
    const { term } = raft;
    // Discard requests from earlier terms: they were dropped, or their outcome cannot be
    // determined.
    this.#open = this.#open.filter((one) => one.term === term);
    if (!leading.isOpen || this.#open.length >= MEMBERSHIP_QUESTIONS_MAX)
      return answer(refusal('BEHIND', 'the leader is not ready for an upgrade: try again'));
    const { version, isVersionAuto } = state.tree;
    const plan = planUpgrade({ version, isAuto: isVersionAuto, runners: this.#runners() }, isAuto);
    if (plan.type === 'refused') return answer(refusal(plan.code, plan.text));
    if (plan.type === 'nothing' || isDryRun) return answer(done(plan.text));
    this.#open.push({ term, text: plan.text, answer });
    leading.propose({ kind: 'upgrade', version: plan.version, isAuto, ...by });
  }

  /**
   * Responds to the oldest pending upgrade, because entries are applied in the order in which they
   * were proposed.
   */
  applied(revision: Revision): void {
    const first = this.#open.shift();
    first?.answer(done(first.text, revision));
  }

  #runners(): readonly Runner[] {
    const { peers, raft, clock } = this.#ports;
    const nowMs = clock.nowMs();
    const knownBy = (id: MemberId): number | undefined => {
      if (id === this.#self) return this.#tuning.maxSupportedVersion;
      return peers.isReachable(id, nowMs) ? peers.maxSupportedVersion(id) : undefined;
    };
    const { voters, learners } = raft.configuration;
    return [...voters, ...learners].map(({ id, name }) => ({ name, known: knownBy(id) }));
  }
}

interface Runner {
  readonly name: string;
  /**
   * The newest cluster version that the member's build supports. Undefined if the member is
   * unreachable.
   */
  readonly known: number | undefined;
}

interface Versions {
  readonly version: number;
  /** True if future cluster versions are enabled automatically. */
  readonly isAuto: boolean;
  readonly runners: readonly Runner[];
}

type UpgradePlan =
  | { readonly type: 'refused'; readonly code: ErrorCode; readonly text: string }
  | { readonly type: 'nothing'; readonly text: string }
  /** `version` is the cluster version after the change, which may equal the current one. */
  | { readonly type: 'change'; readonly version: number; readonly text: string };

/**
 * Decides the result of an operator's upgrade request, or why it must wait. Has no side effects.
 */
function planUpgrade(versions: Versions, isAuto: boolean): UpgradePlan {
  const { version, runners } = versions;
  const newest = Math.max(version, ...runners.map(({ known = 0 }) => known));
  const later = isAuto
    ? 'future versions are enabled automatically once every member supports them'
    : 'future versions require `rollcall upgrade`';
  if (newest === version) {
    const text = `the cluster version is ${version}, the newest that its members support; ${later}`;
    if (isAuto === versions.isAuto) return { type: 'nothing', text };
    return { type: 'change', version, text };
  }
  const behind = runners.filter(({ known = 0 }) => known < newest);
  if (behind.length === 0) {
    const news = newsBetween(version, newest).join('; ');
    const text =
      `the cluster version is raised from ${version} to ${newest}, and members can no longer be rolled back to an ` + `older build; new: ${news}; ${later}`;
    return { type: 'change', version: newest, text };
  }
  const names = behind.map(describeBehind).join(', ');
  if (isAuto)
    return {
      type: 'change',
      version,
      text: `the cluster version will be raised to ${newest} automatically once all members support it: ${names}`,
    };
  return {
    type: 'refused',
    // BEHIND is retryable, because an unreachable member may just have been restarted.
    code: behind.some(({ known }) => known !== undefined) ? 'NEWER_VERSION' : 'BEHIND',
    text: `not all members support cluster version ${newest}: ${names}; upgrade, start or remove them first`,
  };
}

function describeBehind({ name, known }: Runner): string {
  return known === undefined ? `${name} is unreachable` : `${name} runs an older build`;
}
