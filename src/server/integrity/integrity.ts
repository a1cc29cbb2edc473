/**
 * Detects state divergence between members. At every digest marker, the member broadcasts its state
 * digest and compares it with the others. While the members disagree without a majority, it serves
 * no requests. Whether it must fence itself is checked at the end of each event-loop iteration,
 * before any response is sent.
 */

import { assert } from '../../lib/assert.js';
import type { Clock } from '../../lib/environment.js';
import type { MemberId, Revision } from '../../model/ids.js';
import {
  DIGEST_MARK_MS,
  DIGEST_MARK_REVISIONS,
  DIGEST_MARK_SOON_MS,
  DIGEST_MARKS_KEPT,
  DIGEST_SPLIT_MS,
  FENCINGS_MAX,
  FENCINGS_WINDOW_MS,
} from '../../model/limits.js';
import { quorumSize } from '../../model/membership.js';
import type { DigestReport, Remembered } from '../../model/peer-messages.js';
import type { EntryBatch } from '../../model/raft-log.js';
import type { Raft } from '../../raft/raft.js';
import { DIGEST_FORMAT } from '../../state/dirty-tracking.js';
import type { State, Tree } from '../../state/state-machine.js';
import type { LogStore } from '../../storage/wal.js';
import { addMark } from '../clients/authz-precheck.js';
import { type ConnectionHost, notApplied } from '../clients/connection.js';
import type { Intake } from '../clients/request-admission.js';
import type { Outgoing, Peers } from '../peers.js';
import {
  addOwnEntry,
  BatchBuilder,
  type OriginQueue,
  type Proposer,
} from '../writes/forwarding.js';

interface IntegrityPorts {
  readonly state: State;
  readonly clock: Clock;
  readonly peers: Peers;
  readonly outgoing: Pick<Outgoing, 'send'>;
  readonly intake: Intake;
  readonly quarantine: Quarantine;
}

const SPLIT = notApplied(
  'CORRUPT',
  'member states have diverged and no majority agrees: requests are rejected until one does',
);

/**
 * How long to wait for the first digest comparison, which normally takes a fraction of this time.
 */
const UNCOMPARED_MS = 2_000;

export class Integrity {
  readonly #ports: IntegrityPorts;
  readonly #self: MemberId;
  readonly #sayMs: number;
  readonly #comparison: Comparison;
  #split: Split | undefined;
  #saidAtMs = 0;
  #movedAtMs = 0;

