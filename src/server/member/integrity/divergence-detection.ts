/**
 * Detects state divergence between members. When a member applies a digest marker (a log entry that
 * triggers a comparison), it broadcasts a hash of its state and compares it with the hashes of the
 * others. While no majority agrees, it serves no requests. A member that differs from the majority
 * stops serving (fences itself); this is checked at the end of each event-loop iteration, before
 * any response is sent.
 */

import { assert } from '../../../common/lib/assert.js';
import type { Clock } from '../../../common/lib/environment.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { MemberId, Revision } from '../../../common/model/id-types.js';
import { quorumSize } from '../../../common/model/membership.js';
import type { DigestReport, RememberedProgress } from '../../../common/model/peer-messages.js';
import type { EntryBatch } from '../../../common/model/raft-log.js';
import type { Raft } from '../../raft/raft.js';
import { DIGEST_FORMAT } from '../../state/dirty-tracking.js';
import type { State, Tree } from '../../state/state-machine.js';
import type { LogStore } from '../../storage/wal.js';
import { proposeBarrier } from '../clients/authz-precheck.js';
import { type ConnectionHandler, notApplied } from '../clients/connection.js';
import type { RequestAdmission } from '../clients/request-admission.js';
import {
  DIGEST_INTERVAL_MS,
  DIGEST_INTERVAL_REVISIONS,
  DIGEST_MIN_INTERVAL_MS,
  DIGEST_MISMATCH_WAIT_MS,
  DIGESTS_RETAINED,
  FENCINGS_MAX,
  FENCINGS_WINDOW_MS,
} from '../limits.js';
import type { PeerOutbox, Peers } from '../peers.js';
import {
  addLeaderEntry,
  BatchBuilder,
  type OriginQueue,
  type Proposer,
} from '../writes/write-forwarding.js';

interface IntegrityMonitorDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly peers: Peers;
  readonly outgoing: Pick<PeerOutbox, 'send'>;
  readonly requestAdmission: RequestAdmission;
  readonly quarantine: Quarantine;
}

const DIVERGED_FAILURE = notApplied(
  'CORRUPT',
  'member states have diverged and no majority agrees: requests are rejected until one does',
);

/**
 * How long to wait for the first digest comparison, which normally takes a fraction of this time.
 */
const FIRST_COMPARISON_TIMEOUT_MS = 2_000;

export class IntegrityMonitor {
  readonly #deps: IntegrityMonitorDeps;
  readonly #self: MemberId;
  readonly #comparison: DigestComparison;
  #divergence: Divergence | undefined;
  #leaderChangedAtMs = 0;

