/**
 * The writes of one raw simulated client. Each write gets a sequence number in its session, is
 * resent with the same bytes on every new connection until it gets a response, and completes once.
 * At its deadline the caller gives up, but the write stays in flight.
 */
import { encodeBody } from '../../../../src/codec/command.js';
import type { CommandBody } from '../../../../src/model/command.js';
import type { ErrorCode } from '../../../../src/model/errors.js';
import type { Outcome, RejectedOutcome } from '../../../../src/model/outcome.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { Link, Question, Reply, Waiting } from './link.js';

/** A write, and what is known about its result. */
export interface Written {
  readonly seq: number;
  readonly body: CommandBody;
  readonly sentAtMs: number;
  readonly deadlineMs: number;
  readonly question: Question;
  readonly record: { end(seen: RecordedResult): void };
  /** Whether the application has received a result, which may be a timeout. */
  isTold: boolean;
  /** The write's outcome, or undefined while it is unacknowledged. */
  outcome: Outcome | undefined;
  revision: number;
}

export interface WritesHost {
  readonly recorder: ClientRecorder;
  nowMs(): number;
  count(what: string): void;
  problem(text: string): void;
  /** Called when a write has been applied. */
  done(written: Written, outcome: Outcome): void;
  /** Called when a write was rejected without being applied. It is resent on a new connection. */
  turnedAway(code: ErrorCode): void;
}

/** Error codes after which a session's write is still unacknowledged and must be resent. */
const TURNED_AWAY: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'WINDOW_FULL',
]);
/**
 * Returns whether a rejected write must be resent. An error about the target session of a revoke is
 * a final result instead.
 */
function isTurnedAway(body: CommandBody, { code, detail }: RejectedOutcome): boolean {
  const isOfAnother = body.kind === 'revokeSession' && detail !== '';
  return TURNED_AWAY.has(code) && !isOfAnother;
}

/** Error codes that a client which follows the protocol never receives. */
const NEVER: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SEQ_REUSED',
  'RESULT_DROPPED',
  'WRONG_SECRET',
  'NO_SESSION',
  'INVALID_ARGUMENT',
]);
const WAITS_MS = 3_000;

export class Writes {
  readonly #host: WritesHost;
  readonly #open: Written[] = [];
  /** The writes, in a session or not, whose caller has not received a result yet. */
  readonly #waiting = new Set<Written>();
  #lastSeq = 0;

  constructor(host: WritesHost) {
    this.#host = host;
  }

  /** The session's unacknowledged writes, in sequence order. */
  get open(): readonly Written[] {
    return this.#open;
  }

  get nextSeq(): number {
    return this.#lastSeq + 1;
  }

  /** The lowest sequence number without an outcome. All writes below it have been acknowledged. */
  get firstOpen(): number {
    return this.#open[0]?.seq ?? this.nextSeq;
  }

  /**
   * Starts a write. With `session` 0, it is outside any session, and a lost connection leaves its
   * outcome unknown.
   */
  begin(body: CommandBody, session: number, timeoutMs: number): Written {
    const { recorder, nowMs, count } = this.#host;
    const seq = session === 0 ? 0 : ++this.#lastSeq;
    const asked = { type: 'change', body } as const;
    const sentAtMs = nowMs();
    const base = { type: 'write', timeoutMs: WAITS_MS, kind: body.kind } as const;
    const written: Written = {
      seq,
      body,
      sentAtMs,
      deadlineMs: sentAtMs + timeoutMs,
      question: { ...base, body: encodeBody(body), seq },
      record: recorder.begin(asked, { session, seq, timeoutMs }),
      isTold: false,
      outcome: undefined,
      revision: 0,
    };
    if (seq > 0) this.#open.push(written);
    this.#waiting.add(written);
    count('operations');
    return written;
  }

  /** Returns the request to send on a connection, and the handler for its reply. */
  asked(written: Written, link: Link): readonly [Question, Waiting] {
    return [written.question, (reply) => this.#replied(written, reply, link)];
  }

  /**
   * Builds a request that simulates a long-delayed write, with a sequence number that the session
   * has not used yet.
   */
  late(body: CommandBody): Question {
    const base = { type: 'write', timeoutMs: WAITS_MS, kind: body.kind } as const;
    return { ...base, body: encodeBody(body), seq: this.nextSeq };
  }

  /** Fails every write whose deadline has passed with TIMEOUT. */
  tick(): void {
    const nowMs = this.#host.nowMs();
    for (const written of this.#waiting)
      if (nowMs >= written.deadlineMs)
        this.#tell(written, { type: 'failure', code: 'TIMEOUT', outcome: 'unknown' });
  }

  /** Fails all unacknowledged writes after the session has ended. Their outcome stays unknown. */
  endAll(): void {
    for (const written of this.#open)
      this.#tell(written, { type: 'failure', code: 'SESSION_EXPIRED', outcome: 'unknown' });
  }

  #replied(written: Written, reply: Reply | undefined, link: Link): void {
    if (reply?.type === 'outcome') return this.#outcome(written, reply, link);
    if (written.seq === 0) return this.#failedOutside(written, reply);
    if (reply?.type === 'failure') this.#host.turnedAway(reply.code);
  }

  #failedOutside(written: Written, reply: Reply | undefined): void {
    const { code, outcome } =
      reply?.type === 'failure' ? reply : ({ code: 'CLOSED', outcome: 'unknown' } as const);
    this.#tell(written, { type: 'failure', code, outcome });
  }

  #outcome(written: Written, reply: Reply & { readonly type: 'outcome' }, link: Link): void {
    const { outcome, revision } = reply;
    if (outcome.type === 'refused') {
      if (written.seq > 0 && isTurnedAway(written.body, outcome))
        return link.isLeft ? undefined : this.#host.turnedAway(outcome.code);
      if (NEVER.has(outcome.code))
        this.#host.problem(`${written.body.kind} with seq ${written.seq} was rejected: ${outcome.code}`);
    }
    if (written.outcome !== undefined) return this.#again(written, outcome, revision);
    written.outcome = outcome;
    written.revision = revision;
    const at = this.#open.indexOf(written);
    if (at >= 0) this.#open.splice(at, 1);
    this.#tell(written, { type: 'outcome', outcome, revision });
    this.#host.done(written, outcome);
  }

  /** Checks that the response to a resent write equals the first response (contract C6). */
  #again(written: Written, outcome: Outcome, revision: number): void {
    const { seq } = written;
    if (revision !== written.revision || outcome.type !== written.outcome!.type)
      this.#host.problem(`seq ${seq} got two different responses: at revisions ${written.revision} and ${revision}`);
  }

  #tell(written: Written, seen: RecordedResult): void {
    if (written.isTold) return;
    written.isTold = true;
    this.#waiting.delete(written);
    written.record.end(seen);
  }
}
