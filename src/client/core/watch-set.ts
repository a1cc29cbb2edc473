/**
 * Manages the watches of one connection: which must still be started on the current stream, their
 * request IDs, retries after a rejection, and stream-wide events such as bookmarks and staleness.
 * Each watch records its own phase. The collections only index the phases (see `#setPhase`).
 */

import type * as wire from '../../common/gen/index.js';
import { backoffDelayMs } from '../../common/lib/backoff.js';
import type { Cancel, Random, Time } from '../../common/lib/environment.js';
import { realTimers } from '../../common/lib/time/system-clock.js';
import type { RollcallError } from '../../common/model/errors.js';
import { QUIET_MS_MAX } from '../../common/model/stream-liveness.js';
import { fromErrorDetail } from '../../common/rpc/error-conversion.js';
import { toFilterMessage } from '../../common/rpc/proto-conversions.js';
import type { WatchDescription } from '../types.js';
import { classifyErrorResponse, clientClosedError, poisonRequestError } from './errors.js';
import type { OperationBody, OperationMessage } from './operation.js';
import { FRAME_BYTES_MAX, FRAME_OPERATIONS_MAX } from './outbox.js';
import { measureOperation, type ObservedRevision, validateRequestSize } from './requests.js';
import { getWatchRevision } from './responses.js';
import type { StreamActivity } from './session-stream.js';
import { REQUEST_BACKOFF } from './timers.js';
import type { TreeWatch, WatchConnection, WatchPhase } from './watch.js';
import { WatchIsolation } from './watch-isolation.js';

export interface WatchSetOptions {
  readonly time: Time;
  readonly random: Random;
  readonly activity: StreamActivity;
  readonly seen: ObservedRevision;
  /** Called when there are new messages to send. */
  readonly onChanged: () => void;
}

/** A rejected watch backs off as long as a request that has failed this many times. */
const BACKOFF_ATTEMPTS = 4;
const OVERTAKES_MAX = 2;

export class WatchSet implements WatchConnection {
  readonly #options: WatchSetOptions;
  /** The cluster epoch of the last snapshot, and an upper bound on its start time. */
  #epochStart: { readonly epoch: string; readonly atMs: number } | undefined;
  readonly #pending = new Set<TreeWatch>();
  /**
   * Watches that are backing off after a temporary rejection. A call's response must not be
   * delivered before older events of a watch (guarantee W10). Such a watch is therefore restarted
   * before the next calls are sent, and a response that still arrives ahead of its events is
   * requested again. That happens only once, so that a member that keeps rejecting the watch cannot
   * block all calls.
   */
  readonly #backingOff = new Map<TreeWatch, { cancel: Cancel; mustPrecedeCalls: boolean }>();
  /** The starting and running watches. */
  readonly #byRequestId = new Map<number, TreeWatch>();
  #startingCount = 0;
  readonly #isolation = new WatchIsolation<TreeWatch>();
  #idsToUnwatch: number[] = [];
  /**
   * The member's STALE notice, until it confirms again. It is sent once per stream, and also applies
   * to watches that start later.
   */
  #staleNotice: { readonly ageMs: number; readonly receivedAtMs: number } | undefined;
  /** The error that permanently ended all watches, if any. */
  #fatalError: RollcallError | undefined;

  constructor(options: WatchSetOptions) {
    this.#options = options;
  }

  get clusterEpoch(): string {
    return this.#options.seen.clusterEpoch;
  }

  get size(): number {
    return this.#pending.size + this.#backingOff.size + this.#byRequestId.size;
  }

  /** True if a watch request has no response yet. */
  get isStarting(): boolean {
    return this.#startingCount > 0;
  }

  /** True if calls must wait, because watches are unsent or one may break the stream. */
  get delaysCalls(): boolean {
    return this.#pending.size > 0 || this.#idsToUnwatch.length > 0 || this.#isolation.isTesting;
  }

  describe(): WatchDescription[] {
    return this.#getAllWatches().map((watch) => watch.describe());
  }

  startWatch(watch: TreeWatch): void {
    const fatalError =
      this.#fatalError ?? validateRequestSize(measureOperation(createRequest(watch)));
    if (fatalError !== undefined) return realTimers.queueMicrotask(() => watch.fail(fatalError));
    const { time, activity, onChanged } = this.#options;
    if (this.size === 0) activity.onFirstWatch(time.nowMs());
    this.#setPhase(watch, 'pending');
    onChanged();
  }

