/**
 * The writes of one raw simulated client. Each write gets a sequence number in its session, is
 * resent with the same bytes on every new connection until it gets a response, and completes once.
 * At its deadline the caller gives up, but the write stays in flight.
 */
import { encodeBody } from '../../../../src/common/codec/command.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import type { Outcome, RejectedOutcome } from '../../../../src/common/model/command-outcome.js';
import type { ErrorCode } from '../../../../src/common/model/errors.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { Link, Reply, ReplyCallback, UnsentRequest } from './link.js';

/** A write, and what is known about its result. */
export interface TrackedWrite {
  readonly seq: number;
  readonly body: CommandBody;
  readonly sentAtMs: number;
  readonly deadlineMs: number;
  readonly request: UnsentRequest;
  readonly record: { end(result: RecordedResult): void };
  /** Whether the application has received a result, which may be a timeout. */
  isCompleted: boolean;
  /** The write's outcome, or undefined while it is unacknowledged. */
  outcome: Outcome | undefined;
  revision: number;
}

export interface WritesDeps {
  readonly recorder: ClientRecorder;
  nowMs(): number;
  count(counterName: string): void;
  reportViolation(text: string): void;
  /** Called when a write has been applied. */
  onApplied(write: TrackedWrite, outcome: Outcome): void;
  /** Called when a write was rejected without being applied. It is resent on a new connection. */
  onRejected(code: ErrorCode): void;
}

/** Error codes after which a session's write is still unacknowledged and must be resent. */
const RESEND_ERROR_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'WINDOW_FULL',
]);
/**
 * Returns whether a rejected write must be resent. An error about the target session of a revoke is
 * a final result instead.
 */
function needsResend(body: CommandBody, { code, detail }: RejectedOutcome): boolean {
  const isAboutOtherSession = body.kind === 'revokeSession' && detail !== '';
  return RESEND_ERROR_CODES.has(code) && !isAboutOtherSession;
}

/** Error codes that a client which follows the protocol never receives. */
const PROTOCOL_VIOLATION_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SEQ_REUSED',
  'RESULT_DROPPED',
  'WRONG_SECRET',
  'NO_SESSION',
  'INVALID_ARGUMENT',
]);
const REQUEST_TIMEOUT_MS = 3_000;

export class Writes {
  readonly #deps: WritesDeps;
  readonly #unacknowledged: TrackedWrite[] = [];
  /** The writes, in a session or not, whose caller has not received a result yet. */
  readonly #waiting = new Set<TrackedWrite>();
  #lastSeq = 0;

  constructor(deps: WritesDeps) {
    this.#deps = deps;
  }

  /** The session's unacknowledged writes, in sequence order. */
  get unacknowledged(): readonly TrackedWrite[] {
    return this.#unacknowledged;
  }

  get nextSeq(): number {
    return this.#lastSeq + 1;
  }

  /** The lowest sequence number without an outcome. All writes below it have been acknowledged. */
  get firstUnacknowledgedSeq(): number {
    return this.#unacknowledged[0]?.seq ?? this.nextSeq;
  }

  /**
   * Starts a write. With `session` 0, it is outside any session, and a lost connection leaves its
   * outcome unknown.
   */
  begin(body: CommandBody, session: number, timeoutMs: number): TrackedWrite {
    const { recorder, nowMs, count } = this.#deps;
    const seq = session === 0 ? 0 : ++this.#lastSeq;
    const operation = { type: 'change', body } as const;
    const sentAtMs = nowMs();
    const base = { type: 'write', timeoutMs: REQUEST_TIMEOUT_MS, kind: body.kind } as const;
    const write: TrackedWrite = {
      seq,
      body,
      sentAtMs,
      deadlineMs: sentAtMs + timeoutMs,
      request: { ...base, body: encodeBody(body), seq },
      record: recorder.begin(operation, { session, seq, timeoutMs }),
      isCompleted: false,
      outcome: undefined,
      revision: 0,
    };
    if (seq > 0) this.#unacknowledged.push(write);
    this.#waiting.add(write);
    count('operations');
    return write;
  }

  /** Returns the request to send on a connection, and the handler for its reply. */
  createRequest(write: TrackedWrite, link: Link): readonly [UnsentRequest, ReplyCallback] {
    return [write.request, (reply) => this.#handleReply(write, reply, link)];
  }

  /**
   * Builds a request that simulates a long-delayed write, with a sequence number that the session
   * has not used yet.
   */
  createDelayedRequest(body: CommandBody): UnsentRequest {
    const base = { type: 'write', timeoutMs: REQUEST_TIMEOUT_MS, kind: body.kind } as const;
    return { ...base, body: encodeBody(body), seq: this.nextSeq };
  }

  /** Fails every write whose deadline has passed with TIMEOUT. */
  tick(): void {
    const nowMs = this.#deps.nowMs();
    for (const write of this.#waiting)
      if (nowMs >= write.deadlineMs)
        this.#complete(write, { type: 'failure', code: 'TIMEOUT', outcome: 'unknown' });
  }

  /** Fails all unacknowledged writes after the session has ended. Their outcome stays unknown. */
  endAll(): void {
    for (const write of this.#unacknowledged)
      this.#complete(write, { type: 'failure', code: 'SESSION_EXPIRED', outcome: 'unknown' });
  }

  #handleReply(write: TrackedWrite, reply: Reply | undefined, link: Link): void {
    if (reply?.type === 'outcome') return this.#handleOutcome(write, reply, link);
    if (write.seq === 0) return this.#failSessionlessWrite(write, reply);
    if (reply?.type === 'failure') this.#deps.onRejected(reply.code);
  }

  #failSessionlessWrite(write: TrackedWrite, reply: Reply | undefined): void {
    const { code, outcome } =
      reply?.type === 'failure' ? reply : ({ code: 'CLOSED', outcome: 'unknown' } as const);
    this.#complete(write, { type: 'failure', code, outcome });
  }

  #handleOutcome(
    write: TrackedWrite,
    reply: Reply & { readonly type: 'outcome' },
    link: Link,
  ): void {
    const { outcome, revision } = reply;
    if (outcome.type === 'refused') {
      if (write.seq > 0 && needsResend(write.body, outcome))
        return link.isAbandoned ? undefined : this.#deps.onRejected(outcome.code);
      if (PROTOCOL_VIOLATION_CODES.has(outcome.code))
        this.#deps.reportViolation(
          `${write.body.kind} with seq ${write.seq} was rejected: ${outcome.code}`,
        );
    }
    if (write.outcome !== undefined) return this.#checkDuplicateResponse(write, outcome, revision);
    write.outcome = outcome;
    write.revision = revision;
    const index = this.#unacknowledged.indexOf(write);
    if (index >= 0) this.#unacknowledged.splice(index, 1);
    this.#complete(write, { type: 'outcome', outcome, revision });
    this.#deps.onApplied(write, outcome);
  }

  /** Checks that the response to a resent write equals the first response (guarantee C6). */
  #checkDuplicateResponse(write: TrackedWrite, outcome: Outcome, revision: number): void {
    const { seq } = write;
    if (revision !== write.revision || outcome.type !== write.outcome!.type)
      this.#deps.reportViolation(
        `seq ${seq} got two different responses: at revisions ${write.revision} and ${revision}`,
      );
  }

  #complete(write: TrackedWrite, result: RecordedResult): void {
    if (write.isCompleted) return;
    write.isCompleted = true;
    this.#waiting.delete(write);
    write.record.end(result);
  }
}