  constructor(deps: IntegrityMonitorDeps, self: MemberId) {
    const { peers, clock } = deps;
    this.#deps = deps;
    this.#self = self;
    this.#comparison = new DigestComparison({
      self,
      voters: () => peers.voters,
      canStillReport: (id) => peers.isReachable(id, clock.nowMs()) && !peers.isQuarantined(id),
    });
  }

  /**
   * The current state divergence, set while the members' state digests differ and no majority
   * agrees. The member serves no requests while it is set.
   */
  get divergence(): Divergence | undefined {
    return this.#divergence;
  }

  get stats(): { readonly agreements: number; readonly mismatches: number } {
    return this.#comparison;
  }

  /**
   * Whether this member may send its checkpoint to another member. It may not while member states
   * have diverged, because copying a wrong state could give it a majority. A freshly loaded state
   * must first be confirmed by a digest comparison, unless that comparison times out.
   */
  get canServeCheckpoint(): boolean {
    if (this.#divergence !== undefined) return false;
    return (
      this.#comparison.hasAgreed ||
      this.#deps.clock.nowMs() - this.#leaderChangedAtMs >= FIRST_COMPARISON_TIMEOUT_MS
    );
  }

  onMarkerApplied(revision: Revision): void {
    this.#comparison.record(this.#self, revision, this.#deps.state.tree.digest());
    this.broadcastDigest();
  }

  onDigestReport(from: MemberId, { format, revision, digest }: DigestReport): void {
    if (format !== DIGEST_FORMAT || !this.#deps.peers.voters.includes(from)) return;
    this.#comparison.record(from, revision, digest);
  }

  /** True if `findLocalMismatch` has digests to compare. */
  get hasNewDigests(): boolean {
    return this.#comparison.hasNewDigests;
  }

  onLeaderChanged(): void {
    this.#leaderChangedAtMs = this.#deps.clock.nowMs();
  }

  installed(): void {
    this.#comparison.restart();
  }

  tick(nowMs: number): void {
    this.#updateDivergence(nowMs);
  }

  /**
   * Returns the mismatch if this member's state digest differs from the majority's, in which case
   * the member must stop serving (fence itself).
   */
  findLocalMismatch(): DigestMismatch | undefined {
    if (this.#deps.quarantine.isOn) return undefined;
    const nowMs = this.#deps.clock.nowMs();
    const mismatch = this.#comparison.findLocalMismatch(nowMs);
    this.#updateDivergence(nowMs);
    return mismatch;
  }

  #updateDivergence(nowMs: number): void {
    const divergence = this.#comparison.findDivergence(nowMs);
    if (divergence !== undefined && this.#divergence === undefined)
      this.#deps.requestAdmission.close(DIVERGED_FAILURE);
    else if (divergence === undefined && this.#divergence !== undefined)
      this.#deps.requestAdmission.reopen();
    this.#divergence = divergence;
  }

  /**
   * Sends the latest digest to all peers. It is repeated with the periodic status, because messages
   * can be lost. A quarantined member's digest is meaningless and not sent.
   */
  broadcastDigest(): void {
    const { latest } = this.#comparison;
    if (latest === undefined || this.#deps.quarantine.isOn) return;
    const report = { type: 'digest', format: DIGEST_FORMAT, ...latest } as const;
    for (const id of this.#deps.peers.others) this.#deps.outgoing.send(id, report);
  }
}

export interface DigestMismatch {
  readonly revision: Revision;
  readonly local: string;
  readonly majority: string;
}

export function describeDigestMismatch({ revision }: DigestMismatch): string {
  return `the state differs from the majority's at revision ${revision}`;
}

export interface Divergence {
  readonly revision: Revision;
  /** The digest of each member that has reported one. */
  readonly digests: ReadonlyMap<MemberId, string>;
}

interface DigestComparisonDeps {
  readonly self: MemberId;
  voters(): readonly MemberId[];
  /**
   * Returns true if the member is reachable and not quarantined, so that its digest can still
   * arrive.
   */
  canStillReport(id: MemberId): boolean;
}

interface Disagreement extends Divergence {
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
export class DigestComparison {
  readonly #deps: DigestComparisonDeps;
  /** The most recent digests of each member, including this one, by revision in arrival order. */
  readonly #digests = new Map<MemberId, Map<Revision, string>>();
  /** The latest revision at which a majority had the same digest. */
  #agreedRevision = 0;
  #disagreement: Disagreement | undefined;
  hasNewDigests = false;
  /** Number of state digest comparisons in which this member agreed with a majority. */
  agreements = 0;
  /** Number of state digest comparisons in which at least one member differed. */
  mismatches = 0;

  constructor(deps: DigestComparisonDeps) {
    this.#deps = deps;
  }

  /** True once a majority has confirmed this member's digest at least once. */
  get hasAgreed(): boolean {
    return this.#agreedRevision > 0;
  }

  /** This member's latest digest, which it broadcasts periodically. */
  get latest(): { readonly revision: Revision; readonly digest: string } | undefined {
    const latestEntry = [...(this.#digests.get(this.#deps.self) ?? [])].at(-1);
    return latestEntry === undefined
      ? undefined
      : { revision: latestEntry[0], digest: latestEntry[1] };
  }

  record(member: MemberId, revision: Revision, digest: string): void {
    const memberDigests = this.#digests.getOrInsertComputed(
      member,
      () => new Map<Revision, string>(),
    );
    if (memberDigests.get(revision) === digest) return;
    memberDigests.set(revision, digest);
    if (revision <= this.#agreedRevision) this.#countLateMismatch(revision, digest);
    this.hasNewDigests = true;
    if (memberDigests.size > DIGESTS_RETAINED)
      memberDigests.delete(memberDigests.keys().next().value!);
  }

  /** Discards the local digests, because the state was replaced by a checkpoint. */
  restart(): void {
    this.#digests.delete(this.#deps.self);
  }

  /**
   * Evaluates new digests. Returns the revision and digests if this member differs from the
   * majority.
   */
  findLocalMismatch(nowMs: number): DigestMismatch | undefined {
    if (!this.hasNewDigests) return undefined;
    this.hasNewDigests = false;
    for (const [revision, localDigest] of this.#digests.get(this.#deps.self) ?? []) {
      if (revision <= this.#agreedRevision) continue;
      const digests = this.#digestsAt(revision);
      const majorityDigest = this.#findMajorityDigest(digests);
      if (majorityDigest === undefined) this.#recordDisagreement({ revision, digests }, nowMs);
      else if (majorityDigest !== localDigest) {
        this.mismatches++;
        return { revision, local: localDigest, majority: majorityDigest };
      } else this.#recordAgreement(revision, digests);
    }
    return undefined;
  }

  /**
   * Returns the current state divergence (digests differ and no majority agrees), if any. Reachable
   * voters that have not sent their digest yet get up to DIGEST_MISMATCH_WAIT_MS to break the tie.
   */
  findDivergence(nowMs: number): Divergence | undefined {
    const disagreement = this.#disagreement;
    if (disagreement === undefined || nowMs - disagreement.sinceMs >= DIGEST_MISMATCH_WAIT_MS)
      return disagreement;
    const { canStillReport, voters } = this.#deps;
    const isUndecided = voters().some((id) => !disagreement.digests.has(id) && canStillReport(id));
    return isUndecided ? undefined : disagreement;
  }

  #digestsAt(revision: Revision): Map<MemberId, string> {
    const digests = new Map<MemberId, string>();
    for (const id of this.#deps.voters()) {
      const digest = this.#digests.get(id)?.get(revision);
      if (digest !== undefined) digests.set(id, digest);
    }
    return digests;
  }

  #findMajorityDigest(digests: ReadonlyMap<MemberId, string>): string | undefined {
    const counts = new Map<string, number>();
    for (const digest of digests.values()) counts.set(digest, (counts.get(digest) ?? 0) + 1);
    const quorum = quorumSize(this.#deps.voters().length);
    for (const [digest, count] of counts) if (count >= quorum) return digest;
    return undefined;
  }

  #recordDisagreement({ revision, digests }: Divergence, nowMs: number): void {
    const hasQuorumReported = digests.size >= quorumSize(this.#deps.voters().length);
    if (!hasQuorumReported || new Set(digests.values()).size < 2) return;
    if (this.#disagreement?.revision !== revision) this.mismatches++;
    this.#disagreement = { revision, digests, sinceMs: this.#disagreement?.sinceMs ?? nowMs };
  }

  /**
   * Counts a differing digest that arrives after a majority has agreed. Its sender will see the
   * majority's digests and fence itself.
   */
  #countLateMismatch(revision: Revision, digest: string): void {
    const localDigest = this.#digests.get(this.#deps.self)?.get(revision);
    if (localDigest !== undefined && localDigest !== digest) this.mismatches++;
  }

  #recordAgreement(revision: Revision, digests: ReadonlyMap<MemberId, string>): void {
    this.agreements++;
    if (new Set(digests.values()).size > 1) this.mismatches++;
    this.#agreedRevision = revision;
    if (this.#disagreement !== undefined && this.#disagreement.revision <= revision)
      this.#disagreement = undefined;
  }
}

interface QuarantineDeps {
  readonly state: State;
  readonly originQueue: OriginQueue;
  readonly requestAdmission: RequestAdmission;
  readonly host: ConnectionHandler;
  changed(isOn: boolean): void;
}

const QUARANTINED_FAILURE = notApplied(
  'UNAVAILABLE',
  'this member is quarantined until it has fetched the state from the leader',
);

/**
 * Returns a reason if peers remember a term or log entry of this member that its disk lacks, which
 * means that the disk is an old copy.
 */
export function detectLostWrites(
  { term, index }: RememberedProgress,
  raft: Raft,
): string | undefined {
  if (term > raft.term)
    return `it voted in term ${term}, but the last term on its disk is ${raft.term}`;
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

export function createQuarantine({
  state,
  originQueue,
  requestAdmission,
  host,
  changed,
}: QuarantineDeps) {
  let phase: 'none' | 'refetching' | 'refetched' = 'none';
  return {
    get isOn(): boolean {
      return phase !== 'none';
    },
    begin(): void {
      assert(phase === 'none' && originQueue.count === 0, 'quarantine can begin only at startup');
      phase = 'refetching';
      changed(true);
      requestAdmission.close(QUARANTINED_FAILURE);
      // Propose the barrier entry whose application ends the quarantine. It is the first proposal
      // since the process started, so no client request can precede it.
      proposeBarrier(originQueue, host, {
        deliver: () => {},
        deadlineMs: Number.POSITIVE_INFINITY,
      });
    },
    /**
     * Returns true exactly once, when the quarantined member has caught up with the leader (its
     * barrier entry was applied). The quarantine record can then be deleted from disk.
     */
    takeRefetched(): boolean {
      if (phase !== 'refetching') return false;
      if (state.tree.originNumber(originQueue.member, originQueue.boot) === 0) return false;
      phase = 'refetched';
      return true;
    },
    end(): void {
      assert(phase === 'refetched', 'quarantine can end only after the state is refetched');
      phase = 'none';
      changed(false);
      requestAdmission.reopen();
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

/** Returns the error with which a member stops, and refuses to start, after it found a fork. */
export function forkError(reason: string): RollcallError {
  return new RollcallError(
    'CORRUPT',
    `the log has forked: ${reason}; keep this data directory, which may hold the only copy of acknowledged writes, ` +
      'and see "Resolve a forked log" in docs/operations/runbook.md',
  );
}

export class FencingLimit {
  #fencingTimesMs: number[] = [];

  /**
   * Records that the member stopped itself because of a state mismatch. Returns true if it is still
   * within the limit on automatic restarts.
   */
  allows(nowMs: number): boolean {
    this.#fencingTimesMs = this.#fencingTimesMs.filter((atMs) => atMs > nowMs - FENCINGS_WINDOW_MS);
    this.#fencingTimesMs.push(nowMs);
    return this.#fencingTimesMs.length <= FENCINGS_MAX;
  }
}

interface DigestMarkerDeps {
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
export class DigestMarkerScheduler {
  readonly #deps: DigestMarkerDeps;
  /**
   * Revision of the last applied digest marker, the log entry at which members compare state
   * digests.
   */
  #lastMarkerRevision = 0;
  /** Time at which the last digest comparison entry was applied. */
  #lastMarkerAtMs = 0;
  #isProposed = false;
  /**
   * True if a state digest comparison was requested ahead of schedule, for example because a peer
   * connected.
   */
  #isRequested = false;

  constructor(deps: DigestMarkerDeps) {
    this.#deps = deps;
  }

  applied(revision: number, nowMs: number): void {
    this.#lastMarkerRevision = revision;
    this.#lastMarkerAtMs = nowMs;
    this.#isProposed = false;
  }

  requestSoon(): void {
    this.#isRequested = true;
  }

  /**
   * Schedules a new digest comparison when the term or leader changes, because the entry proposed
   * for the previous one may have been lost.
   */
  restart(): void {
    this.#isProposed = false;
    this.#isRequested = true;
  }

  /**
   * Proposes a digest marker (the log entry that triggers a state comparison) if one is due. Called
   * on the leader. While `isDiverged` is true, comparisons repeat even if the state has not
   * changed.
   */
  tick(progress: {
    readonly revision: number;
    readonly nowMs: number;
    readonly isDiverged: boolean;
  }): void {
    if (this.#isProposed || !this.#isDue(progress)) return;
    this.#isProposed = this.#deps.propose(this.#encode());
    if (this.#isProposed) this.#isRequested = false;
  }

  #isDue({ revision, nowMs, isDiverged }: Parameters<DigestMarkerScheduler['tick']>[0]): boolean {
    const revisionsSinceMarker = revision - this.#lastMarkerRevision;
    const ageMs = nowMs - this.#lastMarkerAtMs;
    if (revisionsSinceMarker >= DIGEST_INTERVAL_REVISIONS) return true;
    if ((revisionsSinceMarker > 0 || isDiverged) && ageMs >= DIGEST_INTERVAL_MS) return true;
    return this.#isRequested && ageMs >= DIGEST_MIN_INTERVAL_MS;
  }

  #encode(): EntryBatch {
    const { proposer, state } = this.#deps;
    const builder = new BatchBuilder();
    addLeaderEntry(builder, proposer, { kind: 'markDigest' }, state.tree.version);
    return builder.take();
  }
}