  /** Binds a new watch to one that the member has started under the ID of a registration. */
  adopt(watch: TreeWatch, id: number): void {
    if (watch.phase !== 'pending') return;
    this.#setPhase(watch, 'running', id);
    watch.markEstablished();
  }

  /** Cancels a watch that the member has started for a registration whose result was not used. */
  stopUnlessAdopted(id: number): void {
    if (this.#byRequestId.has(id)) return;
    this.#idsToUnwatch.push(id);
    this.#options.onChanged();
  }

  stopWatch(watch: TreeWatch): void {
    this.#remove(watch);
    if (this.#fatalError === undefined) this.#options.onChanged();
  }

  #remove(watch: TreeWatch): void {
    if (isOnStream(watch.phase)) this.#idsToUnwatch.push(watch.requestId);
    this.#setPhase(watch, 'stopped');
  }

  /** Takes up to one frame of pending watch and unwatch messages. `bytes` is the size of the former. */
  takeMessages(takeId: () => number): { messages: OperationMessage[]; bytes: number } {
    const unwatchIds = this.#idsToUnwatch.splice(0, FRAME_OPERATIONS_MAX);
    const messages = unwatchIds.map(
      (id): OperationMessage => ({ ...createEnvelope(takeId()), unwatch: id }),
    );
    let bytes = 0;
    for (const watch of this.#pending) {
      const request = createRequest(watch);
      const requestBytes = measureOperation(request);
      const isFull = messages.length > 0 && bytes + requestBytes > FRAME_BYTES_MAX;
      if (isFull || messages.length >= FRAME_OPERATIONS_MAX) break;
      if (!this.#isolation.admit(watch, this.#startingCount)) break;
      this.#setPhase(watch, 'starting', takeId());
      messages.push({ ...createEnvelope(watch.requestId), ...request });
      bytes += requestBytes;
    }
    return { messages, bytes };
  }

  /** Handles a message that broke the stream. Fails a watch once it is known to be the cause. */
  onProtocolError(cause: RollcallError): void {
    const starting = [...this.#byRequestId.values()].filter(({ phase }) => phase === 'starting');
    const watch = this.#isolation.recordBreak(starting);
    watch?.cancel(poisonRequestError({ outcome: 'not-applied' }, cause));
  }

  receive(id: number, response: wire.WatchResponse): void {
    const isConfirmed = response.bookmark !== undefined || response.live !== undefined;
    this.#recordRevision(getWatchRevision(response), isConfirmed);
    if (response.snapshot !== undefined) this.#recordEpochAge(response.snapshot.epochAgeMs);
    const { activity, time } = this.#options;
    if (response.snapshot?.complete === false) activity.loadingAtMs = time.nowMs();
    this.onResponse(id);
    const watch = this.#byRequestId.get(id);
    if (watch === undefined) return;
    // The member has accepted the watch, so reset the count of responses that arrived ahead of its
    // events.
    watch.overtakeCount = 0;
    watch.receive(response);
  }

  /**
   * Updates the epoch's start time from the age in a snapshot. An age of 0 counts too, because a
   * restored cluster reports it until its first write, and this snapshot may be the last.
   */
  #recordEpochAge(ageMs: number): void {
    const atMs = this.#options.time.nowMs() - Math.max(ageMs, this.epochAgeMs);
    this.#epochStart = { epoch: this.clusterEpoch, atMs };
  }

  /** A lower bound on the age of the current cluster epoch. It is 0 until its first snapshot. */
  get epochAgeMs(): number {
    const start = this.#epochStart;
    return start?.epoch === this.clusterEpoch ? this.#options.time.nowMs() - start.atMs : 0;
  }

  /**
   * Handles the rejection of a watch request. The watch either fails or is retried after a backoff.
   */
  onRejected(id: number, detail: wire.ErrorDetail, endpoint: string | undefined): void {
    const watch = this.#byRequestId.get(id);
    if (watch === undefined) return;
    const isFinal =
      classifyErrorResponse(detail, false) === 'final' && watch.isFatalError(detail.code);
    this.#setPhase(watch, isFinal ? 'stopped' : 'backing-off');
    if (isFinal) watch.fail(fromErrorDetail(detail, endpoint));
    else {
      this.#scheduleRetry(watch, detail.code);
      if (detail.code === 'DENIED') watch.onDenied(fromErrorDetail(detail, endpoint));
    }
  }

  #scheduleRetry(watch: TreeWatch, code: string): void {
    const { time, random, activity } = this.#options;
    const backoffMs = backoffDelayMs(REQUEST_BACKOFF, BACKOFF_ATTEMPTS, random);
    const cancel = time.after(backoffMs, () => this.#retryNow(watch));
    // DENIED is specific to this watch. Any other error code, such as OVERLOADED, affects ordinary
    // calls too.
    const affectsAllRequests = code !== 'DENIED';
    this.#backingOff.set(watch, {
      cancel,
      mustPrecedeCalls: affectsAllRequests && watch.assembler.isResumable,
    });
    // Mark the watch stale. Other responses keep arriving during the backoff, so it would otherwise
    // still look live.
    const ageMs = Math.round(Math.max(0, time.nowMs() - activity.confirmedAtMs));
    // Its reader may already treat a snapshot as current, before the first confirmation.
    if (watch.isLive || (code === 'DENIED' && watch.isEstablished)) watch.markStale(ageMs);
  }

