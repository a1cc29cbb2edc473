/**
 * A logical connection: a session stream to whichever member currently serves it. Calls are batched
 * into one frame per event-loop iteration, and responses arrive in order. If the member fails or
 * stops responding, all unresolved calls are resent to another member with the same sequence
 * numbers. Every call completes by its deadline, but a write that was already sent is still tracked
 * until its outcome is known.
 *
 * Invariant: nothing is sent until all endpoints are known to belong to one cluster, and no request
 * that contains a revision is sent to a different cluster epoch.
 */
import type * as wire from '../../gen/index.js';
import { delayMs } from '../../lib/backoff.js';
import type { Time } from '../../lib/environment.js';
import { RollcallError } from '../../model/errors.js';
import { REQUEST_TIMEOUT_MS_MAX } from '../../model/limits.js';
import { errorFrom } from '../../rpc/failure.js';
import type { Outgoing } from '../../rpc/message-types.js';
import type { CallOptions, ClientLogger } from '../types.js';
import {
  aborted,
  breaking,
  closed,
  isMemberAtFault,
  Operation,
  type OperationMessage,
  type OperationPlan,
  ofAnotherHistory,
  planProbe,
  revisionOf,
  type Seen,
  sessionEnded,
  tooLate,
  unreachable,
  verdictOf,
  wasNotApplied,
  withOutcome,
} from './operation.js';
import { Outbox } from './outbox.js';
import type { Entropy } from './random.js';
import { logSession, SessionKeeper, type SessionPlan } from './session.js';
import { SILENCE_CHECK_MS, StreamLink, type StreamTerms } from './session-stream.js';
import { Alarm, atTurnEnd, keepsAlive, REQUEST_BACKOFF } from './time.js';
import { isSignal, timeoutProblem } from './validate.js';
import { WatchSet } from './watch-set.js';

export interface ConnectionOptions extends StreamTerms {
  readonly entropy: Entropy;
  readonly session: SessionPlan;
  readonly timeoutMs: number;
  readonly failFast: boolean;
  /** Human-readable description of the client, attached to its session. */
  readonly label: string;
  readonly log: ClientLogger;
}

const CLOSE_MS_MAX = 1_000;
const PROBE_ANSWER_MS = 2_000;
/**
 * Number of SEQ_GAP rejections after which the session is abandoned, because the client and the
 * cluster disagree on the sequence number.
 */
const GAPS_MAX = 4;
/**
 * Idle timeout after which an unused stream is closed, so that it does not keep the process alive.
 */
const IDLE_MS_MAX = 10_000;

export class Connection {
  readonly keeper: SessionKeeper;
  readonly seen: Seen;
  readonly #options: ConnectionOptions;
  readonly #time: Time;
  readonly #outbox = new Outbox();
  readonly watches: WatchSet;
  readonly #stream: StreamLink;
  readonly #alarm: Alarm;
  readonly #keepAlive: (isNeeded: boolean) => void;
  /** Schedules a flush, so that all calls of one event-loop iteration are sent in one frame. */
  readonly #schedule = atTurnEnd(() => this.#flush());
  readonly #forgetCluster: () => void;
  /**
   * `open` accepts calls. `closing` rejects new calls and closes the session. An error means that
   * the connection has ended permanently, and gives the cause.
   */
  #state: 'open' | 'closing' | RollcallError = 'open';
  #closed: Promise<void> | undefined;
  /**
   * After a rejection, sending pauses until this time, so that later calls do not overtake the one
   * being retried.
   */
  #heldUntilMs = 0;
  #usedAtMs: number;
  #isUnsure = false;

