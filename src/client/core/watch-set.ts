/**
 * Manages the watches of one connection: which must still be started on the current stream, their
 * request IDs, retries after a rejection, and stream-wide events such as bookmarks and staleness.
 */

import { filterText } from '../../catalog/filter.js';
import type * as wire from '../../gen/index.js';
import { delayMs } from '../../lib/backoff.js';
import type { Cancel, Random, Time } from '../../lib/environment.js';
import { ownTimers } from '../../lib/time/system-clock.js';
import type { RollcallError } from '../../model/errors.js';
import { filterMessage } from '../../rpc/convert.js';
import { errorFrom } from '../../rpc/failure.js';
import type { WatchDescription } from '../types.js';
import {
  closed,
  type OperationMessage,
  PROBE,
  revisionShown,
  type Seen,
  verdictOf,
} from './operation.js';
import { FRAME_BYTES_MAX, FRAME_OPERATIONS_MAX } from './outbox.js';
import type { LastHeard } from './session-stream.js';
import { REQUEST_BACKOFF } from './time.js';
import type { TreeWatch, WatchHost } from './watch.js';

export interface WatchSetOptions {
  readonly time: Time;
  readonly random: Random;
  readonly heard: LastHeard;
  readonly seen: Seen;
  /** Called when there are new messages to send. */
  readonly changed: () => void;
}

/** A rejected watch backs off as long as a request that has failed this many times. */
const REST_FAILURES = 4;
const PASSED_MAX = 2;

export class WatchSet implements WatchHost {
  readonly #options: WatchSetOptions;
  readonly #waiting = new Set<TreeWatch>();
  /**
   * Watches that are backing off after a temporary rejection. A watch that resumes from a revision
   * may have pending events that no response may overtake (contract W10). It is therefore restarted
   * ahead of the next calls, and a response that overtakes it anyway is requested again. This
   * happens only once, so that a member that accepts calls but keeps rejecting the watch cannot
   * block them.
   */
  readonly #resting = new Map<TreeWatch, { cancel: Cancel; comesFirst: boolean }>();
  /** Number of times that a response has overtaken each watch on this stream. */
  readonly #passed = new Map<TreeWatch, number>();
  readonly #running = new Map<number, TreeWatch>();
  readonly #ids = new Map<TreeWatch, number>();
  #ended: number[] = [];
  /**
   * IDs of watches that were sent on the current stream but are not yet known to have reached the
   * member.
   */
  readonly #unheard = new Set<number>();
  /**
   * True if an unconfirmed watch may stay silent for a long time and no later request has been sent
   * to confirm it.
   */
  #needsAnswer = false;
  /**
   * IDs of requests sent after unconfirmed watches. A response to one proves that the member has
   * processed all earlier requests.
   */
  readonly #followers = new Set<number>();
  /** The error that permanently ended all watches, if any. */
  #over: RollcallError | undefined;

  constructor(options: WatchSetOptions) {
    this.#options = options;
  }

  get history(): string {
    return this.#options.seen.history;
  }

  get size(): number {
    return this.#waiting.size + this.#resting.size + this.#running.size;
  }

  get hasUnsent(): boolean {
    return this.#waiting.size > 0 || this.#ended.length > 0;
  }

  describe(): WatchDescription[] {
    return this.#all().map((watch) => watch.describe());
  }

  startWatch(watch: TreeWatch): void {
    const over = this.#over;
    if (over !== undefined) return ownTimers.queueMicrotask(() => watch.fail(over));
    const { time, heard, changed } = this.#options;
    if (this.size === 0) heard.confirmedAtMs = time.nowMs();
    this.#waiting.add(watch);
    changed();
  }

  stopWatch(watch: TreeWatch): void {
    this.#remove(watch);
    if (this.#over === undefined) this.#options.changed();
  }

  #remove(watch: TreeWatch): void {
    this.#waiting.delete(watch);
    this.#resting.get(watch)?.cancel();
    this.#resting.delete(watch);
    this.#passed.delete(watch);
    const id = this.#ids.get(watch);
    if (id === undefined) return;
    this.#forget(watch, id);
    this.#ended.push(id);
  }

