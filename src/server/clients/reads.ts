/**
 * Schedules pending reads and watch starts. A linearizable read waits for a read index from a
 * quorum-confirmed leader, and then until this member has applied that index. A session read waits
 * only for its minimum revision. On an ordered connection, a read also waits for the requests
 * before it. The cost is proportional to the reads that can run, not to those waiting.
 *
 * Invariant: a read runs only when slot.index ≤ the applied index and it is next in its
 * connection's order.
 */

import { Lanes } from '../../admission/fair-share.js';
import { unreachable } from '../../lib/assert.js';
import type { Clock } from '../../lib/environment.js';
import type { Index, Revision } from '../../model/ids.js';
import { CLIENTS_TURN_MS_MAX } from '../../model/limits.js';
import type { State } from '../../state/state-machine.js';
import type { Delivery, Failure, ReadRequest, WatchStart } from '../service.js';
import { mayFollow } from '../watches/acl-filter.js';
import type { WatchHub } from '../watches/watch-hub.js';
import { type ClientConnection, notApplied, type Slot } from './connection.js';
import type { RollCounts } from './instance-counts.js';
import { bytesOf, evaluate } from './queries.js';
import type { Gate } from './read-authorizer.js';
import type { RoutingIndex } from './routing-index.js';
import type { HealthReader } from './service-health.js';

interface ReadsPorts {
  readonly state: State;
  readonly rounds: Rounds;
  readonly watches: WatchHub;
  readonly counts: RollCounts;
  readonly routing: RoutingIndex;
  readonly healthOf: HealthReader;
  readonly gate: Gate;
  readonly clock: Clock;
  /** Schedules another event-loop iteration for the remaining work. */
  wake(): void;
}

/**
 * Number of already failed reads that may remain in the heap, plus one per pending read, before the
 * heap is compacted.
 */
const FORGOTTEN_MAX = 1_000;

export class Reads {
  readonly #ports: ReadsPorts;
  /** All requests without a response, tracked for their deadlines. */
  readonly #open = new OpenSlots();
  /**
   * Reads from this event-loop iteration that need a read index. They will share one ReadIndex
   * request.
   */
  #unasked: Slot[] = [];
  /** Batches of reads waiting for a read index: one for the current round and one for the next. */
  readonly #questions = new Set<Slot[]>();
  #lastQuestion: Slot[] = [];
  #lastQuestionRound = -1;
  /** Reads whose read index is known but not applied yet. */
  readonly #behind = new IndexQueue();
  /** Connections that have a read whose index has been applied. */
  readonly #ready: DueConnections;
  /** Lower bound for the earliest deadline of a pending request. */
  #dueMs = Number.POSITIVE_INFINITY;
  #hasClosed = false;

  constructor(ports: ReadsPorts) {
    this.#ports = ports;
    this.#ready = new DueConnections(ports.clock);
  }

