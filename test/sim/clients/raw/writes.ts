/**
 * The changes of one client: numbered in its session, sent again with the same bytes on every new connection until they
 * are answered, and answered once. Who waits for one gives up at its deadline, and the change stays on its way.
 */
import { encodeBody } from '../../../../src/codec/command.js';
import type { CommandBody } from '../../../../src/model/command.js';
import type { ErrorCode } from '../../../../src/model/errors.js';
import type { Outcome, RejectedOutcome } from '../../../../src/model/outcome.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { Link, Question, Reply, Waiting } from './link.js';

/** A change, and what is known of its fate. */
export interface Written {
  readonly seq: number;
  readonly body: CommandBody;
  readonly sentAtMs: number;
  readonly deadlineMs: number;
  readonly question: Question;
  readonly record: { end(seen: RecordedResult): void };
  /** The application has its answer, if only that there is none. */
  isTold: boolean;
  /** undefined: open. */
  outcome: Outcome | undefined;
  revision: number;
}

export interface WritesHost {
  readonly recorder: ClientRecorder;
  nowMs(): number;
  count(what: string): void;
  problem(text: string): void;
  /** A change was applied. */
  done(written: Written, outcome: Outcome): void;
  /** It was not looked at, and comes again on a new connection. */
  turnedAway(code: ErrorCode): void;
}

/** A session's change that is answered so is open still. */
const TURNED_AWAY: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'WINDOW_FULL',
]);
/** A session that was to be revoked and is none is an answer like any other. */
function isTurnedAway(body: CommandBody, { code, detail }: RejectedOutcome): boolean {
  const isOfAnother = body.kind === 'revokeSession' && detail !== '';
  return TURNED_AWAY.has(code) && !isOfAnother;
}

/** Answers that a client which keeps the rules never gets. */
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
  /** Of anybody, those whose caller was told nothing yet. */
  readonly #waiting = new Set<Written>();
  #lastSeq = 0;

  constructor(host: WritesHost) {
    this.#host = host;
  }

  /** Of the session, without an answer, in their order. */
  get open(): readonly Written[] {
    return this.#open;
  }

  get nextSeq(): number {
    return this.#lastSeq + 1;
  }

  /** The outcomes of all below it have arrived. */
  get firstOpen(): number {
    return this.#open[0]?.seq ?? this.nextSeq;
  }

  /** `session` 0: outside of any, where a lost connection leaves the outcome unknown. */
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

  /** What to ask on a connection, and what to do with the answer. */
  asked(written: Written, link: Link): readonly [Question, Waiting] {
    return [written.question, (reply) => this.#replied(written, reply, link)];
  }

  /** A request that was long on its way: with a number that its session has not used yet. */
  late(body: CommandBody): Question {
    const base = { type: 'write', timeoutMs: WAITS_MS, kind: body.kind } as const;
    return { ...base, body: encodeBody(body), seq: this.nextSeq };
  }

  /** Whoever waits has waited for long enough. */
  tick(): void {
    const nowMs = this.#host.nowMs();
    for (const written of this.#waiting)
      if (nowMs >= written.deadlineMs)
        this.#tell(written, { type: 'failure', code: 'TIMEOUT', outcome: 'unknown' });
  }

  /** The session is over, and nobody will ever say what became of these. */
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
        this.#host.problem(`${written.body.kind} ${written.seq} was refused: ${outcome.code}`);
    }
    if (written.outcome !== undefined) return this.#again(written, outcome, revision);
    written.outcome = outcome;
    written.revision = revision;
    const at = this.#open.indexOf(written);
    if (at >= 0) this.#open.splice(at, 1);
    this.#tell(written, { type: 'outcome', outcome, revision });
    this.#host.done(written, outcome);
  }

  /** The same request was sent twice: both answers must be the first (contract C6). */
  #again(written: Written, outcome: Outcome, revision: number): void {
    const { seq } = written;
    if (revision !== written.revision || outcome.type !== written.outcome!.type)
      this.#host.problem(`${seq} was answered twice: at ${written.revision} and at ${revision}`);
  }

  #tell(written: Written, seen: RecordedResult): void {
    if (written.isTold) return;
    written.isTold = true;
    this.#waiting.delete(written);
    written.record.end(seen);
  }
}