  /**
   * Takes up to one frame of pending watch and unwatch messages. `hasUnsent` reports whether more
   * remain.
   */
  takeMessages(takeId: () => number): OperationMessage[] {
    const ended = this.#ended.splice(0, FRAME_OPERATIONS_MAX);
    const messages = ended.map((id): OperationMessage => ({ ...envelope(takeId()), unwatch: id }));
    let bytes = 0;
    for (const watch of this.#waiting) {
      if (messages.length >= FRAME_OPERATIONS_MAX || bytes >= FRAME_BYTES_MAX) break;
      const message = this.#run(watch, takeId());
      bytes += Buffer.byteLength((message.watch?.path ?? '') + filterText(watch.filter));
      messages.push(message);
    }
    return messages;
  }

  /**
   * Returns the calls to send after new watches. If a watch needs a later response to confirm that
   * it started and there are no calls, adds a probe read.
   */
  followed(calls: OperationMessage[], takeId: () => number): OperationMessage[] {
    if (!this.#needsAnswer) return calls;
    this.#needsAnswer = false;
    const sent = calls.length > 0 ? calls : [{ ...envelope(takeId()), ...PROBE }];
    this.#followers.add(sent.at(-1)!.id);
    return sent;
  }

  #run(watch: TreeWatch, id: number): OperationMessage {
    this.#waiting.delete(watch);
    this.#running.set(id, watch);
    this.#ids.set(watch, id);
    this.#unheard.add(id);
    const message = watch.feed.start();
    this.#needsAnswer ||= message.snapshot !== true;
    return { ...envelope(id), watch: message, watchFilter: filterMessage(watch.filter) };
  }

  receive(id: number, response: wire.WatchResponse): void {
    const isConfirmed = response.bookmark !== undefined || response.live !== undefined;
    this.#saw(revisionShown(response), isConfirmed);
    this.#unheard.delete(id);
    const watch = this.#running.get(id);
    if (watch === undefined) return;
    // The member has accepted the watch, so reset its overtake count.
    if (this.#passed.size > 0) this.#passed.delete(watch);
    watch.receive(response);
  }

  /**
   * Handles the rejection of a watch request. The watch either fails or is retried after a backoff.
   */
  refused(id: number, detail: wire.ErrorDetail, endpoint: string | undefined): void {
    const watch = this.#running.get(id);
    if (watch === undefined) return;
    this.#forget(watch, id);
    const isFinal = verdictOf(detail, false) === 'final' && watch.isEndedBy(detail.code);
    if (isFinal) watch.fail(errorFrom(detail, endpoint));
    else {
      this.#rest(watch, detail.code);
      if (detail.code === 'DENIED') watch.denied(errorFrom(detail, endpoint));
    }
  }

  #rest(watch: TreeWatch, code: string): void {
    const { time, random, heard } = this.#options;
    const restMs = delayMs(REQUEST_BACKOFF, REST_FAILURES, random);
    const cancel = time.after(restMs, () => this.#rise(watch));
    // Any other rejection affects calls as well as this watch.
    const isForAll = code !== 'DENIED';
    this.#resting.set(watch, { cancel, comesFirst: isForAll && watch.feed.goesOn });
    // Mark the watch stale. Other responses keep arriving during the backoff, so it would otherwise
    // still look live.
    const ageMs = Math.round(Math.max(0, time.nowMs() - heard.confirmedAtMs));
    if (watch.isLive) watch.doubt(ageMs);
  }

  #rise(watch: TreeWatch): void {
    this.#resting.get(watch)?.cancel();
    this.#resting.delete(watch);
    this.#waiting.add(watch);
    this.#options.changed();
  }