  add(slot: Slot, request: ReadRequest): void {
    this.track(slot);
    const isLinearizable = request.consistency === 'linearizable';
    if (!isLinearizable) this.#place(slot, request.minRevision);
    if (isLinearizable || request.minRevision > this.#ports.state.tree.revision)
      this.#unasked.push(slot);
  }

  addWatch(slot: Slot, request: WatchStart): void {
    this.track(slot);
    const start = startOf(request);
    // The start revision is ahead of this member. Only the leader can tell whether this member lags
    // or the revision is from another cluster epoch.
    if (start > this.#ports.state.tree.revision) this.#unasked.push(slot);
    else this.#place(slot, start);
  }

  /**
   * Tracks a request's deadline. Also used for requests other than reads; complete it with
   * `finish`.
   */
  track(slot: Slot): void {
    this.#open.add(slot);
    this.#dueMs = Math.min(this.#dueMs, slot.deadlineMs);
  }

  /** Notes that a connection has closed, so that the next sweep drops its pending requests. */
  closed(): void {
    this.#hasClosed = true;
  }

  /** Completes a request. `bytes` is the approximate size of the response. */
  finish(slot: Slot, delivery: Delivery, bytes = 0): void {
    this.#open.delete(slot);
    slot.connection.complete(slot, delivery, bytes);
  }

  fail(slot: Slot, failure: Failure): void {
    this.#open.delete(slot);
    slot.connection.fail(slot, failure);
  }

  /** Fails all pending reads. Called when this member stops serving. */
  failAll(failure: Failure): void {
    for (const slot of [...this.#open]) this.fail(slot, failure);
  }

  /**
   * Number of reads waiting for this member to catch up, including those that have already failed.
   */
  get behind(): number {
    return this.#behind.length;
  }

  /** Number of reads waiting for a read index from the leader. */
  get unconfirmed(): number {
    let count = this.#unasked.length;
    for (const slots of this.#questions) count += slots.length;
    return count;
  }

  /**
   * Requests one read index for all reads, and watches with a future start revision, that arrive
   * before the next round starts.
   */
  ask(): void {
    if (this.#unasked.length === 0) return;
    const { rounds } = this.#ports;
    const slots = this.#unasked;
    this.#unasked = [];
    if (this.#lastQuestionRound === rounds.begun) {
      for (const slot of slots) this.#lastQuestion.push(slot);
      return;
    }
    this.#lastQuestion = slots;
    this.#lastQuestionRound = rounds.begun;
    this.#questions.add(slots);
    rounds.ask((index) => {
      this.#questions.delete(slots);
      for (const slot of slots) this.#answered(slot, index);
    });
  }

  /**
   * Handles the read index for a request. A requested revision above the read index cannot come
   * from this cluster epoch, so it is ignored: a read proceeds without it, and a watch restarts
   * with a resync.
   */
  #answered(slot: Slot, index: Revision): void {
    const { work } = slot;
    if (work?.type === 'watch') {
      const start = startOf(work);
      if (start > index) slot.work = { ...work, start: 'foreign' };
      this.#place(slot, Math.min(start, index));
    } else if (work?.consistency !== 'session') {
      this.#place(slot, index);
    } else if (work.minRevision > index) {
      slot.work = { ...work, minRevision: index };
      this.#place(slot, index);
    }
  }

  /**
   * Runs all reads that are ready: those whose index is now applied, and those that waited for
   * earlier requests on `activeConnections`.
   */
  run(moved: Iterable<ClientConnection>): void {
    const applied = this.#ports.state.tree.revision;
    for (let slot = this.#behind.take(applied); slot !== undefined; ) {
      this.#reached(slot);
      slot = this.#behind.take(applied);
    }
    for (const connection of moved) if (connection.workCount > 0) this.#ready.add(connection);
    if (this.#ready.run((connection) => this.#runReady(connection, applied))) this.#ports.wake();
  }

  /**
   * Called before a write of an ordered connection is applied. Runs the reads and watch starts that
   * preceded it, to preserve request order (contract C5). No ReadIndex round is needed: the write
   * was proposed after they arrived, so everything completed by then has a lower index and is
   * applied.
   */
  runBefore(slot: Slot | undefined): void {
    if (slot === undefined || slot.connection.workCount === 0 || !slot.connection.ordered) return;
    const { connection } = slot;
    // Release completed responses first; otherwise each write in a long pipeline would rescan all
    // of them.
    if (connection.mayAnswer) connection.release();
    for (const earlier of [...connection.workBefore(slot)]) this.#keepPlace(earlier);
  }

  #keepPlace(slot: Slot): void {
    const { work, connection } = slot;
    const { revision } = this.#ports.state.tree;
    if (work?.type === 'read') {
      if (work.minRevision <= revision) this.#perform(slot);
    } else if (work !== undefined && startOf(work) <= revision) {
      // The watch's start response must be sent before its first events.
      if (connection.isNext(slot)) this.#perform(slot);
      // Pin the start revision: the watch starts later, in request order, and receives every event
      // from here on.
      else if (work.start === 'now') slot.work = { ...work, start: revision };
    }
  }

  /**
   * Fails the reads that precede a write which arrived as part of a fetched checkpoint, because the
   * state that they should see is no longer available.
   */
  failBefore(slot: Slot, failure: Failure): void {
    if (!slot.connection.ordered || slot.connection.workCount === 0) return;
    for (const earlier of slot.connection.workBefore(slot)) this.fail(earlier, failure);
  }

  /**
   * Fails requests past their deadline and drops those of closed connections. Returns immediately
   * if there are none. A unary read that is ready but waits for its client to consume earlier
   * responses is exempt: the client's own deadline applies, and the protocol adapter enforces it.
   */
  sweep(nowMs: number): void {
    if (nowMs < this.#dueMs && !this.#hasClosed) return;
    this.#hasClosed = false;
    this.#dueMs = Number.POSITIVE_INFINITY;
    const applied = this.#ports.state.tree.revision;
    for (const slot of this.#open) {
      if (slot.connection.isClosed) this.#open.delete(slot);
      else if (slot.index <= applied && !slot.connection.ordered) continue;
      else if (slot.deadlineMs <= nowMs) this.fail(slot, timeoutOf(slot));
      else this.#dueMs = Math.min(this.#dueMs, slot.deadlineMs);
    }
    for (const slots of this.#questions) keepOpen(slots);
    // Completed reads leave the heap when their index is reached, or here once they are the
    // majority.
    if (this.#behind.length > 2 * this.#open.size + FORGOTTEN_MAX) this.#behind.keep(isOpen);
  }

  #place(slot: Slot, index: number): void {
    slot.index = index;
    if (index > this.#ports.state.tree.revision) this.#behind.push(slot);
    else this.#reached(slot);
  }

  #reached(slot: Slot): void {
    const { connection } = slot;
    if (!connection.ordered) connection.unaryReads.push(slot);
    this.#ready.add(connection);
  }

  /**
   * Runs a connection's ready reads until its send capacity or the time slice is used up. The rest
   * run after the next flush.
   */
  #runReady(connection: ClientConnection, applied: number): void {
    while (connection.hasRoom) {
      const slot = connection.nextWork(applied);
      if (slot === undefined) return;
      this.#perform(slot);
      if (!this.#ready.hasTime) return this.#ready.add(connection);
    }
  }

  #perform(slot: Slot): void {
    const { work, connection, id, identities } = slot;
    if (work === undefined || slot.done !== undefined || connection.isClosed) return;
    const { state, watches, gate, counts, routing, healthOf } = this.#ports;
    const { tree } = state;
    const { revision } = tree;
    switch (work.type) {
      case 'read': {
        const { session, root, hidesSuspects } = connection.speaker;
        const asker = {
          identities,
          root,
          session,
          hidesSuspects,
          watches,
          gate,
          counts,
          routing,
          healthOf,
        };
        const answer = evaluate(tree, work.query, asker);
        return this.finish(slot, { type: 'answer', id, answer, revision }, bytesOf(answer));
      }
      case 'watch': {
        const isRegistrants = mayFollow(tree.rights, identities, work);
        const problem = isRegistrants ? undefined : gate.problem(identities, 'read', work.path);
        const isAbsent = connection.speaker.hidesSuspects && tree.hidden.has(work.path);
        if (problem !== undefined || !(isAbsent || tree.isListedFor(work.path, identities))) {
          const text = problem ?? `permission denied to read ${work.path}`;
          return this.fail(slot, notApplied('DENIED', text));
        }
        this.finish(slot, { type: 'outcome', id, outcome: { type: 'done' }, revision });
        // Release only up to this response: later ones may be newer than the events that the watch
        // has yet to deliver (contract W10).
        connection.release(slot);
        return watches.start(connection, work);
      }
      default:
        return unreachable(work);
    }
  }
}

function isOpen(slot: Slot): boolean {
  return slot.done === undefined && !slot.connection.isClosed;
}

function startOf({ start }: WatchStart): number {
  return typeof start === 'number' ? start : 0;
}

/** Removes completed slots, and slots of closed connections, from the array in place. */
function keepOpen(slots: Slot[]): void {
  let kept = 0;
  for (const slot of slots) if (isOpen(slot)) slots[kept++] = slot;
  slots.length = kept;
}

function timeoutOf(slot: Slot): Failure {
  if (slot.index === Number.POSITIVE_INFINITY)
    return notApplied('NO_QUORUM', 'timed out waiting for a leader with a quorum');
  return notApplied('BEHIND', 'timed out waiting for this member to catch up');
}

/**
 * Intrusive doubly linked list of pending requests, oldest first. A Set would work, but V8 links
 * the hash tables that a Set outgrows, so with many short requests nearly all garbage would survive
 * until the next full garbage collection.
 */
export class OpenSlots {
  #first: Slot | undefined;
  #last: Slot | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Appends a slot, which must not already be in a list. */
  add(slot: Slot): void {
    slot.earlier = this.#last;
    if (this.#last === undefined) this.#first = slot;
    else this.#last.later = slot;
    this.#last = slot;
    slot.isListed = true;
    this.#size++;
  }

  delete(slot: Slot): void {
    if (!slot.isListed) return;
    const { earlier, later } = slot;
    if (earlier === undefined) this.#first = later;
    else earlier.later = later;
    if (later === undefined) this.#last = earlier;
    else later.earlier = earlier;
    slot.earlier = undefined;
    slot.later = undefined;
    slot.isListed = false;
    this.#size--;
  }

  /** Iterates oldest first. The current slot may be deleted during iteration. */
  *[Symbol.iterator](): IterableIterator<Slot> {
    let slot = this.#first;
    while (slot !== undefined) {
      const { later } = slot;
      yield slot;
      slot = later;
    }
  }
}

/**
 * Binary min-heap of reads, ordered by the log index that this member must apply before they can
 * run.
 */
export class IndexQueue {
  #slots: Slot[] = [];

  get length(): number {
    return this.#slots.length;
  }

  push(slot: Slot): void {
    const slots = this.#slots;
    let at = slots.length;
    while (at > 0) {
      const parent = (at - 1) >>> 1;
      if (slots[parent]!.index <= slot.index) break;
      slots[at] = slots[parent]!;
      at = parent;
    }
    slots[at] = slot;
  }

  /** Removes and returns the read with the lowest index if that index is at most `applied`. */
  take(applied: number): Slot | undefined {
    const first = this.#slots[0];
    if (first === undefined || first.index > applied) return undefined;
    const last = this.#slots.pop()!;
    if (last !== first) this.#sink(last);
    return first;
  }

  /** Removes all reads that do not match the predicate. */
  keep(isWanted: (slot: Slot) => boolean): void {
    const kept = this.#slots.filter(isWanted);
    this.#slots = kept.sort((a, b) => a.index - b.index);
  }

  /** Inserts a slot at the vacant root and sifts it down to restore the heap order. */
  #sink(slot: Slot): void {
    const slots = this.#slots;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= slots.length) break;
      if (child + 1 < slots.length && slots[child + 1]!.index < slots[child]!.index) child++;
      if (slots[child]!.index >= slot.index) break;
      slots[at] = slots[child]!;
      at = child;
    }
    slots[at] = slot;
  }
}

/** Called once with the read index. The requesting client may have disconnected by then. */
type RoundReader = (index: Index) => void;

/**
 * Batches Raft ReadIndex requests, in which the leader confirms its leadership with a quorum and
 * returns its commit index. One round is in flight at a time, and all callers that arrive meanwhile
 * share the next. A round that times out is retried with a new ID (rule R8). A response to any of
 * its attempts is accepted; otherwise a cluster slower than the timeout would never complete a
 * read.
 *
 * Invariant: every caller in a round was enqueued before the round's first attempt.
 */
export class Rounds {
  readonly #begin: (id: number) => void;
  readonly #retryMs: number;
  #waiting: RoundReader[] = [];
  #asking: RoundReader[] = [];
  #id = 0;
  /** ID of the current round's first attempt. */
  #firstId = 0;
  #begunAtMs = 0;
  /**
   * Number of rounds started so far. All callers that enqueue before it changes share the next
   * round.
   */
  begun = 0;

  constructor(begin: (id: number) => void, retryMs: number) {
    this.#begin = begin;
    this.#retryMs = retryMs;
  }

  ask(reader: RoundReader): void {
    this.#waiting.push(reader);
  }

  /**
   * Starts the next round if none is in flight. Called at the end of an event-loop iteration;
   * returns true if there is a request to send.
   */
  startNext(nowMs: number): boolean {
    if (this.#asking.length > 0 || this.#waiting.length === 0) return false;
    this.#asking = this.#waiting;
    this.#waiting = [];
    this.begun++;
    this.#firstId = this.#id + 1;
    this.#attempt(nowMs);
    return true;
  }

  answered(id: number, index: Index): void {
    if (id < this.#firstId) return;
    const readers = this.#asking;
    this.#asking = [];
    for (const reader of readers) reader(index);
  }

  /** Retries the current round if it has had no response for `retryMs`, or has failed. */
  retry(nowMs: number): void {
    if (this.#asking.length > 0 && nowMs - this.#begunAtMs >= this.#retryMs) this.#attempt(nowMs);
  }

  /**
   * Marks an attempt as failed because the leader is unknown or has changed. The next `retry`
   * repeats it for the same callers.
   */
  failed(id: number): void {
    if (id === this.#id) this.#begunAtMs = Number.NEGATIVE_INFINITY;
  }

  #attempt(nowMs: number): void {
    this.#begunAtMs = nowMs;
    this.#begin(++this.#id);
  }
}

/**
 * Fair queue of connections with pending work, processed for a few milliseconds per event-loop
 * iteration. Quota keys are served round-robin, so a client with thousands of connections delays
 * only itself.
 */
export class DueConnections {
  readonly #clock: Clock;
  readonly #due = new Set<ClientConnection>();
  /** Contains every scheduled connection once, and possibly some that have since been removed. */
  readonly #lanes = new Lanes<ClientConnection>();
  /** Connections added while `run` is in progress. They are deferred to the next iteration. */
  #later: ClientConnection[] | undefined;
  #untilMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the time slice of this event-loop iteration has time left. */
  get hasTime(): boolean {
    return this.#clock.nowMs() < this.#untilMs;
  }

  add(connection: ClientConnection): void {
    if (this.#due.has(connection)) return;
    this.#due.add(connection);
    if (this.#later === undefined) this.#lanes.push(connection.speaker.holder, connection);
    else this.#later.push(connection);
  }

  /** Removes a connection that has closed. */
  delete(connection: ClientConnection): void {
    this.#due.delete(connection);
  }

  [Symbol.iterator](): Iterator<ClientConnection> {
    return this.#due.values();
  }

  /**
   * Processes queued connections for one time slice. Returns true if work remains for another
   * iteration.
   */
  run(act: (connection: ClientConnection) => void): boolean {
    this.#untilMs = this.#clock.nowMs() + CLIENTS_TURN_MS_MAX;
    const later: ClientConnection[] = [];
    this.#later = later;
    // Process at least one connection: on an overloaded machine, the time slice may be over before
    // any work is done.
    while (this.#lanes.length > 0) {
      const connection = this.#lanes.take()!;
      if (this.#due.delete(connection)) act(connection);
      if (!this.hasTime) break;
    }
    this.#later = undefined;
    for (const connection of later) this.#lanes.push(connection.speaker.holder, connection);
    return this.#lanes.length > 0;
  }
}
