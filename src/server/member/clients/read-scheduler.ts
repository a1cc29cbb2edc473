/**
 * Schedules pending reads and watch starts. A linearizable read waits for a read index from a
 * quorum-confirmed leader, and then until this member has applied that index. A session read waits
 * only for its minimum revision. On an ordered connection, a read also waits for the requests
 * before it. The cost is proportional to the reads that can run, not to those waiting.
 *
 * Invariant: a read runs only when slot.index ≤ the applied index and it is next in its
 * connection's order.
 */

import { FairQueue } from '../../../common/admission/fair-share.js';
import { unreachable } from '../../../common/lib/assert.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { Index, Revision } from '../../../common/model/id-types.js';
import { CLIENT_WORK_SLICE_MS_MAX } from '../../../common/model/limits.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import type { State } from '../../state/state-machine.js';
import type { InstanceCounts } from '../indexes/instance-counts.js';
import type { KeyOutages } from '../indexes/key-outages.js';
import type { OmittedInstances } from '../indexes/omitted-instances.js';
import type { RoutingIndex } from '../indexes/routing-index.js';
import type { Delivery, Failure, ReadRequest, WatchStart } from '../member-api.js';
import type { PenaltyTable } from '../penalties/penalty-table.js';
import { executeQuery } from '../queries/queries.js';
import { estimateResponseBytes, predictResponseBytes } from '../queries/response-size.js';
import type { HealthReader, VersionReader } from '../queries/service-health.js';
import { advanceIndexes } from '../queries/service-queries.js';
import type { ReadAuthorizer } from '../read-authorizer.js';
import { canWatchAsRegistrant } from '../watches/acl-filter.js';
import { type WatchHub, watchesAllServices } from '../watches/watch-dispatcher.js';
import { type ClientConnection, notApplied, type Slot } from './connection.js';

interface ReadSchedulerDeps {
  readonly state: State;
  readonly readIndexRounds: ReadIndexRounds;
  readonly watches: WatchHub;
  readonly counts: InstanceCounts;
  readonly routing: RoutingIndex;
  readonly omitted: OmittedInstances;
  readonly keyOutages: KeyOutages;
  readonly healthOf: HealthReader;
  readonly penalties: Pick<PenaltyTable, 'getCause'>;
  readonly versions: VersionReader;
  readonly authorizer: ReadAuthorizer;
  readonly clock: Clock;
  /** Schedules another event-loop iteration for the remaining work. */
  wake(): void;
}

/**
 * Number of already failed reads that may remain in the heap, plus one per pending read, before the
 * heap is compacted.
 */
const STALE_QUEUE_ENTRIES_MAX = 1_000;

const RESPONSES_TOO_LARGE = notApplied(
  'OVERLOADED',
  'the responses to the reads before a write do not fit in memory: send fewer reads at once',
);

export class ReadScheduler {
  readonly #deps: ReadSchedulerDeps;
  /** All requests without a response, tracked for their deadlines. */
  readonly #pending = new PendingSlotList();
  /**
   * Reads from this event-loop iteration that need a read index. They will share one ReadIndex
   * request.
   */
  #awaitingRound: Slot[] = [];
  /** Batches of reads waiting for a read index: one for the current round and one for the next. */
  readonly #roundBatches = new Set<Slot[]>();
  #lastBatch: Slot[] = [];
  #lastBatchRound = -1;
  /** Reads whose read index is known but not applied yet. */
  readonly #awaitingApply = new ReadIndexHeap();
  /** Connections that have a read whose index has been applied. */
  readonly #ready: ConnectionWorkQueue;
  /** Lower bound for the earliest deadline of a pending request. */
  #nextDeadlineMs = Number.POSITIVE_INFINITY;
  #hasClosedConnections = false;

  constructor(deps: ReadSchedulerDeps) {
    this.#deps = deps;
    this.#ready = new ConnectionWorkQueue(deps.clock);
  }

