/**
 * Checks that a leader's session decisions are backed by a quorum. It may acknowledge a touch only
 * after a quorum round that began after the touch arrived (S2). It may expire a session only after
 * a round that began after the timeout elapsed (S5). The timeout runs on the leader from the last
 * touch that it received, or from the start of its leadership (S3), and excludes the leader's own
 * pauses (S6).
 */
import { decodeCommand } from '../../../../src/codec/command.js';
import type { ExpireSession } from '../../../../src/model/command.js';
import type { SessionId } from '../../../../src/model/ids.js';
import type { SessionReport, SessionReportReply } from '../../../../src/model/peer-messages.js';
import type { Run } from '../../../../src/model/raft-log.js';
import type { RaftMessage } from '../../../../src/model/raft-messages.js';
import type { Raft } from '../../../../src/raft/raft.js';
import type { Problem } from '../../parts.js';
import { SeenRounds } from './rounds.js';

export interface EndingMember {
  readonly id: string;
  readonly name: string;
  raft(): Raft | undefined;
  /** Returns an upper bound on the time that the member has counted since it started. */
  countedMs(): number;
  timeoutMsOf(session: number): number | undefined;
}

export class ConfirmedEnds {
  readonly #member: EndingMember;
  readonly #problem: Problem;
  #life: Raft | undefined;
  #rounds = new SeenRounds();
  /** The touches received, keyed by session and attach epoch, oldest first. */
  readonly #touches = new Map<string, Touch[]>();
  /** The session reports received, keyed by member and report number. */
  readonly #reported = new Map<string, Report>();

  constructor(member: EndingMember, problem: Problem) {
    this.#member = member;
    this.#problem = problem;
  }

  sending(message: RaftMessage): void {
    if (message.type !== 'append' && message.type !== 'heartbeat') return;
    this.#leads(message.term);
    this.#rounds.begun(message.round, this.#member.countedMs());
  }

  receiving(message: RaftMessage): void {
    this.#rounds.answered(message);
    const raft = this.#member.raft();
    if (raft !== undefined) this.#confirmedMs(raft);
  }

  #confirmedMs({ configuration }: Raft): number {
    const voters = configuration.voters.map((voter) => voter.id);
    return this.#rounds.confirmedMs(voters, this.#member.id, this.#member.countedMs());
  }

  reported(from: string, { number, touched }: SessionReport): void {
    // A frame may be delivered twice. The reply refers to the first delivery.
    const report = `${from} ${number}`;
    if (this.#reported.has(report)) return;
    const atMs = this.#member.countedMs();
    const touches = touched.map(({ session, epoch }) => {
      const touch: Touch = { session, atMs, answer: undefined, disputed: undefined };
      const key = `${session} ${epoch}`;
      this.#touches.set(key, [...(this.#touches.get(key) ?? []), touch]);
      return touch;
    });
    this.#reported.set(report, { atMs, touches });
  }

  replying(to: string, reply: SessionReportReply): void {
    const raft = this.#member.raft();
    const report = this.#reported.get(`${to} ${reply.number}`);
    if (raft === undefined || report === undefined || reply.term !== this.#rounds.term) return;
    this.#settle(report, reply);
    if (this.#confirmedMs(raft) >= report.atMs) return;
    this.#problem(
      `S2: ${this.#member.name} acknowledges touches, but no quorum has responded since they arrived`,
    );
  }

  /**
   * Records the verdict for each touch. Touches that arrived after the expiry was decided are
   * rejected and never count.
   */
  #settle({ touches }: Report, { refused }: SessionReportReply): void {
    for (const touch of touches) {
      touch.answer = refused.includes(touch.session) ? 'refused' : 'taken';
      if (touch.answer === 'taken' && touch.disputed !== undefined) this.#problem(touch.disputed);
    }
  }

  /**
   * Inspects new batches in the member's log, which are its own proposals while it is the leader.
   */
  writing(runs: readonly Run[]): void {
    const raft = this.#member.raft();
    if (raft?.role !== 'leader') return;
    this.#leads(raft.term);
    for (const run of runs)
      if (run.kind === 'command' && run.term === raft.term) this.#look(run, raft);
  }

  #leads(term: number): void {
    const raft = this.#member.raft();
    if (raft !== this.#life) this.#rounds = new SeenRounds();
    this.#life = raft;
    if (!this.#rounds.leads(term, this.#member.countedMs())) return;
    this.#touches.clear();
    this.#reported.clear();
  }

  #look({ bytes, offsets, count }: Run, raft: Raft): void {
    for (let i = 0; i < count; i++) {
      const command = decodeCommand(bytes.subarray(offsets[i], offsets[i + 1]));
      const body = command?.body;
      if (body?.kind === 'expireSession' && body.cause === 'expiry') this.#judge(body, raft);
    }
  }

  #judge({ session, epoch }: ExpireSession, raft: Raft): void {
    const { timeoutMsOf, name } = this.#member;
    const timeoutMs = timeoutMsOf(session);
    if (timeoutMs === undefined) return;
    const askedMs = this.#confirmedMs(raft);
    const problemFrom = (fromMs: number) => {
      const earlyMs = fromMs + timeoutMs - askedMs;
      if (earlyMs <= ROUNDING_MS) return undefined;
      const early = `${earlyMs.toFixed(1)} ms after the last round that a quorum acknowledged`;
      return `S5: ${name} expires session ${session}, whose ${timeoutMs} ms timeout only elapses ${early}`;
    };
    const begun = problemFrom(this.#rounds.ledFromMs);
    if (begun !== undefined) return this.#problem(begun);
    for (const touch of this.#touches.get(`${session} ${epoch}`) ?? [])
      this.#weigh(touch, problemFrom(touch.atMs));
  }

  /**
   * Reports `violation` if the touch was acknowledged, or defers it until the touch's verdict is
   * known.
   */
  #weigh(touch: Touch, problem: string | undefined): void {
    if (touch.answer === 'taken' && problem !== undefined) this.#problem(problem);
    else if (touch.answer === undefined) touch.disputed = problem;
  }
}

interface Touch {
  readonly session: SessionId;
  readonly atMs: number;
  answer: 'taken' | 'refused' | undefined;
  /**
   * A violation to report if this touch is acknowledged, because the session's expiry was then
   * premature.
   */
  disputed: string | undefined;
}

interface Report {
  readonly atMs: number;
  readonly touches: readonly Touch[];
}

/** Tolerance for floating-point error in times that were summed in a different order. */
const ROUNDING_MS = 0.001;
