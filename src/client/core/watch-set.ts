/**
 * The watches of one connection: which still have to be started on the open stream, under which ids
 * they run there, when one that was turned away is started again, and what concerns all of them at once.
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
  /** There is something to be sent. */
  readonly changed: () => void;
}

/** A watch that was turned away rests as long as a request that was turned away so often. */
const REST_FAILURES = 4;
const PASSED_MAX = 2;

export class WatchSet implements WatchHost {
  readonly #options: WatchSetOptions;
  readonly #waiting = new Set<TreeWatch>();
  /**
   * Those that a member turned away for a while. Of one that goes on from a revision there may be events that no
   * answer may overtake (contract W10): it goes again in front of the next calls, and an answer that came past it all
   * the same is asked for again behind it. Once: who takes calls and still not the watch is not waited for.
   */
  readonly #resting = new Map<TreeWatch, { cancel: Cancel; comesFirst: boolean }>();
  /** How often answers came past them on this stream. */
  readonly #passed = new Map<TreeWatch, number>();
  readonly #running = new Map<number, TreeWatch>();
  readonly #ids = new Map<TreeWatch, number>();
  #ended: number[] = [];
  /** Started on the open stream, and not yet known to the member as far as we can tell. */
  readonly #unheard = new Set<number>();
  /** Some of these may have nothing to say for long, and nothing was sent behind them. */
  #needsAnswer = false;
  /** What was sent behind them: once one of it is answered, the member has come to all before it. */
  readonly #followers = new Set<number>();
  /** Why no watch can run any more. */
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

  /** What has to be sent for them now, at most a frame's worth: `hasUnsent` says when more is to come. */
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

  /** A read, where watches that may have nothing to say for long need an answer behind them and no call goes there. */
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
    // The member has taken it.
    if (this.#passed.size > 0) this.#passed.delete(watch);
    watch.receive(response);
  }

  /** The request with this id was refused: fails its watch, or starts it again in a while. */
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
    // What it was turned away for would turn away calls, too.
    const isForAll = code !== 'DENIED';
    this.#resting.set(watch, { cancel, comesFirst: isForAll && watch.feed.goesOn });
    // Answers go on meanwhile, and it would still pass for live.
    const ageMs = Math.round(Math.max(0, time.nowMs() - heard.confirmedAtMs));
    if (watch.isLive) watch.doubt(ageMs);
  }

  #rise(watch: TreeWatch): void {
    this.#resting.get(watch)?.cancel();
    this.#resting.delete(watch);
    this.#waiting.add(watch);
    this.#options.changed();
  }

  /** Calls go next: behind what was turned away, has more to tell, and may be taken by now. */
  beforeCalls(): void {
    for (const watch of [...this.#resting.keys()]) if (this.#comesFirst(watch)) this.#rise(watch);
  }

  /** An answer as of `revision` would be shown before its events: it is to be asked for again. */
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

  /** A member takes calls and watches in their order, but it may refuse what it has not come to. */
  answered(id: number, isRefused: boolean): void {
    if (!this.#followers.delete(id)) return;
    if (isRefused) this.#needsAnswer = true;
    else for (const unheard of this.#unheard) if (unheard < id) this.#unheard.delete(unheard);
  }

  confirm(revision: number): void {
    this.#saw(revision, true);
    for (const [id, watch] of [...this.#running]) {
      // On its way before the member knew of the watch, it would pass over what the watch is to be told.
      if (!this.#unheard.has(id)) watch.confirm(revision);
    }
  }

  /** Everyone is told when the last confirmation is too old, whatever the reason. */
  checkAge(): void {
    const { time, heard } = this.#options;
    const ageMs = heard.doubtfulForMs(time.nowMs());
    if (ageMs !== undefined) this.doubt(ageMs);
  }

  doubt(ageMs: number): void {
    for (const watch of this.#all()) watch.doubt(ageMs);
  }

  /** The stream is gone: all of them have to be started again. */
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

  /** Another history begins, of which nothing is known yet. */
  startOver(): void {
    for (const watch of this.#all()) watch.feed.startOver();
  }

  /** Those there are; others may be started. */
  refuseAll(error: RollcallError): void {
    const all = this.#all();
    this.detached();
    this.#waiting.clear();
    for (const { cancel } of this.#resting.values()) cancel();
    this.#resting.clear();
    for (const watch of all) watch.fail(error);
  }

  /** Those that no member has told anything yet. The others keep what they show. */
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

  /** Ends all of them without an error. */
  closeAll(): void {
    this.#over = closed();
    const all = this.#all();
    this.detached();
    for (const watch of all) void watch.close();
  }

  /** Session reads never go back behind it, at whichever member. */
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