  #retryNow(watch: TreeWatch): void {
    this.#setPhase(watch, 'pending');
    this.#options.onChanged();
  }

  /**
   * Called before calls are sent. Restarts the backed-off watches whose pending events must precede
   * the responses to those calls.
   */
  restartBeforeCalls(): void {
    for (const watch of [...this.#backingOff.keys()])
      if (this.#mustPrecedeCalls(watch)) this.#retryNow(watch);
  }

  /**
   * Returns true if a call's response at `revision` must be requested again, because a watch that
   * is backing off has not yet received the events up to that revision.
   */
  isOvertakenBy(revision: number): boolean {
    if (this.#backingOff.size === 0) return false;
    let shouldResend = false;
    for (const watch of this.#backingOff.keys()) {
      if (revision <= watch.revision || !this.#mustPrecedeCalls(watch)) continue;
      watch.overtakeCount++;
      shouldResend ||= watch.overtakeCount < OVERTAKES_MAX;
    }
    return shouldResend;
  }

  #mustPrecedeCalls(watch: TreeWatch): boolean {
    const isOvertakeLimitReached = watch.overtakeCount >= OVERTAKES_MAX;
    return this.#backingOff.get(watch)?.mustPrecedeCalls === true && !isOvertakeLimitReached;
  }

  /** Records a response. That to a watch request precedes the watch's events and bookmarks. */
  onResponse(id: number): void {
    if (this.#startingCount === 0 && this.#staleNotice === undefined) return;
    const watch = this.#byRequestId.get(id);
    if (watch?.phase === 'starting') this.#setPhase(watch, 'running', id);
    if (watch === undefined || this.#staleNotice === undefined) return;
    const { ageMs, receivedAtMs } = this.#staleNotice;
    const elapsedMs = Math.round(this.#options.time.nowMs() - receivedAtMs);
    // A member that has never had a confirmation already reports the largest age.
    this.#markStale([watch], Math.min(ageMs + elapsedMs, Number.MAX_SAFE_INTEGER));
  }

  confirm(revision: number): void {
    this.#recordRevision(revision, true);
    for (const watch of [...this.#byRequestId.values()]) {
      // Skip watches that the member is not yet known to have started. The bookmark may predate
      // such a watch, and advancing the watch to that revision would lose events.
      if (watch.phase === 'running') watch.confirm(revision);
    }
  }

  /** Marks all watches stale if the last leader confirmation is too old, for any reason. */
  checkStaleness(): void {
    const { time, activity } = this.#options;
    const ageMs = activity.getStaleAgeMs(time.nowMs());
    if (ageMs !== undefined) this.#markStale(this.#getAllWatches(), ageMs);
  }

  /** The time since the last leader confirmation, or since the first watch if there was none. */
  get unconfirmedMs(): number {
    return this.#options.time.nowMs() - this.#options.activity.confirmedAtMs;
  }

  /** True while large data is arriving, behind which a new watch may be waiting. */
  get isLoading(): boolean {
    return this.#options.time.nowMs() - this.#options.activity.loadingAtMs < QUIET_MS_MAX;
  }

  get isMemberUnconfirmed(): boolean {
    return this.#staleNotice?.ageMs === Number.MAX_SAFE_INTEGER;
  }

  /** Handles the notice that the member has had no leader confirmation for `ageMs`. */
  onStale(ageMs: number): void {
    this.#staleNotice = { ageMs, receivedAtMs: this.#options.time.nowMs() };
    this.#markStale(this.#getAllWatches(), ageMs);
  }

  #markStale(watches: readonly TreeWatch[], ageMs: number): void {
    const { time, activity } = this.#options;
    const liveAgeMs = activity.limitAgeMs(ageMs, time.nowMs());
    for (const watch of watches) watch.markStale(watch.isLive ? liveAgeMs : ageMs);
  }

  /** Handles the end of the stream. All running watches must be restarted on the next one. */
  onDetached(): void {
    const watches = this.#getAllWatches();
    // Clearing the index is cheaper than deleting each entry.
    this.#byRequestId.clear();
    for (const watch of watches) {
      if (isOnStream(watch.phase)) this.#setPhase(watch, 'pending');
      watch.overtakeCount = 0;
    }
    this.#idsToUnwatch = [];
    this.#staleNotice = undefined;
  }

  /** Resets all watches for a new cluster epoch, so that they restart from a snapshot. */
  resetForNewEpoch(): void {
    for (const watch of this.#getAllWatches()) watch.assembler.resetForNewEpoch();
  }

  /** Fails all current watches. New watches can still be started. */
  rejectAll(error: RollcallError): void {
    const watches = this.#getAllWatches();
    this.onDetached();
    for (const watch of watches) this.#setPhase(watch, 'stopped');
    for (const watch of watches) watch.fail(error);
  }

  /** Fails the watches that have not received anything yet. Established watches keep their data. */
  rejectUnestablished(error: RollcallError): void {
    for (const watch of this.#getAllWatches()) {
      if (watch.isEstablished || watch.outlastsRefusal) continue;
      this.#remove(watch);
      watch.fail(error);
    }
  }

  /** Reports to the established watches that the cluster refuses the client. They keep retrying. */
  onRefused(error: RollcallError): void {
    const watches = this.#getAllWatches();
    this.#markStale(watches, Math.round(this.unconfirmedMs));
    for (const watch of watches) watch.onDenied(error);
  }

  failAll(error: RollcallError): void {
    this.#fatalError = error;
    this.rejectAll(error);
  }

  /** Closes all watches without an error. */
  closeAll(): void {
    this.#fatalError = clientClosedError();
    const watches = this.#getAllWatches();
    this.onDetached();
    for (const watch of watches) void watch.close();
  }

  /**
   * Records an observed revision, so that later session reads on any member are at least as recent.
   */
  #recordRevision(revision: number, isConfirmed: boolean): void {
    const { activity, seen } = this.#options;
    if (isConfirmed) {
      activity.onConfirmed();
      this.#staleNotice = undefined;
    }
    if (revision > seen.revision) seen.revision = revision;
  }

  #getAllWatches(): TreeWatch[] {
    return [...this.#pending, ...this.#backingOff.keys(), ...this.#byRequestId.values()];
  }

  /** Moves a watch between the indexes. `#scheduleRetry` adds one that backs off, with its timer. */
  #setPhase(watch: TreeWatch, phase: WatchPhase, requestId = 0): void {
    const previous = watch.phase;
    if (previous === 'pending') this.#pending.delete(watch);
    if (previous === 'starting') this.#startingCount--;
    if (previous === 'backing-off') {
      this.#backingOff.get(watch)?.cancel();
      this.#backingOff.delete(watch);
    }
    if (isOnStream(phase)) this.#byRequestId.set(requestId, watch);
    else if (isOnStream(previous)) this.#byRequestId.delete(watch.requestId);
    if (phase === 'pending') this.#pending.add(watch);
    if (phase === 'starting') this.#startingCount++;
    if (phase === 'stopped') watch.overtakeCount = 0;
    if (phase !== 'pending' && phase !== 'starting') this.#isolation.forget(watch);
    watch.phase = phase;
    watch.requestId = requestId;
    if (this.#startingCount > 0 || !this.#isolation.isTesting) return;
    this.#isolation.endBatch();
    this.#options.onChanged();
  }
}

function isOnStream(phase: WatchPhase): boolean {
  return phase === 'starting' || phase === 'running';
}

function createRequest({ assembler, withProtocolData, filter }: TreeWatch): OperationBody {
  return {
    watch: { ...assembler.start(), withProtocolData },
    watchFilter: toFilterMessage(filter),
  };
}

function createEnvelope(id: number) {
  return { id, seq: 0, timeoutMs: 0 };
}