  /**
   * Called before calls are sent. Restarts the backed-off watches whose pending events must precede
   * the responses to those calls.
   */
  beforeCalls(): void {
    for (const watch of [...this.#resting.keys()]) if (this.#comesFirst(watch)) this.#rise(watch);
  }

  /**
   * Returns true if a response at `revision` would overtake the pending events of a backed-off
   * watch and must be requested again.
   */
  isPassedBy(revision: number): boolean {
    if (this.#resting.size === 0) return false;
    let isFirstTime = false;
    for (const watch of this.#resting.keys()) {
      if (revision <= watch.revision || !this.#comesFirst(watch)) continue;
      const times = (this.#passed.get(watch) ?? 0) + 1;
      this.#passed.set(watch, times);
      isFirstTime ||= times < PASSED_MAX;
    }
    return isFirstTime;
  }

  #comesFirst(watch: TreeWatch): boolean {
    const isStubborn = (this.#passed.get(watch) ?? 0) >= PASSED_MAX;
    return this.#resting.get(watch)?.comesFirst === true && !isStubborn;
  }

  /**
   * Records a response. A member processes requests in order, so a success confirms all earlier
   * watches. A rejection does not, because it can be sent out of order.
   */
  answered(id: number, isRefused: boolean): void {
    if (!this.#followers.delete(id)) return;
    if (isRefused) this.#needsAnswer = true;
    else for (const unheard of this.#unheard) if (unheard < id) this.#unheard.delete(unheard);
  }

  confirm(revision: number): void {
    this.#saw(revision, true);
    for (const [id, watch] of [...this.#running]) {
      // Skip unconfirmed watches. The bookmark may have been sent before the member knew of the
      // watch, and would skip its events.
      if (!this.#unheard.has(id)) watch.confirm(revision);
    }
  }

  /** Marks all watches stale if the last leader confirmation is too old, for any reason. */
  checkAge(): void {
    const { time, heard } = this.#options;
    const ageMs = heard.doubtfulForMs(time.nowMs());
    if (ageMs !== undefined) this.doubt(ageMs);
  }

  doubt(ageMs: number): void {
    for (const watch of this.#all()) watch.doubt(ageMs);
  }

  /** Handles the end of the stream. All running watches must be restarted on the next one. */
  detached(): void {
    for (const watch of this.#running.values()) this.#waiting.add(watch);
    this.#running.clear();
    this.#unheard.clear();
    this.#followers.clear();
    this.#needsAnswer = false;
    this.#ids.clear();
    this.#passed.clear();
    this.#ended = [];
  }

  /** Resets all watches for a new cluster epoch, so that they restart from a snapshot. */
  startOver(): void {
    for (const watch of this.#all()) watch.feed.startOver();
  }

  /** Fails all current watches. New watches can still be started. */
  refuseAll(error: RollcallError): void {
    const all = this.#all();
    this.detached();
    this.#waiting.clear();
    for (const { cancel } of this.#resting.values()) cancel();
    this.#resting.clear();
    for (const watch of all) watch.fail(error);
  }

  /** Fails the watches that have not received anything yet. Established watches keep their data. */
  refuseNew(error: RollcallError): void {
    for (const watch of this.#all()) {
      if (watch.wasTold) continue;
      this.#remove(watch);
      watch.fail(error);
    }
  }

  failAll(error: RollcallError): void {
    this.#over = error;
    this.refuseAll(error);
  }

  /** Closes all watches without an error. */
  closeAll(): void {
    this.#over = closed();
    const all = this.#all();
    this.detached();
    for (const watch of all) void watch.close();
  }

  /**
   * Records an observed revision, so that later session reads on any member are at least as recent.
   */
  #saw(revision: number, isConfirmed: boolean): void {
    const { heard, seen } = this.#options;
    if (isConfirmed) heard.confirmedAtMs = heard.atMs;
    if (revision > seen.revision) seen.revision = revision;
  }

  #all(): TreeWatch[] {
    return [...this.#waiting, ...this.#resting.keys(), ...this.#running.values()];
  }

  #forget(watch: TreeWatch, id: number): void {
    this.#running.delete(id);
    this.#unheard.delete(id);
    this.#ids.delete(watch);
  }
}

function envelope(id: number) {
  return { id, seq: 0, timeoutMs: 0 };
}
