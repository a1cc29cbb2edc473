/**
 * What a member does about a state that may be wrong: it says what its own comes to at every mark, follows
 * the comparison, and while the members are split without a majority it shows and takes nothing. Whether it
 * must be fenced is asked at the end of each turn, before anything of that turn is shown.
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
  'the members hold different data, and no majority agrees: nothing is served until one does',
);

/** Several times as long as a first comparison takes. */
const UNCOMPARED_MS = 2_000;

export class Integrity {
  readonly #ports: IntegrityPorts;
  readonly #self: MemberId;
  readonly #sayMs: number;
  readonly #comparison: Comparison;
  #split: Split | undefined;
  #saidAtMs = 0;
  #movedAtMs = 0;

  /** `sayMs`: so often the digest is said again. */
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

  /** Nobody knows who is right: set while nothing is served. */
  get split(): Split | undefined {
    return this.#split;
  }

  get figures(): { readonly agreements: number; readonly mismatches: number } {
    return this.#comparison;
  }

  /**
   * Whether another may be given this state as a whole. In dispute it would outvote the right one; and one
   * that was just loaded is compared first, unless nobody is there to compare it with.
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

  /** This member is the odd one, and must not go on. */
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

  /** Messages get lost, so the latest is said again and again. In quarantine it proves nothing. */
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
  /** Of whom it is known. */
  readonly digests: ReadonlyMap<MemberId, string>;
}

interface ComparisonHost {
  readonly self: MemberId;
  voters(): readonly MemberId[];
  /** It can be reached and compares its state: its digest will come. */
  mayYetSay(id: MemberId): boolean;
}

interface Dissent extends Split {
  readonly sinceMs: number;
}

/**
 * Whether the members hold the same state, judged at marks in the log: each says what its state comes to
 * there, and a majority of the voters decides. Who differs from it is odd; where no majority can be had, the
 * members are split. It only judges.
 *
 * Invariant: digests are compared at one revision only, as applied; a state that came as a whole is new here.
 */
export class Comparison {
  readonly #host: ComparisonHost;
  /** By member, this one included, the newest marks in the order of their coming. */
  readonly #digests = new Map<MemberId, Map<Revision, string>>();
  /** A majority held the same there. */
  #agreedAt = 0;
  #dissent: Dissent | undefined;
  #hasNews = false;
  /** Marks at which this member agreed with a majority… */
  agreements = 0;
  /** …and at which some member differed. */
  mismatches = 0;

  constructor(host: ComparisonHost) {
    this.#host = host;
  }

  /** A majority has confirmed what this member holds, once at least. */
  get hasAgreed(): boolean {
    return this.#agreedAt > 0;
  }

  /** What this member says, and says again. */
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

  /** The state was replaced by one that is not the outcome of what was compared. */
  restart(): void {
    this.#digests.delete(this.#host.self);
  }

  /** This member contradicts the majority: where, and how. */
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

  /** Those who can still be heard get a while to decide it. */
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

  /** The odd one may be heard after the others have agreed; it will hear of them, and be fenced. */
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
  'this member is in quarantine until it has fetched the state from the leader',
);

/** What others remember of this member and its disk does not have: then that is an old copy of itself. */
export function lossOf({ term, index }: Remembered, raft: Raft): string | undefined {
  if (term > raft.term) return `it voted in term ${term}, and its disk ends in term ${raft.term}`;
  if (index <= raft.lastIndex) return undefined;
  return `it had entry ${index}, and its log ends at ${raft.lastIndex}`;
}

/**
 * A member whose disk was damaged may lack what it once acknowledged. Until that is refetched it gives no
 * votes, does not campaign and answers no client. The end is proven by an entry of its own, proposed after
 * this start: whatever a leader still counts this member for stands before that entry in the log. Applied
 * here, it says that all of it is here again, durable, and confirmed by a quorum.
 */
export type Quarantine = ReturnType<typeof createQuarantine>;

export function createQuarantine({ state, changes, intake, host, changed }: QuarantinePorts) {
  let phase: 'none' | 'refetching' | 'refetched' = 'none';
  return {
    get isOn(): boolean {
      return phase !== 'none';
    },
    begin(): void {
      assert(phase === 'none' && changes.count === 0, 'quarantine is from the start or not at all');
      phase = 'refetching';
      changed(true);
      intake.close(CLOSED);
      // The first of this boot: no client's request can come before it.
      addMark(changes, host, { deliver: () => {}, untilMs: Number.POSITIVE_INFINITY });
    },
    /** True once, when the proof is applied: the record of the quarantine may go from the disk. */
    takeRefetched(): boolean {
      if (phase !== 'refetching') return false;
      if (state.tree.originNumber(changes.member, changes.boot) === 0) return false;
      phase = 'refetched';
      return true;
    },
    end(): void {
      assert(phase === 'refetched', 'quarantine ends when the state is refetched');
      phase = 'none';
      changed(false);
      intake.reopen();
    },
  };
}

/**
 * Why a member ends its life: what it holds contradicts the majority, and the next one begins in quarantine. And how
 * often that may be: a member that is fenced again and again has a fault that no refetching mends.
 */
export class Fenced extends Error {
  override readonly name = 'Fenced';
}

/** Durable before the next life begins; what the log has under way is ended first. */
export async function recordFencing(log: LogStore, reason: string): Promise<Fenced> {
  await log.close();
  await log.quarantine(reason, { hardStateIntact: true, startsOver: true });
  return new Fenced(reason);
}

export class FencingLimit {
  #atMs: number[] = [];

  /** Whether this fencing may be followed by another life. */
  allows(nowMs: number): boolean {
    this.#atMs = this.#atMs.filter((atMs) => atMs > nowMs - FENCINGS_WINDOW_MS);
    this.#atMs.push(nowMs);
    return this.#atMs.length <= FENCINGS_MAX;
  }
}

interface DigestMarksPorts {
  readonly proposer: Proposer;
  readonly state: { readonly tree: Pick<Tree, 'version'> };
  /** False: the log takes nothing now. */
  propose(batch: EntryBatch): boolean;
}

/**
 * When the leader puts a mark into the log, at which every member takes the digest of its state: every so many
 * revisions, some time after any change, and soon after somebody came whose state was just loaded.
 */
export class DigestMarks {
  readonly #ports: DigestMarksPorts;
  /** The last mark applied, and since when there is none newer. */
  #revision = 0;
  #atMs = 0;
  #isProposed = false;
  /** Somebody came. */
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

  /** Another term, or another leader: what was proposed may be lost. */
  restart(): void {
    this.#isProposed = false;
    this.#isAwaited = true;
  }

  /** At the leader. `isOpen`: the members are split, so marks are needed though nothing changes. */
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
