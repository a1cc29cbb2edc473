/**
 * Checks that a leader's session decisions are backed by a quorum. It may acknowledge a touch only
 * after a quorum round that began after the touch arrived (S2). It may expire a session only after
 * a round that began after the timeout elapsed (S5). The timeout runs on the leader from the last
 * touch that it received, or from the start of its leadership (S3), and excludes the leader's own
 * pauses (S6).
 */
import { decodeCommand } from '../../../../src/common/codec/command.js';
import type { ExpireSession } from '../../../../src/common/model/command.js';
import type { SessionId } from '../../../../src/common/model/id-types.js';
import type {
  SessionReport,
  SessionReportReply,
} from '../../../../src/common/model/peer-messages.js';
import type { LogBatch } from '../../../../src/common/model/raft-log.js';
import type { RaftMessage } from '../../../../src/common/model/raft-messages.js';
import type { Raft } from '../../../../src/server/raft/raft.js';
import type { ReportViolation } from '../../interfaces.js';
import { HeartbeatRoundTracker } from './rounds.js';

export interface ObservedMember {
  readonly id: string;
  readonly name: string;
  raft(): Raft | undefined;
  /** Returns an upper bound on the time that the member has counted since it started. */
  elapsedMs(): number;
  getTimeoutMs(session: number): number | undefined;
}

export class SessionExpiryChecker {
  readonly #member: ObservedMember;
  readonly #reportViolation: ReportViolation;
  #currentRaft: Raft | undefined;
  #rounds = new HeartbeatRoundTracker();
  /** The touches received, keyed by session and attach epoch, oldest first. */
  readonly #touches = new Map<string, Touch[]>();
  /** The session reports received, keyed by member and report number. */
  readonly #reports = new Map<string, Report>();

  constructor(member: ObservedMember, reportViolation: ReportViolation) {
    this.#member = member;
    this.#reportViolation = reportViolation;
  }

  onSend(message: RaftMessage): void {
    if (message.type !== 'append' && message.type !== 'heartbeat') return;
    this.#trackLeadership(message.term);
    this.#rounds.recordRoundSent(message.round, this.#member.elapsedMs());
  }

  onReceive(message: RaftMessage): void {
    this.#rounds.recordResponse(message);
    const raft = this.#member.raft();
    if (raft !== undefined) this.#confirmedMs(raft);
  }

  #confirmedMs({ configuration }: Raft): number {
    const voters = configuration.voters.map((voter) => voter.id);
    return this.#rounds.confirmedMs(voters, this.#member.id, this.#member.elapsedMs());
  }

  onReport(from: string, { number, touched }: SessionReport): void {
    // A frame may be delivered twice. The reply refers to the first delivery.
    const report = `${from} ${number}`;
    if (this.#reports.has(report)) return;
    const atMs = this.#member.elapsedMs();
    const touches = touched.map(({ session, epoch }) => {
      const touch: Touch = { session, atMs, verdict: undefined, pendingViolation: undefined };
      const key = `${session} ${epoch}`;
      this.#touches.set(key, [...(this.#touches.get(key) ?? []), touch]);
      return touch;
    });
    this.#reports.set(report, { atMs, touches });
  }

  onReply(to: string, reply: SessionReportReply): void {
    const raft = this.#member.raft();
    const report = this.#reports.get(`${to} ${reply.number}`);
    if (raft === undefined || report === undefined || reply.term !== this.#rounds.term) return;
    this.#resolveTouches(report, reply);
    if (this.#confirmedMs(raft) >= report.atMs) return;
    this.#reportViolation(
      `S2: ${this.#member.name} acknowledges touches, but no quorum has responded since they arrived`,
    );
  }

  /**
   * Records the verdict for each touch. Touches that arrived after the expiry was decided are
   * rejected and never count.
   */
  #resolveTouches({ touches }: Report, { refused }: SessionReportReply): void {
    for (const touch of touches) {
      touch.verdict = refused.includes(touch.session) ? 'refused' : 'taken';
      if (touch.verdict === 'taken' && touch.pendingViolation !== undefined)
        this.#reportViolation(touch.pendingViolation);
    }
  }

  /**
   * Inspects new batches in the member's log, which are its own proposals while it is the leader.
   */
  onWrite(batches: readonly LogBatch[]): void {
    const raft = this.#member.raft();
    if (raft?.role !== 'leader') return;
    this.#trackLeadership(raft.term);
    for (const batch of batches)
      if (batch.kind === 'command' && batch.term === raft.term) this.#checkBatch(batch, raft);
  }

  #trackLeadership(term: number): void {
    const raft = this.#member.raft();
    if (raft !== this.#currentRaft) this.#rounds = new HeartbeatRoundTracker();
    this.#currentRaft = raft;
    if (!this.#rounds.recordLeadership(term, this.#member.elapsedMs())) return;
    this.#touches.clear();
    this.#reports.clear();
  }

  #checkBatch({ bytes, offsets, count }: LogBatch, raft: Raft): void {
    for (let i = 0; i < count; i++) {
      const command = decodeCommand(bytes.subarray(offsets[i], offsets[i + 1]));
      const body = command?.body;
      if (body?.kind === 'expireSession' && body.cause === 'expiry') this.#checkExpiry(body, raft);
    }
  }

  #checkExpiry({ session, epoch }: ExpireSession, raft: Raft): void {
    const { getTimeoutMs, name } = this.#member;
    const timeoutMs = getTimeoutMs(session);
    if (timeoutMs === undefined) return;
    const confirmedAtMs = this.#confirmedMs(raft);
    const findViolationFrom = (fromMs: number) => {
      const earlyMs = fromMs + timeoutMs - confirmedAtMs;
      if (earlyMs <= ROUNDING_MS) return undefined;
      const timing = `${earlyMs.toFixed(1)} ms after the last round that a quorum acknowledged`;
      return `S5: ${name} expires session ${session}, whose ${timeoutMs} ms timeout only elapses ${timing}`;
    };
    const leadershipViolation = findViolationFrom(this.#rounds.leaderSinceMs);
    if (leadershipViolation !== undefined) return this.#reportViolation(leadershipViolation);
    for (const touch of this.#touches.get(`${session} ${epoch}`) ?? [])
      this.#checkTouch(touch, findViolationFrom(touch.atMs));
  }

  /**
   * Reports `violation` if the touch was acknowledged, or defers it until the touch's verdict is
   * known.
   */
  #checkTouch(touch: Touch, violation: string | undefined): void {
    if (touch.verdict === 'taken' && violation !== undefined) this.#reportViolation(violation);
    else if (touch.verdict === undefined) touch.pendingViolation = violation;
  }
}

interface Touch {
  readonly session: SessionId;
  readonly atMs: number;
  verdict: 'taken' | 'refused' | undefined;
  /**
   * A violation to report if this touch is acknowledged, because the session's expiry was then
   * premature.
   */
  pendingViolation: string | undefined;
}

interface Report {
  readonly atMs: number;
  readonly touches: readonly Touch[];
}

/** Tolerance for floating-point error in times that were summed in a different order. */
const ROUNDING_MS = 0.001;
