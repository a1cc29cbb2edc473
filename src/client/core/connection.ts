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

import type * as wire from '../../common/gen/index.js';
import { backoffDelayMs } from '../../common/lib/backoff.js';
import type { Time } from '../../common/lib/environment.js';
import { invalidArgument, messageWithoutCode, RollcallError } from '../../common/model/errors.js';
import { REQUEST_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import type { Delegator } from '../../common/model/session.js';
import type { InstanceSignal } from '../../common/model/shared-penalty.js';
import { fromErrorDetail, wasNotApplied } from '../../common/rpc/error-conversion.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import type { CallOptions, ClientLogger } from '../types.js';
import type { Entropy } from './entropy.js';
import {
  abortedError,
  classifyErrorResponse,
  clientClosedError,
  epochChangedError,
  isMemberAtFault,
  operationTimeoutError,
  poisonRequestError,
  sessionEndedError,
  toLateWriteError,
  unreachableError,
  withOutcome,
} from './errors.js';
import { AuthErrorTracker } from './log.js';
import { Operation, type OperationMessage, type OperationPlan } from './operation.js';
import { Outbox } from './outbox.js';
import type { ObservedRevision } from './requests.js';
import { getResponseRevision } from './responses.js';
import { logSessionStateChanges, type SessionConfig, SessionManager } from './session.js';
import { SessionStream, type SessionStreamDeps } from './session-stream.js';
import { ShareStreams } from './share-streams.js';
import { getQueueWaitMs } from './silence-detector.js';
import { createKeepAlive, createTickScheduler, DeadlineTimer, REQUEST_BACKOFF } from './timers.js';
import { isSignal, validateTimeout } from './validate-arguments.js';
import { WatchSet } from './watch-set.js';

export interface ConnectionOptions extends SessionStreamDeps {
  readonly entropy: Entropy;
  readonly session: SessionConfig;
  /** The timeout of the calls that have none of their own, if the application has set one. */
  readonly timeoutMs: number | undefined;
  readonly failFast: boolean;
  /** Human-readable description of the client, attached to its session. */
  readonly label: string;
  readonly delegator?: Delegator | undefined;
  /**
   * If set, a token that the cluster does not accept counts as a denial of every watch. The function
   * removes the lists that the client has saved.
   */
  readonly removeSavedLists?: (() => void) | undefined;
  readonly log: ClientLogger;
}

const CLOSE_TIMEOUT_MS = 1_000;
/**
 * Watches up to this size share a frame with calls. A member accepts 64 KiB more than the largest
 * request, which also leaves room for a frame's unwatch messages.
 */
const SHARED_FRAME_WATCH_BYTES_MAX = 16 * 1024;
/**
 * Number of SEQ_GAP errors (a write's sequence number is ahead of what the cluster expects) after
 * which the client abandons its session.
 */
const SEQ_GAP_RETRIES_MAX = 4;
/**
 * Idle timeout after which an unused stream is closed, so that it does not keep the process alive.
 */
const IDLE_TIMEOUT_MS = 10_000;

export class Connection {
  readonly sessionManager: SessionManager;
  readonly seen: ObservedRevision;
  readonly #options: ConnectionOptions;
  readonly #time: Time;
  readonly #outbox = new Outbox();
  readonly watches: WatchSet;
  readonly shares = new ShareStreams(() => this.#scheduleFlush());
  readonly #stream: SessionStream;
  /** Logs that the cluster refuses the client, which no caller would learn of. */
  readonly #refusals: AuthErrorTracker;
  readonly #timer: DeadlineTimer;
  readonly #keepAlive: (isNeeded: boolean) => void;
  /** Schedules a flush, so that all calls of one event-loop iteration are sent in one frame. */
  readonly #scheduleFlush = createTickScheduler(() => this.#flush());
  readonly #removeEpochListener: () => void;
  /**
   * `open` accepts calls. `closing` rejects new calls and closes the session. An error means that
   * the connection has ended permanently, and gives the cause.
   */
  #state: 'open' | 'closing' | RollcallError = 'open';
  #closePromise: Promise<void> | undefined;
  /**
   * After a member rejects a call with a retryable error, sending pauses until this time, so that
   * later calls do not overtake the retry.
   */
  #pausedUntilMs = 0;
  #lastUsedAtMs: number;
  /**
   * When the timer last began to check the session and the watches. Every later deadline needs the
   * timer, even if it has passed since: a timer may fire just before its deadline.
   */
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  #isAwaitingClusterCheck = false;
  /**
   * The reported end of a lazy session. It takes effect after the responses to the session's
   * writes, which say whether those were applied.
   */
  #pendingSessionEnd: RollcallError | undefined;
  /** If true, `close` leaves the session open. */
  isDetached = false;
  /** The IDs of the instances with a shared penalty by service, as sent on the current stream. */
  readonly penalties = new Map<string, ReadonlySet<string>>();
  /** Receives the member's pings for the instances of the session. */
  onPing: ((instance: wire.InstanceName) => void) | undefined;

  constructor(options: ConnectionOptions) {
    const { clientState, time, session, label, delegator, entropy, log } = options;
    this.#options = options;
    this.#time = time;
    this.#refusals = new AuthErrorTracker(log, {});
    this.seen = clientState.cluster;
    const owner = { label, ...(delegator && { delegator }) };
    this.sessionManager = new SessionManager(session, owner, entropy);
    // Nobody waits for the close of a lost session, so it does not keep the process alive.
    const isCleanup = session.lost !== undefined;
    this.#keepAlive = isCleanup ? () => undefined : createKeepAlive(time);
    if (!session.isLazy && !isCleanup) logSessionStateChanges(this.sessionManager, log);
    this.#lastUsedAtMs = time.nowMs();
    const onChanged = this.#scheduleFlush;
    this.#timer = new DeadlineTimer(time, (wasPaused, lateMs) => this.#onTimer(wasPaused, lateMs));
    this.#stream = new SessionStream(options, {
      onItem: (item) => this.#onItem(item),
      onFrameDone: () => {
        this.#refusals.clear();
        if (this.#outbox.hasUnsent) onChanged();
        else this.#armTimer(this.#stream.activity.lastFrameAtMs);
      },
      onSlowTransfer: () => this.#onSlowTransfer(),
      onDrain: onChanged,
      onProtocolError: (error) => this.#onProtocolError(error),
      onAuthFailure: (error) => this.#onAuthFailure(error),
      onDisconnected: () => {
        this.#resetStreamState();
        if (this.#isInUse) onChanged();
      },
    });
    const { activity } = this.#stream;
    this.watches = new WatchSet({ ...options, seen: this.seen, activity, onChanged });
    this.#removeEpochListener = clientState.cluster.onEpochChange(() => this.#onEpochChanged());
    if (!session.isLazy) onChanged();
  }

  /**
   * The error that permanently ended the connection (closed or session lost), or undefined while it
   * is usable.
   */
  get endError(): RollcallError | undefined {
    return typeof this.#state === 'string' ? undefined : this.#state;
  }

  /**
   * Returns true if the connection has ended. It checks the clock directly, because after a process
   * pause this may run before the overdue timers fire.
   */
  hasEnded(): boolean {
    const isLost = this.endError === undefined && this.sessionManager.tick(this.#time.nowMs());
    if (isLost)
      this.#loseSession(
        sessionEndedError('the cluster did not respond within the session timeout'),
      );
    return this.endError !== undefined;
  }

  /** Makes the open session LOST. It stays in the cluster until it is closed or expires. */
  abandon(error: RollcallError): void {
    if (this.hasEnded()) return;
    this.sessionManager.giveUp();
    this.#loseSession(error);
  }

  /** True while an unanswered request to open the session may have registered an instance. */
  get hasFirstRegistration(): boolean {
    return this.#outbox.hasFirstRegistration;
  }

  call<T>(plan: OperationPlan<T>, options: CallOptions = {}): Promise<T> {
    const { timeoutMs = this.#options.timeoutMs } = options;
    const operation = new Operation<T>(plan, timeoutMs, this.#options.clientState.outageTimeoutMs);
    const promise = operation.createPromise();
    const rejection = this.#getRejection(operation.timeoutMs, options.signal);
    if (rejection !== undefined) operation.fail(rejection);
    else this.#accept(operation as Operation, options.signal);
    return promise;
  }

  /**
   * Sends a call statistics report if the stream is established and has no backpressure. Otherwise
   * returns false without invoking `buildReport`.
   */
  sendCallReport(buildReport: () => Outgoing<wire.CallReport>): boolean {
    const canSendReport = this.#stream.hasReceivedFrame && this.#stream.canSend;
    if (canSendReport) this.#stream.send({ operations: [], calls: buildReport() });
    return canSendReport;
  }

  /**
   * Sends a poll report if the stream is established and has no backpressure. `takePolls` is called
   * only then, with a value that identifies the stream.
   */
  sendPollReport(takePolls: (stream: object) => readonly wire.PollInterval[]): void {
    const stream = this.#stream.establishedStream;
    if (stream === undefined || !this.#stream.canSend) return;
    const polls = takePolls(stream);
    if (polls.length > 0) this.#stream.send({ operations: [], polls });
  }

  /** Identifies the stream, if it is established and has no backpressure. */
  get writableStream(): object | undefined {
    return this.#stream.canSend ? this.#stream.establishedStream : undefined;
  }

  /** Sends a report of active requests. There must be a `writableStream`. */
  sendActiveRequests(instances: readonly wire.InstanceRequests[]): void {
    this.#stream.send({ operations: [], activeRequests: { instances } });
  }

  /** Sends a signal for a shared penalty, or drops it if there is no `writableStream`. */
  sendSignal(signal: InstanceSignal): void {
    if (this.writableStream) this.#stream.send({ operations: [], signals: [signal] });
  }

  describe() {
    const session = this.sessionManager.describe(
      this.#time.nowMs(),
      this.#outbox.unresolvedWriteCount,
    );
    return { session, watches: this.watches.describe() };
  }

  /**
   * Returns the most specific known cause of a failure, or else a TIMEOUT error with
   * `timeoutMessage`.
   */
  getFailureCause(timeoutMessage: string): RollcallError {
    const cause = this.endError?.code === 'CLOSED' ? undefined : this.endError;
    return (
      cause ?? this.#options.clientState.lastError ?? new RollcallError('TIMEOUT', timeoutMessage)
    );
  }

  /** Closes the connection and its session, if any. Pending calls fail. */
  close(): Promise<void> {
    this.#closePromise ??= this.#close();
    return this.#closePromise;
  }

  async #close(): Promise<void> {
    if (this.endError !== undefined) return;
    this.#state = 'closing';
    this.#outbox.giveUpAll(clientClosedError);
    this.watches.closeAll();
    const request = this.isDetached ? undefined : this.sessionManager.createCloseRequest();
    if (request !== undefined) {
      const operation = new Operation(request, CLOSE_TIMEOUT_MS);
      const responsePromise = operation.createPromise();
      this.#accept(operation as Operation);
      // Ignore errors: a session that cannot be closed now expires after its timeout.
      await responsePromise.catch(() => undefined);
    }
    this.#finish(clientClosedError());
    this.sessionManager.markClosed();
  }

  /**
   * Returns the error with which a new call must be rejected, or undefined if it can be accepted.
   */
  #getRejection(timeoutMs: number, signal: AbortSignal | undefined): RollcallError | undefined {
    if (this.#state !== 'open') return this.endError ?? clientClosedError();
    const validationError = validateTimeout(timeoutMs);
    if (validationError !== undefined) return invalidArgument(validationError);
    if (!isSignal(signal)) return invalidArgument('signal must be an AbortSignal');
    if (signal?.aborted === true) return abortedError(signal);
    if (this.#outbox.isFull) return new RollcallError('OVERLOADED', 'too many pending calls');
    return undefined;
  }

  #accept(operation: Operation, signal?: AbortSignal): void {
    this.#timer.fireBy(this.#outbox.add(operation, this.#time.nowMs(), signal));
    this.#scheduleFlush();
  }

  #flush(): void {
    if (this.endError !== undefined) return;
    const { clientState } = this.#options;
    const nowMs = this.#time.nowMs();
    if (this.#isInUse) this.#connect(nowMs);
    if (clientState.isClusterVerified) {
      this.#send(nowMs);
    } else if (!this.#isAwaitingClusterCheck) {
      this.#isAwaitingClusterCheck = true;
      clientState.onceClusterVerified((error) => this.#onClusterCheckDone(error));
    }
    this.#armTimer(nowMs);
  }

  get #isInUse(): boolean {
    return !this.#outbox.isEmpty || this.watches.size > 0 || !this.sessionManager.config.isLazy;
  }

  #connect(nowMs: number): void {
    const { failFast, clientState } = this.#options;
    const queueWaitMs = getQueueWaitMs(!this.#outbox.isEmpty, this.sessionManager.timeoutMs);
    const waitMs = this.#stream.connect(nowMs, queueWaitMs);
    if (this.#stream.isOpen || waitMs === Number.POSITIVE_INFINITY) return;
    if (failFast && clientState.mayFailFast)
      this.#outbox.giveUpAll((outcome) => unreachableError(outcome, clientState.lastError));
    this.#timer.fireBy(nowMs + waitMs);
  }

  /** Sends pending operations and session heartbeats until the stream signals backpressure. */
  #send(nowMs: number): void {
    const { sessionManager } = this;
    const { isForRegistrations, isResumable, graceMs } = sessionManager.config;
    const bookmarkOnTouch = isForRegistrations === true;
    const outlivesClient = isResumable === true && graceMs === 0;
    while (this.#stream.canSend) {
      const operations = this.#takeNextOperations(nowMs);
      const touch = this.#takeTouch(nowMs);
      if (operations.length === 0 && touch === 0) return;
      const ackedSeq = sessionManager.isAttached ? this.#outbox.ackedSeq : 0;
      this.#stream.send({
        operations,
        ackedSeq,
        touch,
        ...(bookmarkOnTouch && { bookmarkOnTouch }),
        ...(outlivesClient && { outlivesClient }),
        ...(this.onPing && operations.length > 0 && { answersPings: true }),
        // A client that only watches has no session that could carry its label.
        ...(operations.some(({ watch }) => watch !== undefined) && {
          label: this.#options.label,
          withPenalties: true,
        }),
      });
    }
  }

  /**
   * Returns the number of the heartbeat that is due, or 0. While a large message of any stream could
   * delay it or its acknowledgement, a copy takes another connection.
   */
  #takeTouch(nowMs: number): number {
    const { sessionManager } = this;
    const touch = sessionManager.takeTouch(nowMs, this.#outbox.inFlightCount > 0);
    const { secret, timeoutMs } = sessionManager;
    if (touch > 0 && this.#options.clientState.hasSlowTransferWithin(timeoutMs))
      void this.#stream.sendTouchSeparately({ secret, touch }, timeoutMs);
    return touch;
  }

  #onSlowTransfer(): void {
    const nowMs = this.#time.nowMs();
    this.#outbox.recordSlowTransfer(nowMs);
    if (this.#stream.canSend) return;
    // Only the end of the stream keeps the rest of a message from the member (guarantee C8).
    if (this.#outbox.isLastWriteAbandoned) return this.#restart(0);
    // Under backpressure, no flush sends a heartbeat.
    const touch = this.#takeTouch(nowMs);
    if (touch > 0) this.#stream.send({ operations: [], touch });
  }

  /**
   * Builds the next frame. Watches come first because they need no session, then the session
   * handshake, then the calls that depend on the session.
   */
  #takeNextOperations(nowMs: number): OperationMessage[] {
    const { sessionManager } = this;
    const outbox = this.#outbox;
    const watches = this.watches;
    const takeId = (): number => outbox.takeId();
    const share = sessionManager.isAttached ? this.shares.takeMessage(takeId) : undefined;
    if (share !== undefined) return [share];
    const isPaused = nowMs < this.#pausedUntilMs || sessionManager.isHandshaking;
    outbox.shedLateOperations(nowMs, this.#createTimeoutError);
    // A close request only needs an attached session, even one that cannot accept writes yet.
    const canWrite =
      this.#state === 'closing' ? sessionManager.isAttached : sessionManager.canWrite;
    if (!isPaused && outbox.hasNext(canWrite)) watches.restartBeforeCalls();
    const { messages, bytes } = watches.takeMessages(takeId);
    if (isPaused || watches.delaysCalls || bytes > SHARED_FRAME_WATCH_BYTES_MAX) return messages;
    // The session must be attached before any ordered request. A lazy session is opened only on the
    // first write, because reads do not need one.
    if (!sessionManager.isAttached && (!sessionManager.config.isLazy || outbox.nextIsWrite)) {
      const canRegister = sessionManager.canOpenWithRegistration;
      const registration = canRegister ? outbox.takeFirstRegistration() : undefined;
      const id = takeId();
      // Use the maximum timeout. If a busy member timed out the handshake, the retry would block
      // all queued calls again.
      const timeoutMs = REQUEST_TIMEOUT_MS_MAX;
      sessionManager.dropStoredIfForeign(this.seen.clusterEpoch);
      const handshake = sessionManager.startHandshake(id, nowMs, registration);
      messages.push({ id, seq: 0, timeoutMs, ...handshake });
      return messages;
    }
    const callMessages = outbox.takeFrame({ nowMs, canWrite });
    return messages.length === 0 ? callMessages : [...messages, ...callMessages];
  }

  #onItem(item: Partial<wire.StreamItem>): void {
    const { response, watch, touched, bookmark, live, stale, ended } = item;
    if (response !== undefined) this.#onResponse(response);
    else if (watch?.response !== undefined) this.watches.receive(watch.id, watch.response);
    else if (touched !== undefined) this.sessionManager.onTouchAcked(touched, this.#time.nowMs());
    // Both `bookmark` and `live` messages mean that the member is in contact with the leader and
    // has delivered all watch events up to the given revision.
    else if (bookmark !== undefined) this.watches.confirm(bookmark);
    else if (live !== undefined) this.watches.confirm(live);
    else if (stale !== undefined) this.watches.onStale(stale.ageMs);
    else if (ended !== undefined) this.#onSessionEnded(ended.cause);
    else if (item.share !== undefined) this.shares.onItem(item.share);
    else if (item.ping !== undefined) this.onPing?.(item.ping);
    else if (item.penalties !== undefined) this.#onPenalties(item.penalties);
    if (response?.watching === true) this.watches.stopUnlessAdopted(response.id);
    if (this.#pendingSessionEnd !== undefined && this.#outbox.areWritesResolved)
      this.#loseSession(this.#pendingSessionEnd);
  }

  #onPenalties({ service, ids }: wire.Penalties): void {
    if (ids.length === 0) this.penalties.delete(service);
    else this.penalties.set(service, new Set(ids));
  }

  #onResponse(response: wire.OperationResponse): void {
    this.watches.onResponse(response.id);
    if (this.sessionManager.isHandshakeResponse(response.id))
      return this.#onHandshakeResponse(response);
    const operation = this.#outbox.takeInFlight(response.id, this.#stream.activity.lastFrameAtMs);
    if (operation === undefined) {
      if (this.shares.onResponse(response, this.#stream.endpoint)) return;
      if (response.error === undefined) return;
      this.watches.onRejected(response.id, response.error, this.#stream.endpoint);
    } else if (response.error !== undefined) {
      this.#onFailure(operation, response.error);
    } else {
      const revision = getResponseRevision(response);
      if (revision > this.seen.revision) this.seen.revision = revision;
      const needsWatchOrdering = operation.isAwaited && !operation.isSessionlessWrite;
      // If watch events up to this revision have not been delivered yet, the response must not
      // reach the caller first. Resend this operation (which returns the same result) and all later
      // ones.
      if (needsWatchOrdering && this.watches.isOvertakenBy(revision))
        this.#outbox.rewindTo(operation);
      else this.#outbox.settle(operation, response);
    }
  }

  #onHandshakeAccepted(response: wire.OpenSessionResponse, envelope: wire.OperationResponse): void {
    const { sessionManager } = this;
    // A client with one endpoint learns the cluster epoch only from its first response.
    if (sessionManager.dropStoredIfForeign(this.seen.clusterEpoch)) return this.#restart(0);
    if (sessionManager.dropReusedIfWritten(response.lastSeq)) return this.#restart(0);
    if (sessionManager.config.lost !== undefined && this.#outbox.isEmpty)
      this.#outbox.resumeAfter(response.lastSeq);
    if (sessionManager.config.isResumable === true) {
      if (sessionManager.id === undefined) this.#outbox.resumeAfter(response.lastSeq);
      // Another process has written in the session, so this one's numbers are no longer valid.
      else if (!this.#outbox.hasAssigned(response.lastSeq)) return this.#loseSession(movedError());
    }
    sessionManager.onHandshakeAccepted(response, this.#time.nowMs());
    // After a slow handshake the session may have expired, so the result is requested again.
    const register = sessionManager.canWrite ? response.register : undefined;
    this.seen.revision = Math.max(this.seen.revision, register?.revision ?? 0);
    this.#outbox.onSessionOpened(response.lastSeq, register && { ...envelope, register });
    this.#scheduleFlush();
  }

  #onHandshakeResponse(response: wire.OperationResponse): void {
    if (response.open !== undefined) return this.#onHandshakeAccepted(response.open, response);
    const detail = response.error;
    if (detail !== undefined && wasNotApplied(detail)) this.#outbox.onOpenRejected();
    if (detail?.code === 'QUOTA_EXCEEDED' && this.sessionManager.config.isLazy) {
      // A full cluster must still accept deletes. The next write tries to open a session again.
      this.sessionManager.markLost();
      this.#outbox.convertWritesToSessionless();
      return this.#scheduleFlush();
    }
    // The stored session belongs to another namespace.
    if (detail?.code === 'WRONG_SECRET' && this.sessionManager.dropStored())
      return this.#restart(0);
    const errorAction = detail === undefined ? 'resend' : classifyErrorResponse(detail, true);
    // Add jitter to the member's retry delay, because it rejects many handshakes at once.
    const retryAfterMs = detail?.retryAfterMs ?? 0;
    const waitMs = Math.max(
      retryAfterMs + this.#options.random.below(retryAfterMs + 1),
      this.#getBackoffMs(this.sessionManager.onHandshakeRejected()),
    );
    if (errorAction === 'session-ended' || errorAction === 'final') {
      const error = fromErrorDetail(detail!, this.#stream.endpoint);
      if (this.sessionManager.id === undefined) this.#outbox.rejectWrites(error);
      this.#loseSession(error, waitMs);
    } else this.#restart(waitMs);
  }

  #onFailure(operation: Operation, detail: wire.ErrorDetail): void {
    const lateError = toLateWriteError(operation, detail);
    if (lateError !== undefined) return this.#outbox.fail(operation, lateError);
    const isTransaction = operation.message.transact !== undefined;
    const error = fromErrorDetail(detail, this.#stream.endpoint, isTransaction);
    const errorAction = classifyErrorResponse(detail, operation.isWrite);
    const isSeqOutOfSync =
      detail.code === 'SEQ_GAP' && operation.rejectionCount >= SEQ_GAP_RETRIES_MAX;
    // If the member is at fault, all in-flight operations are resent to another member, as if it
    // had died.
    const isMemberFault = isMemberAtFault(detail.code);
    const isInOrder = this.#outbox.canResendInOrder(operation);
    const canResend = operation.isAtMostOnce
      ? isInOrder && wasNotApplied(detail)
      : isInOrder || isMemberFault;
    if ((errorAction === 'session-ended' || isSeqOutOfSync) && operation.isWrite) {
      const hasNextSession = this.sessionManager.config.isLazy && this.#state === 'open';
      if (hasNextSession && wasNotApplied(detail)) this.#outbox.withdrawWritesFrom(operation);
      this.#loseSession(error);
    } else if (errorAction === 'moved' && operation.isWrite) this.#onSessionEnded('moved');
    else if (errorAction === 'resend' && canResend) {
      const backoffMs = this.#getBackoffMs(operation.rejectionCount);
      this.#pausedUntilMs = this.#time.nowMs() + Math.max(detail.retryAfterMs, backoffMs);
      this.#outbox.resend(operation);
      if (isMemberFault) this.#stream.reportFault();
      this.#scheduleFlush();
    } else this.#outbox.fail(operation, error);
  }

  #getBackoffMs(failures: number): number {
    return backoffDelayMs(REQUEST_BACKOFF, failures, this.#options.random);
  }

  #onProtocolError(cause: RollcallError): void {
    this.watches.onProtocolError(cause);
    const operation = this.#outbox.isolatePoisonOperation();
    if (operation === undefined) return;
    const error = poisonRequestError(operation, cause);
    if (!this.#outbox.discard(operation, error)) this.#loseSession(error);
  }

  /**
   * Handles an authentication or permission failure. Pending calls and new watches fail
   * immediately. Established watches and sessions are kept, because the client may get a new token
   * or its roles back at any moment. A session that is still refused after its timeout is lost.
   */
  #onAuthFailure(error: RollcallError): void {
    if (!this.#stream.hasReceivedFrame) this.#outbox.onOpenRejected();
    this.#outbox.giveUpAll((outcome) => withOutcome(error, outcome));
    this.watches.rejectUnestablished(error);
    const { config, id, mayHaveExpired } = this.sessionManager;
    // A stream that has worked may have ended because of a single watch.
    if (!this.#stream.hasReceivedFrame) {
      if (this.watches.size > 0 || (!config.isLazy && id !== undefined))
        this.#refusals.recordIfAuthError(error);
      this.#refuseWatches(error);
    }
    const isOverdue = mayHaveExpired.value || config.lost !== undefined;
    if (!config.isLazy && (id === undefined || isOverdue)) this.#loseSession(error);
  }

  #refuseWatches(error: RollcallError): void {
    const { removeSavedLists } = this.#options;
    if (removeSavedLists === undefined) return this.watches.onRefused(error);
    removeSavedLists();
    this.watches.onRefused(
      new RollcallError('DENIED', messageWithoutCode(error), { cause: error }),
    );
  }

  /**
   * Called when the check that all endpoints belong to one cluster completes. `error` is set if
   * they do not.
   */
  #onClusterCheckDone(error: RollcallError | undefined): void {
    this.#isAwaitingClusterCheck = false;
    if (this.endError !== undefined) return;
    if (error !== undefined) {
      this.#outbox.giveUpAll((outcome) => withOutcome(error, outcome));
      this.watches.rejectAll(error);
      if (!this.sessionManager.config.isLazy) this.#loseSession(error);
    }
    this.#scheduleFlush();
  }

  /** Called when the client has switched to another cluster epoch. */
  #onEpochChanged(): void {
    this.#outbox.rejectStaleEpochWrites(epochChangedError());
    this.watches.resetForNewEpoch();
    // Report this as an ordinary session loss, so that everything that depends on the session is
    // recreated.
    if (this.sessionManager.id === undefined) this.#restart(0);
    else this.#loseSession(sessionEndedError('the cluster was replaced or restored'));
  }

  /**
   * Resets per-stream state after the stream is gone, because in-flight requests will never get a
   * response.
   */
  #resetStreamState(): void {
    this.#pendingSessionEnd = undefined;
    this.#outbox.rewind();
    this.watches.onDetached();
    this.shares.onDetached();
    this.penalties.clear();
    this.sessionManager.onDetached(this.#time.nowMs());
  }

  #dropStream(): void {
    this.#stream.drop();
    this.#resetStreamState();
  }

  /** Reopens the stream to the same member, and pauses sending for `waitMs`. */
  #restart(waitMs: number): void {
    this.#dropStream();
    this.#pausedUntilMs = this.#time.nowMs() + waitMs;
    this.#scheduleFlush();
  }

  #onSessionEnded(cause: string): void {
    if (this.#state === 'closing') return;
    if (cause !== 'moved') {
      if (this.sessionManager.config.isLazy) this.#pendingSessionEnd = sessionEndedError(cause);
      else this.#loseSession(sessionEndedError(cause));
    } else if (
      this.sessionManager.id === undefined ||
      this.sessionManager.onMoved(this.#time.nowMs())
    ) {
      this.#restart(this.#getBackoffMs(2));
    } else this.#loseSession(movedError());
  }

  #loseSession(error: RollcallError, waitMs = 0): void {
    this.#outbox.onSessionLost(error);
    if (this.sessionManager.config.isLazy) {
      this.sessionManager.markLost();
      this.#restart(waitMs);
      return;
    }
    this.watches.failAll(error);
    this.#finish(error);
    this.sessionManager.markLost();
  }

  #finish(error: RollcallError): void {
    this.#state = error;
    this.#outbox.endAll(error);
    this.#dropStream();
    this.#timer.stop();
    this.#removeEpochListener();
    this.#stream.close();
    this.#keepAlive(false);
  }

  readonly #createTimeoutError = (operation: Operation): RollcallError =>
    operationTimeoutError(
      operation,
      this.#stream.hasReceivedFrame ? undefined : this.#options.clientState.lastError,
      this.#outbox.hasTransferredWithin(operation.timeoutMs, this.#time.nowMs()),
    );

  #onTimer(wasProcessPaused: boolean, lateMs: number): void {
    if (this.endError !== undefined) return;
    const nowMs = this.#time.nowMs();
    this.#checkedAtMs = nowMs;
    // Do not time out calls right after a process pause, because their responses may be buffered
    // but unread. The timer fires again immediately, after they are read.
    if (!wasProcessPaused) this.#outbox.expire(nowMs, this.#createTimeoutError);
    if (this.hasEnded()) return;
    if (wasProcessPaused) this.#stream.silence.onProcessPaused(lateMs, nowMs);
    if (this.#expectsBookmarks) this.watches.checkStaleness();
    if (this.#isInUse || this.#state === 'closing') this.#lastUsedAtMs = nowMs;
    if (nowMs >= this.#lastUsedAtMs + IDLE_TIMEOUT_MS) this.closeIfIdle();
    this.#flush();
  }

  /** True if the member sends periodic bookmarks, so that their absence indicates a failure. */
  get #expectsBookmarks(): boolean {
    return this.watches.size > 0 && this.sessionManager.config.isForRegistrations !== true;
  }

  /** Checks whether the member is silent. Returns the time of the next check. */
  #checkSilence(nowMs: number): number {
    const { isHandshaking, hasPendingTouch, timeoutMs } = this.sessionManager;
    return this.#stream.checkSilence(nowMs, {
      call:
        this.#outbox.inFlightCount > 0 ||
        this.shares.isAwaitingResponse ||
        (isHandshaking && !this.#outbox.isEmpty),
      acknowledgement: isHandshaking || hasPendingTouch || this.watches.isStarting,
      bookmarks: this.#expectsBookmarks,
      sessionTimeoutMs: timeoutMs,
    });
  }

  /**
   * Closes the stream if it is unused, so that it does not keep the process alive. The next call
   * opens a new stream.
   */
  closeIfIdle(): void {
    if (this.#isInUse || this.#state === 'closing' || !this.#stream.isOpen) return;
    this.#dropStream();
    if (!this.sessionManager.config.isLazy) return;
    // Let the session expire on its own. Sequence numbers are per session, so the next session
    // starts counting again.
    this.sessionManager.markLost();
    this.#outbox.onSessionLost(clientClosedError());
  }

  /** Sets the timer to the earliest pending deadline. */
  #armTimer(nowMs: number): void {
    const isInUse = this.#isInUse;
    if (isInUse) this.#lastUsedAtMs = nowMs;
    this.#keepAlive(isInUse && this.#options.clientState.state.value !== 'CLOSED');
    const { sessionManager } = this;
    const { canSend, isOpen, activity } = this.#stream;
    const awaitsStaleness = this.#expectsBookmarks && this.#checkedAtMs < activity.staleAtMs;
    this.#timer.fireBy(
      Math.min(
        this.#outbox.nextDueMs(),
        this.#checkSilence(nowMs),
        canSend ? sessionManager.touchDueMs : Infinity,
        // The session's next state change must be timed exactly: once the session timeout passes,
        // the leader may expire the session and release its locks.
        sessionManager.nextStateChangeMs(this.#checkedAtMs),
        nowMs < this.#pausedUntilMs ? this.#pausedUntilMs : Infinity,
        isOpen && !isInUse ? this.#lastUsedAtMs + IDLE_TIMEOUT_MS : Infinity,
        awaitsStaleness ? activity.staleAtMs : Infinity,
      ),
    );
  }
}

function movedError(): RollcallError {
  return new RollcallError('MOVED', 'the session was attached by another process');
}