  /** `broadcastIntervalMs` is the interval at which the latest digest is resent. */
  constructor(ports: IntegrityPorts, self: MemberId, sayMs: number) {
    const { peers, clock } = ports;
    this.#ports = ports;
    this.#self = self;
    this.#sayMs = sayMs;
    this.#comparison = new Comparison({
      self,
      voters: () => peers.voters,
      mayYetSay: (id) => peers.isReachable(id, clock.nowMs()) && !peers.isQuarantined(id),
    });
  }

  /** Set while the members disagree without a majority. No requests are served then. */
  get split(): Split | undefined {
    return this.#split;
  }

  get figures(): { readonly agreements: number; readonly mismatches: number } {
    return this.#comparison;
  }

  /**
   * Whether this member may send its checkpoint to another. During a divergence, a copy could
   * outvote the correct state. A freshly loaded state must be compared first, unless no peer has
   * responded in time.
   */
  get mayHandOn(): boolean {
    if (this.#split !== undefined) return false;
    return (
      this.#comparison.hasAgreed || this.#ports.clock.nowMs() - this.#movedAtMs >= UNCOMPARED_MS
    );
  }

  marked(revision: Revision): void {
    this.#comparison.note(this.#self, revision, this.#ports.state.tree.digest());
    this.#say();
  }

  heard(from: MemberId, { format, revision, digest }: DigestReport): void {
    if (format !== DIGEST_FORMAT || !this.#ports.peers.voters.includes(from)) return;
    this.#comparison.note(from, revision, digest);
  }

  leadershipMoved(): void {
    this.#movedAtMs = this.#ports.clock.nowMs();
  }

  installed(): void {
    this.#comparison.restart();
  }

  tick(nowMs: number): void {
    this.#follow(nowMs);
    if (nowMs - this.#saidAtMs >= this.#sayMs) this.#say();
  }

  /**
   * Returns the mismatch if this member's digest differs from the majority's, in which case it must
   * fence itself.
   */
  judge(): Oddity | undefined {
    if (this.#ports.quarantine.isOn) return undefined;
    const nowMs = this.#ports.clock.nowMs();
    const oddity = this.#comparison.judge(nowMs);
    this.#follow(nowMs);
    return oddity;
  }

  #follow(nowMs: number): void {
    const split = this.#comparison.split(nowMs);
    if (split !== undefined && this.#split === undefined) this.#ports.intake.close(SPLIT);
    else if (split === undefined && this.#split !== undefined) this.#ports.intake.reopen();
    this.#split = split;
  }

  /**
   * Sends the latest digest to all peers. It is repeated because messages can be lost. A
   * quarantined member's digest is meaningless and not sent.
   */
  #say(): void {
    this.#saidAtMs = this.#ports.clock.nowMs();
    const { latest } = this.#comparison;
    if (latest === undefined || this.#ports.quarantine.isOn) return;
    const report = { type: 'digest', format: DIGEST_FORMAT, ...latest } as const;
    for (const id of this.#ports.peers.others) this.#ports.outgoing.send(id, report);
  }
}

export interface Oddity {
  readonly revision: Revision;
  readonly own: string;
  readonly majority: string;
}

export function describeOddity({ revision }: Oddity): string {
  return `the state differs from the majority's at revision ${revision}`;
}

export interface Split {
  readonly revision: Revision;
  /** The digest of each member that has reported one. */
  readonly digests: ReadonlyMap<MemberId, string>;
}

interface ComparisonHost {
  readonly self: MemberId;
  voters(): readonly MemberId[];
  /**
   * Returns true if the member is reachable and not quarantined, so that its digest can still
   * arrive.
   */
  mayYetSay(id: MemberId): boolean;
}

interface Dissent extends Split {
  readonly sinceMs: number;
}

/**
 * Compares the members' state digests at digest markers in the log. A majority of the voters
 * determines the correct digest, and a member that differs from it has a mismatch. Without a
 * majority, the members have diverged. This class only evaluates; it takes no action.
 *
 * Invariant: digests are compared only at the same applied revision, and a state installed from a
 * checkpoint starts without local digests.
 */
export class Comparison {
  readonly #host: ComparisonHost;
  /** The most recent digests of each member, including this one, by revision in arrival order. */
  readonly #digests = new Map<MemberId, Map<Revision, string>>();
  /** The latest revision at which a majority had the same digest. */
  #agreedAt = 0;
  #dissent: Dissent | undefined;
  #hasNews = false;
  /** Number of digest markers at which this member agreed with a majority. */
  agreements = 0;
  /** Number of digest markers at which some member differed. */
  mismatches = 0;

  constructor(host: ComparisonHost) {
    this.#host = host;
  }

  /** True once a majority has confirmed this member's digest at least once. */
  get hasAgreed(): boolean {
    return this.#agreedAt > 0;
  }

  /** This member's latest digest, which it broadcasts periodically. */
  get latest(): { readonly revision: Revision; readonly digest: string } | undefined {
    const last = [...(this.#digests.get(this.#host.self) ?? [])].at(-1);
    return last === undefined ? undefined : { revision: last[0], digest: last[1] };
  }

  note(member: MemberId, revision: Revision, digest: string): void {
    const known = this.#digests.get(member) ?? new Map<Revision, string>();
    this.#digests.set(member, known);
    if (known.get(revision) === digest) return;
    known.set(revision, digest);
    if (revision <= this.#agreedAt) this.#noteLate(revision, digest);
    this.#hasNews = true;
    if (known.size > DIGEST_MARKS_KEPT) known.delete(known.keys().next().value!);
  }

  /** Discards the local digests, because the state was replaced by a checkpoint. */
  restart(): void {
    this.#digests.delete(this.#host.self);
  }

  /**
   * Evaluates new digests. Returns the revision and digests if this member differs from the
   * majority.
   */
  judge(nowMs: number): Oddity | undefined {
    if (!this.#hasNews) return undefined;
    this.#hasNews = false;
    for (const [revision, own] of this.#digests.get(this.#host.self) ?? []) {
      if (revision <= this.#agreedAt) continue;
      const digests = this.#at(revision);
      const majority = this.#majority(digests);
      if (majority === undefined) this.#noteDissent({ revision, digests }, nowMs);
      else if (majority !== own) {
        this.mismatches++;
        return { revision, own, majority };
      } else this.#agree(revision, digests);
    }
    return undefined;
  }

  /**
   * Returns the current divergence, if any. Reachable voters that have not reported get up to
   * DIGEST_SPLIT_MS to break the tie.
   */
  split(nowMs: number): Split | undefined {
    const dissent = this.#dissent;
    if (dissent === undefined || nowMs - dissent.sinceMs >= DIGEST_SPLIT_MS) return dissent;
    const { mayYetSay, voters } = this.#host;
    const isOpen = voters().some((id) => !dissent.digests.has(id) && mayYetSay(id));
    return isOpen ? undefined : dissent;
  }

  #at(revision: Revision): Map<MemberId, string> {
    const digests = new Map<MemberId, string>();
    for (const id of this.#host.voters()) {
      const digest = this.#digests.get(id)?.get(revision);
      if (digest !== undefined) digests.set(id, digest);
    }
    return digests;
  }

  #majority(digests: ReadonlyMap<MemberId, string>): string | undefined {
    const counts = new Map<string, number>();
    for (const digest of digests.values()) counts.set(digest, (counts.get(digest) ?? 0) + 1);
    const needed = quorumSize(this.#host.voters().length);
    for (const [digest, count] of counts) if (count >= needed) return digest;
    return undefined;
  }

  #noteDissent({ revision, digests }: Split, nowMs: number): void {
    const isMajorityHeard = digests.size >= quorumSize(this.#host.voters().length);
    if (!isMajorityHeard || new Set(digests.values()).size < 2) return;
    if (this.#dissent?.revision !== revision) this.mismatches++;
    this.#dissent = { revision, digests, sinceMs: this.#dissent?.sinceMs ?? nowMs };
  }

  /**
   * Counts a differing digest that arrives after a majority has agreed. Its sender will see the
   * majority's digests and fence itself.
   */
  #noteLate(revision: Revision, digest: string): void {
    const own = this.#digests.get(this.#host.self)?.get(revision);
    if (own !== undefined && own !== digest) this.mismatches++;
  }

  #agree(revision: Revision, digests: ReadonlyMap<MemberId, string>): void {
    this.agreements++;
    if (new Set(digests.values()).size > 1) this.mismatches++;
    this.#agreedAt = revision;
    if (this.#dissent !== undefined && this.#dissent.revision <= revision)
      this.#dissent = undefined;
  }
}

interface QuarantinePorts {
  readonly state: State;
  readonly changes: OriginQueue;
  readonly intake: Intake;
  readonly host: ConnectionHost;
  changed(isOn: boolean): void;
}

const CLOSED = notApplied(
  'UNAVAILABLE',
  'this member is quarantined until it has fetched the state from the leader',
);

/**
 * Returns a reason if peers remember a term or log entry of this member that its disk lacks, which
 * means that the disk is an old copy.
 */
export function lossOf({ term, index }: Remembered, raft: Raft): string | undefined {
  if (term > raft.term) return `it voted in term ${term}, but the last term on its disk is ${raft.term}`;
  if (index <= raft.lastIndex) return undefined;
  return `it had log entry ${index}, but its log ends at ${raft.lastIndex}`;
}

/**
 * Quarantine of a member whose damaged disk may lack entries that it acknowledged. Until they are
 * refetched, it does not vote, campaign or serve clients. Quarantine ends when a barrier entry that
 * it proposed after this start is applied locally. Everything it ever acknowledged precedes that
 * entry, so all of it is then present, durable and confirmed by a quorum.
 */
export type Quarantine = ReturnType<typeof createQuarantine>;

export function createQuarantine({ state, changes, intake, host, changed }: QuarantinePorts) {
  let phase: 'none' | 'refetching' | 'refetched' = 'none';
  return {
    get isOn(): boolean {
      return phase !== 'none';
    },
    begin(): void {
      assert(phase === 'none' && changes.count === 0, 'quarantine can begin only at startup');
      phase = 'refetching';
      changed(true);
      intake.close(CLOSED);
      // This is the first proposal of this boot, so no client request can precede it.
      addMark(changes, host, { deliver: () => {}, untilMs: Number.POSITIVE_INFINITY });
    },
    /**
     * Returns true exactly once, when the barrier has been applied. The quarantine record can then
     * be deleted from disk.
     */
    takeRefetched(): boolean {
      if (phase !== 'refetching') return false;
      if (state.tree.originNumber(changes.member, changes.boot) === 0) return false;
      phase = 'refetched';
      return true;
    },
    end(): void {
      assert(phase === 'refetched', 'quarantine can end only after the state is refetched');
      phase = 'none';
      changed(false);
      intake.reopen();
    },
  };
}

/**
 * Signals that a member stopped itself because its state differs from the majority's. It then
 * restarts in quarantine. `FencingLimit` bounds these restarts, because repeated fencing indicates
 * a fault that refetching cannot fix.
 */
export class Fenced extends Error {
  override readonly name = 'Fenced';
}

/** Finishes pending log writes, then durably records the quarantine before the member restarts. */
export async function recordFencing(log: LogStore, reason: string): Promise<Fenced> {
  await log.close();
  await log.quarantine(reason, { hardStateIntact: true, startsOver: true });
  return new Fenced(reason);
}

export class FencingLimit {
  #atMs: number[] = [];

  /** Records a fencing and returns whether the member may restart after it. */
  allows(nowMs: number): boolean {
    this.#atMs = this.#atMs.filter((atMs) => atMs > nowMs - FENCINGS_WINDOW_MS);
    this.#atMs.push(nowMs);
    return this.#atMs.length <= FENCINGS_MAX;
  }
}

interface DigestMarksPorts {
  readonly proposer: Proposer;
  readonly state: { readonly tree: Pick<Tree, 'version'> };
  /** Proposes a batch. Returns false if the log does not accept proposals right now. */
  propose(batch: EntryBatch): boolean;
}

/**
 * Decides when the leader proposes a digest marker, at which every member computes its state
 * digest: after a number of revisions, some time after any change, and soon after a peer connects
 * with a freshly loaded state.
 */
export class DigestMarks {
  readonly #ports: DigestMarksPorts;
  /** Revision and time of the last applied digest marker. */
  #revision = 0;
  #atMs = 0;
  #isProposed = false;
  /** True if a marker was requested early, for example because a peer connected. */
  #isAwaited = false;

  constructor(ports: DigestMarksPorts) {
    this.#ports = ports;
  }

  applied(revision: number, nowMs: number): void {
    this.#revision = revision;
    this.#atMs = nowMs;
    this.#isProposed = false;
  }

  await(): void {
    this.#isAwaited = true;
  }

  /** Called when the term or leader changes, because a proposed marker may have been lost. */
  restart(): void {
    this.#isProposed = false;
    this.#isAwaited = true;
  }

  /**
   * Proposes a marker if one is due. Called on the leader. While `isDiverged` is true, markers are
   * needed even without changes.
   */
  tick(at: { readonly revision: number; readonly nowMs: number; readonly isOpen: boolean }): void {
    if (this.#isProposed || !this.#isDue(at)) return;
    this.#isProposed = this.#ports.propose(this.#encode());
    if (this.#isProposed) this.#isAwaited = false;
  }

  #isDue({ revision, nowMs, isOpen }: Parameters<DigestMarks['tick']>[0]): boolean {
    const changes = revision - this.#revision;
    const ageMs = nowMs - this.#atMs;
    if (changes >= DIGEST_MARK_REVISIONS) return true;
    if ((changes > 0 || isOpen) && ageMs >= DIGEST_MARK_MS) return true;
    return this.#isAwaited && ageMs >= DIGEST_MARK_SOON_MS;
  }

  #encode(): EntryBatch {
    const { proposer, state } = this.#ports;
    const builder = new BatchBuilder();
    addOwnEntry(builder, proposer, { kind: 'markDigest' }, state.tree.version);
    return builder.take();
  }
}