  constructor(options: ConnectionOptions) {
    const { links, time, session, label, entropy, log } = options;
    this.#options = options;
    this.#time = time;
    this.seen = links.cluster;
    this.keeper = new SessionKeeper(session, label, entropy);
    this.#keepAlive = keepsAlive(time);
    if (!session.isLazy) logSession(this.keeper, log);
    this.#usedAtMs = time.nowMs();
    const changed = this.#schedule;
    this.#alarm = new Alarm(time, (wasStill) => this.#onAlarm(wasStill));
    this.#stream = new StreamLink(options, {
      item: (item) => this.#onItem(item),
      frameDone: () => this.#outbox.hasUnsent && changed(),
      drained: changed,
      garbled: (error) => this.#onGarbled(error),
      turnedAway: (error) => this.#onTurnedAway(error),
      left: () => {
        this.#detached();
        if (this.#isWanted) changed();
      },
    });
    const { heard } = this.#stream;
    this.watches = new WatchSet({ ...options, seen: this.seen, heard, changed });
    this.#forgetCluster = links.cluster.onMove(() => this.#onMoved());
    if (!session.isLazy) changed();
  }

  /**
   * The error that permanently ended the connection (closed or session lost), or undefined while it
   * is usable.
   */
  get end(): RollcallError | undefined {
    return typeof this.#state === 'string' ? undefined : this.#state;
  }

  /**
   * Returns true if the connection has ended. It checks the clock directly, because after a process
   * pause this may run before the overdue timers fire.
   */
  hasEnded(): boolean {
    const isLost = this.end === undefined && this.keeper.tick(this.#time.nowMs());
    if (isLost) this.#loseSession(sessionEnded('the cluster did not respond within the session timeout'));
    return this.end !== undefined;
  }

  call<T>(plan: OperationPlan<T>, options: CallOptions = {}): Promise<T> {
    const { timeoutMs = this.#options.timeoutMs } = options;
    const operation = new Operation<T>(plan, timeoutMs);
    const promise = operation.promise();
    const refusal = this.#refusal(timeoutMs, options.signal);
    if (refusal !== undefined) operation.fail(refusal);
    else this.#accept(operation as Operation, options.signal);
    return promise;
  }

  /**
   * Sends a call statistics report if a verified member can accept it now. Otherwise returns false
   * without invoking `buildReport`.
   */
  tell(report: () => Outgoing<wire.CallReport>): boolean {
    const isHeard = this.#stream.wasHeard && this.#stream.canSend;
    if (isHeard) this.#stream.send({ operations: [], calls: report() });
    return isHeard;
  }

  describe() {
    const session = this.keeper.describe(this.#time.nowMs(), this.#outbox.changesSent);
    return { session, watches: this.watches.describe() };
  }

  /**
   * Returns the most specific known cause of a failure, or else a TIMEOUT error with
   * `timeoutMessage`.
   */
  failure(otherwise: string): RollcallError {
    const end = this.end?.code === 'CLOSED' ? undefined : this.end;
    return end ?? this.#options.links.lastError ?? new RollcallError('TIMEOUT', otherwise);
  }

  /** Closes the connection and its session, if any. Pending calls fail. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    if (this.end !== undefined) return;
    this.#state = 'closing';
    this.#outbox.giveUpAll(closed);
    this.watches.closeAll();
    const request = this.keeper.closeRequest();
    if (request !== undefined) {
      const operation = new Operation(request, CLOSE_MS_MAX);
      const answered = operation.promise();
      this.#accept(operation as Operation);
      // Ignore errors: a session that cannot be closed now expires after its timeout.
      await answered.catch(() => undefined);
    }
    this.#finish(closed());
    this.keeper.closed();
  }

  /**
   * Returns the error with which a new call must be rejected, or undefined if it can be accepted.
   */
  #refusal(timeoutMs: number, signal: AbortSignal | undefined): RollcallError | undefined {
    if (this.#state !== 'open') return this.end ?? closed();
    const problem = timeoutProblem(timeoutMs);
    if (problem !== undefined) return new RollcallError('INVALID_ARGUMENT', problem);
    if (!isSignal(signal)) return new RollcallError('INVALID_ARGUMENT', 'signal must be an AbortSignal');
    if (signal?.aborted === true) return aborted(signal);
    if (this.#outbox.isFull) return new RollcallError('OVERLOADED', 'too many pending calls');
    return undefined;
  }

  #accept(operation: Operation, signal?: AbortSignal): void {
    this.#alarm.by(this.#outbox.add(operation, this.#time.nowMs(), signal));
    this.#schedule();
  }

  // ---- Sending requests ----

  #flush(): void {
    if (this.end !== undefined) return;
    const { links } = this.#options;
    const nowMs = this.#time.nowMs();
    if (this.#isWanted) this.#connect(nowMs);
    if (links.isSure) {
      if (!this.#isAwaiting) this.#stream.beginSilence(nowMs);
      this.#send(nowMs);
    } else if (!this.#isUnsure) {
      this.#isUnsure = true;
      links.onceSure((error) => this.#onSure(error));
    }
    this.#arm(nowMs);
  }

  get #isWanted(): boolean {
    return !this.#outbox.isEmpty || this.watches.size > 0 || !this.keeper.plan.isLazy;
  }

  #connect(nowMs: number): void {
    const waitMs = this.#stream.connect(nowMs);
    if (this.#stream.isOpen) return;
    const { failFast, links } = this.#options;
    if (failFast && links.isExhausted)
      this.#outbox.giveUpAll((outcome) => unreachable(outcome, links.lastError));
    this.#alarm.by(nowMs + waitMs);
  }

  /** Sends pending operations and session heartbeats until the stream signals backpressure. */
  #send(nowMs: number): void {
    const { keeper } = this;
    while (this.#stream.canSend) {
      const operations = this.#nextOperations(nowMs);
      const touch = keeper.takeTouch(nowMs);
      if (operations.length === 0 && touch === 0) return;
      const ackedSeq = keeper.isAttached ? this.#outbox.ackedSeq : 0;
      this.#stream.send({ operations, ackedSeq, touch });
    }
  }

  /**
   * Builds the next frame. Watches come first because they need no session, then the session
   * handshake, then the calls that depend on the session.
   */
  #nextOperations(nowMs: number): OperationMessage[] {
    const { keeper } = this;
    const outbox = this.#outbox;
    const watches = this.watches;
    const takeId = (): number => outbox.takeId();
    const isHeld = nowMs < this.#heldUntilMs || keeper.isGreeting;
    outbox.giveUpLate(nowMs, this.#tooLate);
    // A close request only needs an attached session, even one that cannot accept writes yet.
    const canWrite = this.#state === 'closing' ? keeper.isAttached : keeper.canWrite;
    if (!isHeld && outbox.hasNext(canWrite)) watches.beforeCalls();
    const messages = watches.takeMessages(takeId);
    if (isHeld || watches.hasUnsent) return messages;
    // The session must be attached before any ordered request. A lazy session is opened only on the
    // first write, because reads do not need one.
    if (!keeper.isAttached && (!keeper.plan.isLazy || outbox.nextIsWrite)) {
      const id = takeId();
      // Use the maximum timeout. If a busy member timed out the handshake, the retry would block
      // all queued calls again.
      const timeoutMs = REQUEST_TIMEOUT_MS_MAX;
      messages.push({ id, seq: 0, timeoutMs, ...keeper.greet(id, nowMs) });
      return messages;
    }
    const frame = outbox.takeFrame({ nowMs, canWrite });
    const own = watches.followed(frame, takeId);
    return messages.length === 0 ? own : [...messages, ...own];
  }

  // ---- Handling responses ----

  #onItem({ response, watch, touched, bookmark, live, stale, ended }: wire.StreamItem): void {
    if (response !== undefined) this.#onResponse(response);
    else if (watch?.response !== undefined) this.watches.receive(watch.id, watch.response);
    else if (touched !== undefined) this.keeper.touched(touched, this.#time.nowMs());
    // Both `bookmark` and `live` mean that a leader is confirmed and all events up to the revision
    // were delivered.
    else if (bookmark !== undefined) this.watches.confirm(bookmark);
    else if (live !== undefined) this.watches.confirm(live);
    else if (stale !== undefined) {
      this.watches.doubt(stale.ageMs);
      this.#stream.leaveLeaderless();
    } else if (ended !== undefined) this.#onEnded(ended.cause);
  }

  #onResponse(response: wire.OperationResponse): void {
    this.watches.answered(response.id, response.error !== undefined);
    if (this.keeper.isGreetedBy(response.id)) return this.#onGreeted(response);
    const operation = this.#outbox.answered(response.id, this.#stream.heard.atMs);
    if (operation === undefined) {
      if (response.error === undefined) return;
      this.watches.refused(response.id, response.error, this.#stream.endpoint);
    } else if (response.error !== undefined) {
      this.#onFailure(operation, response.error);
    } else {
      const revision = revisionOf(response);
      if (revision > this.seen.revision) this.seen.revision = revision;
      const isSeen = operation.isAwaited && !operation.isAct;
      // The response would be delivered out of order with the watches. Resend this operation, which
      // returns the same result, and all later ones.
      if (isSeen && this.watches.isPassedBy(revision)) this.#outbox.rewindTo(operation);
      else this.#outbox.settle(operation, response);
    }
  }

  #onGreeted(response: wire.OperationResponse): void {
    if (response.open !== undefined) {
      this.keeper.greeted(response.open, this.#time.nowMs());
      this.#schedule();
      return;
    }
    const detail = response.error;
    const verdict = detail === undefined ? 'again' : verdictOf(detail, true);
    const waitMs = Math.max(detail?.retryAfterMs ?? 0, this.#backoffMs(this.keeper.refused()));
    if (verdict === 'over' || verdict === 'final') {
      const error = errorFrom(detail!, this.#stream.endpoint);
      if (this.keeper.id === undefined) this.#outbox.refuseChanges(error);
      this.#loseSession(error, waitMs);
    } else this.#restart(waitMs);
  }

  #onFailure(operation: Operation, detail: wire.ErrorDetail): void {
    const isTransaction = operation.message.transact !== undefined;
    const error = errorFrom(detail, this.#stream.endpoint, isTransaction);
    const verdict = verdictOf(detail, operation.isWrite);
    const isLostCount = detail.code === 'SEQ_GAP' && operation.refusals >= GAPS_MAX;
    // If the member is at fault, all in-flight operations are resent to another member, as if it
    // had died.
    const isFaulty = isMemberAtFault(detail.code);
    if ((verdict === 'over' || isLostCount) && operation.isWrite) this.#loseSession(error);
    else if (verdict === 'moved' && operation.isWrite) this.#onEnded('moved');
    else if (verdict === 'again' && (isFaulty || this.#outbox.keepsPlace(operation))) {
      const backoffMs = this.#backoffMs(operation.refusals);
      this.#heldUntilMs = this.#time.nowMs() + Math.max(detail.retryAfterMs, backoffMs);
      this.#outbox.sendAgain(operation, wasNotApplied(detail));
      if (isFaulty) this.#stream.leaveFaulty(error);
      this.#schedule();
    } else this.#outbox.fail(operation, error);
  }

  #backoffMs(failures: number): number {
    return delayMs(REQUEST_BACKOFF, failures, this.#options.random);
  }

  // ---- Failures and session loss ----

  #onGarbled(cause: RollcallError): void {
    const operation = this.#outbox.suspect();
    if (operation === undefined) return;
    const error = breaking(operation, cause);
    if (!this.#outbox.condemn(operation, error)) this.#loseSession(error);
  }

  /**
   * Handles an authentication or permission failure. Pending calls and new watches fail
   * immediately. Established watches and sessions are kept, because the client may get a new token
   * or its roles back at any moment.
   */
  #onTurnedAway(error: RollcallError): void {
    this.#outbox.giveUpAll((outcome) => withOutcome(error, outcome));
    this.watches.refuseNew(error);
    if (!this.keeper.plan.isLazy && this.keeper.id === undefined) this.#loseSession(error);
  }

  /**
   * Called when the check that all endpoints belong to one cluster completes. `error` is set if
   * they do not.
   */
  #onSure(error: RollcallError | undefined): void {
    this.#isUnsure = false;
    if (this.end !== undefined) return;
    if (error !== undefined) {
      this.#outbox.giveUpAll((outcome) => withOutcome(error, outcome));
      this.watches.refuseAll(error);
      if (!this.keeper.plan.isLazy) this.#loseSession(error);
    }
    this.#schedule();
  }

  /** Called when the client has switched to another cluster epoch. */
  #onMoved(): void {
    this.#outbox.refuseOutdated(ofAnotherHistory());
    this.watches.startOver();
    // Report this as an ordinary session loss, so that everything that depends on the session is
    // recreated.
    if (this.keeper.id === undefined) this.#restart(0);
    else this.#loseSession(sessionEnded('the cluster was replaced or restored'));
  }

  /**
   * Resets per-stream state after the stream is gone, because in-flight requests will never get a
   * response.
   */
  #detached(): void {
    this.#outbox.rewind();
    this.watches.detached();
    this.keeper.detached();
  }

  #drop(): void {
    this.#stream.drop();
    this.#detached();
  }

  /** Reopens the stream to the same member, and pauses sending for `waitMs`. */
  #restart(waitMs: number): void {
    this.#drop();
    this.#heldUntilMs = this.#time.nowMs() + waitMs;
    this.#schedule();
  }

  #onEnded(cause: string): void {
    if (this.#state === 'closing') return;
    if (cause !== 'moved') {
      this.#loseSession(sessionEnded(cause));
    } else if (this.keeper.id === undefined || this.keeper.moved(this.#time.nowMs())) {
      this.#restart(this.#backoffMs(2));
    } else this.#loseSession(new RollcallError('MOVED', 'the session was attached by another process'));
  }

  #loseSession(error: RollcallError, waitMs = 0): void {
    this.#outbox.sessionLost(error);
    if (this.keeper.plan.isLazy) {
      this.keeper.lost();
      this.#restart(waitMs);
      return;
    }
    this.watches.failAll(error);
    this.#finish(error);
    this.keeper.lost();
  }

  #finish(error: RollcallError): void {
    this.#state = error;
    this.#outbox.endAll(error);
    this.#drop();
    this.#alarm.stop();
    this.#forgetCluster();
    this.#stream.close();
    this.#keepAlive(false);
  }

  // ---- Timers ----

  readonly #tooLate = (operation: Operation): RollcallError =>
    tooLate(operation, this.#stream.wasHeard ? undefined : this.#options.links.lastError);

  #onAlarm(wasStill: boolean): void {
    if (this.end !== undefined) return;
    const nowMs = this.#time.nowMs();
    // Skip expiry after a process pause. The timer fires again immediately, so buffered responses
    // are read first.
    if (!wasStill) this.#outbox.expire(nowMs, this.#tooLate);
    if (this.hasEnded()) return;
    this.#stream.checkSilence(nowMs, this.#isAwaiting);
    this.#checkMember(nowMs, wasStill);
    if (this.#isWanted || this.#state === 'closing') this.#usedAtMs = nowMs;
    if (nowMs - this.#usedAtMs >= IDLE_MS_MAX) this.rest();
    this.#flush();
  }

  get #isAwaiting(): boolean {
    return this.#outbox.openCount > 0 || this.keeper.isGreeting || this.#stream.isConnecting;
  }

  /**
   * Probes a member that has gone quiet while watches or the session depend on it. A hung member
   * does not respond, which triggers failover.
   */
  #checkMember(nowMs: number, wasStill: boolean): void {
    const hasWatches = this.watches.size > 0;
    if (hasWatches) this.watches.checkAge();
    const isReliedOn = hasWatches || nowMs >= this.keeper.doubtDueMs;
    // A member reports a lost leader only once, possibly when no better member was reachable, so
    // retry the failover here.
    if (isReliedOn || this.#isAwaiting) this.#stream.leaveLeaderless();
    const isQuiet = nowMs >= this.#stream.heard.quietAtMs && !this.#isAwaiting;
    if (!isReliedOn || !isQuiet || !this.#stream.isOpen) return;
    // After a process pause, the member's response may be buffered but unread. Defer the probe to
    // the next timer tick, which is due soon.
    if (wasStill) return;
    this.#outbox.add(new Operation<unknown>(planProbe(), PROBE_ANSWER_MS), nowMs);
  }

  /**
   * Closes the stream if it is unused, so that it does not keep the process alive. The next call
   * opens a new stream.
   */
  rest(): void {
    if (this.#isWanted || this.#state === 'closing' || !this.#stream.isOpen) return;
    this.#drop();
    if (!this.keeper.plan.isLazy) return;
    // Let the session expire on its own. Sequence numbers are per session, so the next session
    // starts counting again.
    this.keeper.lost();
    this.#outbox.sessionLost(closed());
  }

  /** Sets the timer to the earliest pending deadline. */
  #arm(nowMs: number): void {
    const isWanted = this.#isWanted;
    if (isWanted) this.#usedAtMs = nowMs;
    this.#keepAlive(isWanted);
    const { keeper } = this;
    const soonestMs = nowMs + SILENCE_CHECK_MS;
    const dues = [this.#outbox.nextDueMs(), Math.max(soonestMs, keeper.touchDueMs)];
    // This deadline must be exact: after it, the leader may expire the session and release what it
    // owns.
    dues.push(keeper.believedUntilMs(nowMs));
    if (nowMs < this.#heldUntilMs) dues.push(this.#heldUntilMs);
    if (this.#isAwaiting) dues.push(soonestMs);
    if (this.#stream.isOpen) {
      const looks = [Math.max(this.#stream.heard.quietAtMs, keeper.doubtDueMs)];
      if (!isWanted) looks.push(this.#usedAtMs + IDLE_MS_MAX);
      if (this.watches.size > 0) looks.push(this.#stream.heard.nextLookMs(nowMs));
      dues.push(Math.max(soonestMs, Math.min(...looks)));
    }
    this.#alarm.by(Math.min(...dues));
  }
}