  add(slot: Slot, request: ReadRequest): void {
    this.track(slot);
    const isLinearizable = request.consistency !== 'session';
    if (!isLinearizable) this.#waitForIndex(slot, request.minRevision);
    if (isLinearizable || request.minRevision > this.#deps.state.tree.revision)
      this.#awaitingRound.push(slot);
  }

  addWatch(slot: Slot, request: WatchStart): void {
    this.track(slot);
    const start = getStartRevision(request);
    // The start revision is ahead of this member. Only the leader can tell whether this member lags
    // or the revision is from another cluster epoch.
    if (start > this.#deps.state.tree.revision) this.#awaitingRound.push(slot);
    else this.#waitForIndex(slot, start);
  }

  /**
   * Tracks a request's deadline. Also used for requests other than reads; complete it with
   * `finish`.
   */
  track(slot: Slot): void {
    this.#pending.add(slot);
    this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, slot.deadlineMs);
  }

  /** Notes that a connection has closed, so that the next sweep drops its pending requests. */
  onConnectionClosed(): void {
    this.#hasClosedConnections = true;
  }

  /** Completes a request. `bytes` is the approximate size of the response. */
  finish(slot: Slot, delivery: Delivery, bytes = 0): void {
    this.#pending.delete(slot);
    slot.connection.complete(slot, delivery, bytes);
  }

  fail(slot: Slot, failure: Failure): void {
    this.#pending.delete(slot);
    slot.connection.fail(slot, failure);
  }

  /** Fails all pending reads. Called when this member stops serving. */
  failAll(failure: Failure): void {
    for (const slot of [...this.#pending]) this.fail(slot, failure);
  }

  /**
   * Number of reads waiting for this member to catch up, including those that have already failed.
   */
  get awaitingApplyCount(): number {
    return this.#awaitingApply.length;
  }

  /** Number of reads waiting for a read index from the leader. */
  get awaitingLeaderCount(): number {
    let count = this.#awaitingRound.length;
    for (const slots of this.#roundBatches) count += slots.length;
    return count;
  }

  /**
   * Requests a read index from the leader for the waiting reads and watch starts. All that arrive
   * before the next ReadIndex round begins share one request.
   */
  requestReadIndex(): void {
    if (this.#awaitingRound.length === 0) return;
    const { readIndexRounds } = this.#deps;
    const slots = this.#awaitingRound;
    this.#awaitingRound = [];
    if (this.#lastBatchRound === readIndexRounds.startedCount) {
      for (const slot of slots) this.#lastBatch.push(slot);
      return;
    }
    this.#lastBatch = slots;
    this.#lastBatchRound = readIndexRounds.startedCount;
    this.#roundBatches.add(slots);
    readIndexRounds.enqueue((index, lastIndex) => {
      this.#roundBatches.delete(slots);
      if (this.#lastBatch === slots) this.#lastBatch = [];
      for (const slot of slots) this.#onReadIndex(slot, index, lastIndex);
    });
  }

  /**
   * Handles the read index for a request. A requested revision above the read index cannot come
   * from this cluster epoch, so it is ignored: a read proceeds without it, and a watch restarts
   * with a resync.
   */
  #onReadIndex(slot: Slot, index: Revision, lastIndex: Index): void {
    const { work } = slot;
    if (work?.type === 'watch') {
      const start = getStartRevision(work);
      if (start > index) slot.work = { ...work, start: 'epochChanged' };
      this.#waitForIndex(slot, Math.min(start, index));
    } else if (work?.consistency !== 'session') {
      this.#waitForIndex(
        slot,
        work?.consistency === 'barrier' ? Math.max(index, lastIndex) : index,
      );
    } else if (work.minRevision > index) {
      slot.work = { ...work, minRevision: index };
      this.#waitForIndex(slot, index);
    }
  }

  /**
   * Runs all reads that are ready: those whose index is now applied, and those that waited for
   * earlier requests on `activeConnections`.
   */
  run(activeConnections: Iterable<ClientConnection>): void {
    if (this.#pending.size === 0 && this.#awaitingApply.length === 0 && this.#ready.isEmpty) return;
    const appliedIndex = this.#deps.state.tree.revision;
    for (let slot = this.#awaitingApply.take(appliedIndex); slot !== undefined;) {
      this.#markReady(slot);
      slot = this.#awaitingApply.take(appliedIndex);
    }
    for (const connection of activeConnections)
      if (connection.workCount > 0) this.#ready.add(connection);
    if (this.#ready.run((connection) => this.#runReady(connection, appliedIndex)))
      this.#deps.wake();
  }

  /** Calls `propose` once `runBefore` can afford to run the reads that precede the write. */
  addWrite(slot: Slot, bodyBytes: number, propose: () => void): void {
    slot.connection.addWrite({ slot, bodyBytes, predictBytes: this.#predictBytes, propose });
  }

  readonly #predictBytes = ({ work, connection }: Slot): number =>
    work?.type === 'read'
      ? predictResponseBytes(this.#deps.state.tree, work.query, connection.binding.root)
      : 0;

  /**
   * Called before a write of an ordered connection is applied. Runs the reads and watch starts that
   * preceded it, to preserve request order (guarantee C5). No ReadIndex round is needed: the write
   * was proposed after they arrived, so everything completed by then has a lower index and is
   * applied. `addWrite` has reserved memory for their responses.
   */
  runBefore(slot: Slot | undefined): void {
    if (slot === undefined || slot.connection.workCount === 0 || !slot.connection.ordered) return;
    const { connection } = slot;
    // Release completed responses first; otherwise each write in a long pipeline would rescan all
    // of them.
    if (connection.canRespond) connection.release();
    for (const earlierSlot of [...connection.workBefore(slot)]) this.#runInOrder(earlierSlot);
  }

  #runInOrder(slot: Slot): void {
    const { work, connection } = slot;
    const { revision } = this.#deps.state.tree;
    if (work?.type === 'read') {
      if (connection.writes?.isExhausted) this.fail(slot, RESPONSES_TOO_LARGE);
      else if (work.minRevision <= revision) this.#execute(slot);
    } else if (work !== undefined && getStartRevision(work) <= revision) {
      // The watch's start response must be sent before its first events.
      if (connection.isNext(slot)) this.#executePrepared(slot);
      // Pin the start revision: the watch starts later, in request order, and receives every event
      // from here on.
      else if (work.start === 'now') slot.work = { ...work, start: revision };
    }
  }

  /**
   * Fails the reads that were sent before a write, when that write was applied through a snapshot
   * fetched from the leader. The state from before the write, which they must see, is no longer
   * available.
   */
  failBefore(slot: Slot, failure: Failure): void {
    if (!slot.connection.ordered || slot.connection.workCount === 0) return;
    for (const earlierSlot of slot.connection.workBefore(slot)) this.fail(earlierSlot, failure);
  }

  /** A lower bound for the deadlines of the pending requests. */
  get nextDeadlineMs(): number {
    return this.#nextDeadlineMs;
  }

  /**
   * Fails requests past their deadline and drops those of closed connections. Returns immediately
   * if there are none. A read that is ready but waits for its client to consume earlier responses
   * is exempt: its failure would arrive no sooner, and would disconnect a ZooKeeper client.
   */
  sweep(nowMs: number): void {
    if (nowMs < this.#nextDeadlineMs && !this.#hasClosedConnections) return;
    this.#hasClosedConnections = false;
    this.#nextDeadlineMs = Number.POSITIVE_INFINITY;
    const appliedIndex = this.#deps.state.tree.revision;
    for (const slot of this.#pending) {
      if (slot.connection.isClosed) this.#pending.delete(slot);
      else if (slot.index <= appliedIndex) continue;
      else if (slot.deadlineMs <= nowMs) this.fail(slot, toTimeoutFailure(slot));
      else this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, slot.deadlineMs);
    }
    for (const slots of this.#roundBatches) removeCompleted(slots);
    // Reads that have already failed normally stay in the heap until their index is applied. Remove
    // them now if they make up most of it.
    if (this.#awaitingApply.length > 2 * this.#pending.size + STALE_QUEUE_ENTRIES_MAX)
      this.#awaitingApply.retain(isPending);
  }

  #waitForIndex(slot: Slot, index: number): void {
    slot.index = index;
    if (index > this.#deps.state.tree.revision) this.#awaitingApply.push(slot);
    else this.#markReady(slot);
  }

  #markReady(slot: Slot): void {
    const { connection } = slot;
    if (!connection.ordered) connection.unaryReads.push(slot);
    this.#ready.add(connection);
  }

  /**
   * Runs a connection's ready reads until its send capacity or the time slice is used up. The rest
   * run after the next flush.
   */
  #runReady(connection: ClientConnection, appliedIndex: number): void {
    while (connection.hasCapacity) {
      const slot = connection.nextWork(appliedIndex);
      if (slot === undefined) return;
      if (this.#prepare(slot)) this.#execute(slot);
      else if (!connection.ordered) connection.unaryReads.push(slot);
      if (!this.#ready.hasTime) return this.#ready.add(connection);
    }
  }

  /** Continues to build the indexes of a read or watch, and returns true once it can run. */
  #prepare({ work, connection, identities }: Slot): boolean {
    if (work === undefined || connection.isClosed) return true;
    const { state, counts, omitted } = this.#deps;
    const { root, hidesSuspects } = connection.binding;
    if (work.type === 'watch') {
      if (!hidesSuspects) return true;
      return watchesAllServices(work) ? omitted.prepareAll(root) : omitted.prepare(work.path);
    }
    const { query } = work;
    if (hidesSuspects && 'path' in query) return omitted.prepare(qualifyPath(root, query.path));
    return !advanceIndexes(state.tree, counts, query, { identities, root });
  }

  #executePrepared(slot: Slot): void {
    while (!this.#prepare(slot));
    this.#execute(slot);
  }

  #execute(slot: Slot): void {
    const { work, connection, id, identities } = slot;
    if (work === undefined || slot.isDone || connection.isClosed) return;
    const { state, watches, authorizer, counts, routing, healthOf, versions } = this.#deps;
    const { tree } = state;
    const { revision } = tree;
    switch (work.type) {
      case 'read': {
        const { session, root, hidesSuspects } = connection.binding;
        const queryContext = {
          identities,
          root,
          session,
          hidesSuspects,
          omitted: hidesSuspects ? this.#deps.omitted : undefined,
          authorizer,
          keyOutages: this.#deps.keyOutages,
          clock: this.#deps.clock,
          counts,
          routing,
          healthOf,
          penalties: this.#deps.penalties,
          versions,
        };
        const response = executeQuery(tree, work.query, queryContext);
        return this.finish(
          slot,
          { type: 'queryResult', id, result: response, revision },
          estimateResponseBytes(response),
        );
      }
      case 'watch': {
        const isAllowedAsRegistrant = canWatchAsRegistrant(tree.rbac, identities, work);
        const denial = isAllowedAsRegistrant
          ? undefined
          : authorizer.checkAccess(identities, 'read', work.path);
        const isAbsent = connection.binding.hidesSuspects && tree.hidden.has(work.path);
        if (denial !== undefined || !(isAbsent || tree.isAllowedByNodeAcl(work.path, identities))) {
          const text = denial ?? `permission denied to read ${work.path}`;
          return this.fail(slot, notApplied('DENIED', text));
        }
        this.finish(slot, { type: 'outcome', id, outcome: { type: 'done' }, revision });
        // Release only up to this response: later ones may be newer than the events that the watch
        // has yet to deliver (guarantee W10).
        connection.release(slot);
        return watches.start(connection, work);
      }
      default:
        return unreachable(work);
    }
  }
}

function isPending(slot: Slot): boolean {
  return !slot.isDone && !slot.connection.isClosed;
}

function getStartRevision({ start }: WatchStart): number {
  return typeof start === 'number' ? start : 0;
}

/** Removes completed slots, and slots of closed connections, from the array in place. */
function removeCompleted(slots: Slot[]): void {
  let pendingCount = 0;
  for (const slot of slots) if (isPending(slot)) slots[pendingCount++] = slot;
  slots.length = pendingCount;
}

function toTimeoutFailure(slot: Slot): Failure {
  if (slot.index === Number.POSITIVE_INFINITY)
    return notApplied('NO_QUORUM', 'timed out waiting for a leader with a quorum');
  return notApplied('BEHIND', 'timed out waiting for this member to catch up');
}

/**
 * Intrusive doubly linked list of pending requests, oldest first. A Set would work, but V8 links
 * the hash tables that a Set outgrows, so with many short requests nearly all garbage would survive
 * until the next full garbage collection.
 */
export class PendingSlotList {
  #first: Slot | undefined;
  #last: Slot | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Appends a slot, which must not already be in a list. */
  add(slot: Slot): void {
    slot.previous = this.#last;
    if (this.#last === undefined) this.#first = slot;
    else this.#last.next = slot;
    this.#last = slot;
    slot.isListed = true;
    this.#size++;
  }

  delete(slot: Slot): void {
    if (!slot.isListed) return;
    const { previous, next } = slot;
    if (previous === undefined) this.#first = next;
    else previous.next = next;
    if (next === undefined) this.#last = previous;
    else next.previous = previous;
    slot.previous = undefined;
    slot.next = undefined;
    slot.isListed = false;
    this.#size--;
  }

  /** Iterates oldest first. The current slot may be deleted during iteration. */
  *[Symbol.iterator](): IterableIterator<Slot> {
    let slot = this.#first;
    while (slot !== undefined) {
      const { next } = slot;
      yield slot;
      slot = next;
    }
  }
}

/**
 * Binary min-heap of reads, ordered by the log index that this member must apply before they can
 * run.
 */
export class ReadIndexHeap {
  #slots: Slot[] = [];

  get length(): number {
    return this.#slots.length;
  }

  push(slot: Slot): void {
    const slots = this.#slots;
    let position = slots.length;
    while (position > 0) {
      const parentPosition = (position - 1) >>> 1;
      if (slots[parentPosition]!.index <= slot.index) break;
      slots[position] = slots[parentPosition]!;
      position = parentPosition;
    }
    slots[position] = slot;
  }

  /** Removes and returns the read with the lowest index if that index is at most `applied`. */
  take(applied: number): Slot | undefined {
    const firstSlot = this.#slots[0];
    if (firstSlot === undefined || firstSlot.index > applied) return undefined;
    const lastSlot = this.#slots.pop()!;
    if (lastSlot !== firstSlot) this.#siftDown(lastSlot);
    return firstSlot;
  }

  /** Removes all reads that do not match the predicate. */
  retain(predicate: (slot: Slot) => boolean): void {
    const retainedSlots = this.#slots.filter(predicate);
    this.#slots = retainedSlots.sort((a, b) => a.index - b.index);
  }

  /** Inserts a slot at the vacant root and sifts it down to restore the heap order. */
  #siftDown(slot: Slot): void {
    const slots = this.#slots;
    let position = 0;
    for (;;) {
      let childPosition = 2 * position + 1;
      if (childPosition >= slots.length) break;
      if (
        childPosition + 1 < slots.length &&
        slots[childPosition + 1]!.index < slots[childPosition]!.index
      )
        childPosition++;
      if (slots[childPosition]!.index >= slot.index) break;
      slots[position] = slots[childPosition]!;
      position = childPosition;
    }
    slots[position] = slot;
  }
}

/**
 * Called once with the read index and the leader's last index. The requesting client may have
 * disconnected by then.
 */
type ReadIndexCallback = (index: Index, lastIndex: Index) => void;

/**
 * Batches Raft ReadIndex requests, in which the leader confirms its leadership with a quorum and
 * returns its commit index. One round is in flight at a time, and all callers that arrive meanwhile
 * share the next. A round that times out is retried with a new ID (rule R8). A response to any of
 * its attempts is accepted; otherwise a cluster slower than the timeout would never complete a
 * read.
 *
 * Invariant: every caller in a round was enqueued before the round's first attempt.
 */
export class ReadIndexRounds {
  readonly #sendRequest: (id: number) => void;
  readonly #retryMs: number;
  #nextRoundCallbacks: ReadIndexCallback[] = [];
  #currentRoundCallbacks: ReadIndexCallback[] = [];
  #id = 0;
  /** ID of the current round's first attempt. */
  #firstId = 0;
  #attemptStartedAtMs = 0;
  /**
   * Number of ReadIndex rounds started so far. Reads that are queued while this number is unchanged
   * share the next round.
   */
  startedCount = 0;

  constructor(sendRequest: (id: number) => void, retryMs: number) {
    this.#sendRequest = sendRequest;
    this.#retryMs = retryMs;
  }

  enqueue(callback: ReadIndexCallback): void {
    this.#nextRoundCallbacks.push(callback);
  }

  /**
   * Starts the next round if none is in flight. Called at the end of an event-loop iteration;
   * returns true if there is a request to send.
   */
  startNext(nowMs: number): boolean {
    if (this.#currentRoundCallbacks.length > 0 || this.#nextRoundCallbacks.length === 0)
      return false;
    this.#currentRoundCallbacks = this.#nextRoundCallbacks;
    this.#nextRoundCallbacks = [];
    this.startedCount++;
    this.#firstId = this.#id + 1;
    this.#attempt(nowMs);
    return true;
  }

  onResponse(id: number, index: Index, lastIndex: Index): void {
    if (id < this.#firstId) return;
    const callbacks = this.#currentRoundCallbacks;
    this.#currentRoundCallbacks = [];
    for (const callback of callbacks) callback(index, lastIndex);
  }

  /** Time at which the in-flight ReadIndex round is due for a retry, or Infinity if none is. */
  get retryAtMs(): number {
    const isInFlight = this.#currentRoundCallbacks.length > 0;
    return isInFlight ? this.#attemptStartedAtMs + this.#retryMs : Number.POSITIVE_INFINITY;
  }

  /** Retries the current round if it has had no response for `retryMs`, or has failed. */
  retry(nowMs: number): void {
    if (nowMs >= this.retryAtMs) this.#attempt(nowMs);
  }

  /**
   * Marks an attempt as failed because the leader is unknown or has changed. The next `retry`
   * repeats it for the same callers.
   */
  failed(id: number): void {
    if (id === this.#id) this.#attemptStartedAtMs = Number.NEGATIVE_INFINITY;
  }

  #attempt(nowMs: number): void {
    this.#attemptStartedAtMs = nowMs;
    this.#sendRequest(++this.#id);
  }
}

/**
 * Fair queue of connections with pending work, processed for a few milliseconds per event-loop
 * iteration. Clients (by identity or address) are served round-robin, so one with thousands of
 * connections delays only itself.
 */
export class ConnectionWorkQueue {
  readonly #clock: Clock;
  readonly #scheduled = new Set<ClientConnection>();
  /** Contains every scheduled connection once, and possibly some that have since been removed. */
  readonly #fairQueue = new FairQueue<ClientConnection>();
  /** Connections added while `run` is in progress. They are deferred to the next iteration. */
  #deferred: ClientConnection[] | undefined;
  #sliceEndMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#fairQueue.length === 0;
  }

  /** Whether the time slice of this event-loop iteration has time left. */
  get hasTime(): boolean {
    return this.#clock.nowMs() < this.#sliceEndMs;
  }

  add(connection: ClientConnection): void {
    if (this.#scheduled.has(connection)) return;
    this.#scheduled.add(connection);
    if (this.#deferred === undefined) this.#fairQueue.push(connection.binding.quotaKey, connection);
    else this.#deferred.push(connection);
  }

  /** Removes a connection that has closed. */
  delete(connection: ClientConnection): void {
    this.#scheduled.delete(connection);
  }

  [Symbol.iterator](): Iterator<ClientConnection> {
    return this.#scheduled.values();
  }

  /**
   * Processes queued connections for one time slice. Returns true if work remains for another
   * iteration.
   */
  run(processConnection: (connection: ClientConnection) => void): boolean {
    if (this.isEmpty) return false;
    this.#sliceEndMs = this.#clock.nowMs() + CLIENT_WORK_SLICE_MS_MAX;
    const deferredConnections: ClientConnection[] = [];
    this.#deferred = deferredConnections;
    // Process at least one connection: on an overloaded machine, the time slice may be over before
    // any work is done.
    while (this.#fairQueue.length > 0) {
      const connection = this.#fairQueue.take()!;
      if (this.#scheduled.delete(connection)) processConnection(connection);
      if (!this.hasTime) break;
    }
    this.#deferred = undefined;
    for (const connection of deferredConnections)
      this.#fairQueue.push(connection.binding.quotaKey, connection);
    return this.#fairQueue.length > 0;
  }
}
