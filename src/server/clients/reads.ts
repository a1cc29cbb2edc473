/**
 * Reads and watch starts under way. A linearizable read waits for a read index from a quorum-confirmed
 * leader and until this member has applied that far; a session read only for its floor. On an ordered
 * connection it also waits for its turn among the requests before it. Work is proportional to what can
 * run, however much waits.
 *
 * Invariant: a read runs only when slot.index ≤ applied index and its turn has come.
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
  /** There is more to do in another turn. */
  wake(): void;
}

/** Reads that have failed and still wait to be reached, at most, besides one for each open one. */
const FORGOTTEN_MAX = 1_000;

export class Reads {
  readonly #ports: ReadsPorts;
  /** Everything without an answer, for deadlines. */
  readonly #open = new OpenSlots();
  /** Linearizable reads of this turn, to share one question. */
  #unasked: Slot[] = [];
  /** Questions without an answer: of the round under way and of the next one. */
  readonly #questions = new Set<Slot[]>();
  #lastQuestion: Slot[] = [];
  #lastQuestionRound = -1;
  /** The index is known; waiting to have applied it. */
  readonly #behind = new IndexQueue();
  /** With a read whose index is applied. */
  readonly #ready: DueConnections;
  /** When the next deadline may be over. */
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
    // Behind, or told a revision of another history: only a leader knows which.
    if (start > this.#ports.state.tree.revision) this.#unasked.push(slot);
    else this.#place(slot, start);
  }

  /** A request that is no read, for its deadline; end it with `finish`. */
  track(slot: Slot): void {
    this.#open.add(slot);
    this.#dueMs = Math.min(this.#dueMs, slot.deadlineMs);
  }

  /** A connection is gone, and with it what it asked. */
  closed(): void {
    this.#hasClosed = true;
  }

  /** `bytes`: what the answer takes, about. */
  finish(slot: Slot, delivery: Delivery, bytes = 0): void {
    this.#open.delete(slot);
    slot.connection.complete(slot, delivery, bytes);
  }

  fail(slot: Slot, failure: Failure): void {
    this.#open.delete(slot);
    slot.connection.fail(slot, failure);
  }

  /** Nothing is shown from now on. */
  failAll(failure: Failure): void {
    for (const slot of [...this.#open]) this.fail(slot, failure);
  }

  /** Reads that wait for this member to catch up, those that have failed meanwhile included. */
  get behind(): number {
    return this.#behind.length;
  }

  /** Reads that wait for a leader to answer for them. */
  get unconfirmed(): number {
    let count = this.#unasked.length;
    for (const slots of this.#questions) count += slots.length;
    return count;
  }

  /** One question for all linearizable reads and early watches that came in before the next round begins. */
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
   * What this cluster has not reached by now nobody has seen in it: the revision is of another history, and says
   * nothing here. A read goes without it, a watch begins anew.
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

  /** Runs whatever can run now: what was reached, and what waited for its turn on connections that moved. */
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
   * A change of an ordered connection is about to be applied: reads that came before it are answered
   * first, and watches begin, so that they keep their place (contract C5). No round is needed: the change was
   * proposed after they came, so whatever was complete by then has a lower index and is applied.
   */
  runBefore(slot: Slot | undefined): void {
    if (slot === undefined || slot.connection.workCount === 0 || !slot.connection.ordered) return;
    const { connection } = slot;
    // What has been answered leaves the order first: each change of a long pipeline would pass over all of it.
    if (connection.mayAnswer) connection.release();
    for (const earlier of [...connection.workBefore(slot)]) this.#keepPlace(earlier);
  }

  #keepPlace(slot: Slot): void {
    const { work, connection } = slot;
    const { revision } = this.#ports.state.tree;
    if (work?.type === 'read') {
      if (work.minRevision <= revision) this.#perform(slot);
    } else if (work !== undefined && startOf(work) <= revision) {
      // The answer that the watch has begun must leave before its first events.
      if (connection.isNext(slot)) this.#perform(slot);
      // It is started later, when its turn has come, and told everything from here on.
      else if (work.start === 'now') slot.work = { ...work, start: revision };
    }
  }

  /** This change came with a fetched state: reads before it cannot be answered from the state that they were due at. */
  failBefore(slot: Slot, failure: Failure): void {
    if (!slot.connection.ordered || slot.connection.workCount === 0) return;
    for (const earlier of slot.connection.workBefore(slot)) this.fail(earlier, failure);
  }

  /**
   * Costs nothing while no deadline has come and no connection was closed. A unary read that could be answered waits for its
   * own client to take earlier answers: how long is for the client to say, and the door ends the call then.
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
    // Answered ones are dropped when they are reached, or here, when most of them are answered.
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

  /** As many as the connection has room for, and the turn time; the others follow when it has been flushed. */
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
          const text = problem ?? `no permission to read ${work.path}`;
          return this.fail(slot, notApplied('DENIED', text));
        }
        this.finish(slot, { type: 'outcome', id, outcome: { type: 'done' }, revision });
        // No more than this one: later answers may be newer than what the watch has yet to tell (contract W10).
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

/** In place. */
function keepOpen(slots: Slot[]): void {
  let kept = 0;
  for (const slot of slots) if (isOpen(slot)) slots[kept++] = slot;
  slots.length = kept;
}

function timeoutOf(slot: Slot): Failure {
  if (slot.index === Number.POSITIVE_INFINITY)
    return notApplied('NO_QUORUM', 'no leader with a quorum answered in time');
  return notApplied('BEHIND', 'this member has not caught up in time');
}

/**
 * Requests without an answer, oldest first, as a list that runs through the slots themselves. A Set would do, but the
 * tables that it outgrows hold on to each other: with many short requests nearly all garbage would survive until the
 * next full collection.
 */
export class OpenSlots {
  #first: Slot | undefined;
  #last: Slot | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** One that is in no list. */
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

  /** The one that was given last may be deleted meanwhile. */
  *[Symbol.iterator](): IterableIterator<Slot> {
    let slot = this.#first;
    while (slot !== undefined) {
      const { later } = slot;
      yield slot;
      slot = later;
    }
  }
}

/** Reads that wait until this member has applied so far, the least far first: a binary heap. */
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

  /** The next of those that need no more than `applied`. */
  take(applied: number): Slot | undefined {
    const first = this.#slots[0];
    if (first === undefined || first.index > applied) return undefined;
    const last = this.#slots.pop()!;
    if (last !== first) this.#sink(last);
    return first;
  }

  /** Forgets the others. */
  keep(isWanted: (slot: Slot) => boolean): void {
    const kept = this.#slots.filter(isWanted);
    this.#slots = kept.sort((a, b) => a.index - b.index);
  }

  /** From the top, which is free, to its place. */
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

/** Called once, with the read index. Whoever asked may be gone by then. */
type RoundReader = (index: Index) => void;

/**
 * Questions to the leader and its quorum: "what is committed, and do you still lead?" One round is
 * under way at a time and everything that asks meanwhile shares the next one. After silence the round is
 * begun anew under a fresh id (rule R8); an answer to any of its attempts counts, or a cluster that takes
 * longer than the silence would never answer.
 *
 * Invariant: whoever asks in a round asked before its first attempt.
 */
export class Rounds {
  readonly #begin: (id: number) => void;
  readonly #retryMs: number;
  #waiting: RoundReader[] = [];
  #asking: RoundReader[] = [];
  #id = 0;
  /** Of the first attempt of the round. */
  #firstId = 0;
  #begunAtMs = 0;
  /** Rounds begun so far; all who ask until this changes share the next. */
  begun = 0;

  constructor(begin: (id: number) => void, retryMs: number) {
    this.#begin = begin;
    this.#retryMs = retryMs;
  }

  ask(reader: RoundReader): void {
    this.#waiting.push(reader);
  }

  /** At the end of a turn. True when a round was begun, so that there is something to send. */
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

  /** Begins the round again when it has been silent for too long (or failed: `retryMs` of 0). */
  retry(nowMs: number): void {
    if (this.#asking.length > 0 && nowMs - this.#begunAtMs >= this.#retryMs) this.#attempt(nowMs);
  }

  /** There is no leader, or another one: the next attempt asks again for the same readers. */
  failed(id: number): void {
    if (id === this.#id) this.#begunAtMs = Number.NEGATIVE_INFINITY;
  }

  #attempt(nowMs: number): void {
    this.#begunAtMs = nowMs;
    this.#begin(++this.#id);
  }
}

/**
 * Connections for which there is something to do, a few milliseconds' worth in each turn of the event loop. Those of different holders
 * take turns: whoever has thousands of them waits for himself.
 */
export class DueConnections {
  readonly #clock: Clock;
  readonly #due = new Set<ClientConnection>();
  /** Each of them once, and some that are due no more. */
  readonly #lanes = new Lanes<ClientConnection>();
  /** Those that become due in the course of a turn: they follow in the next one. */
  #later: ClientConnection[] | undefined;
  #untilMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Of this turn. */
  get hasTime(): boolean {
    return this.#clock.nowMs() < this.#untilMs;
  }

  add(connection: ClientConnection): void {
    if (this.#due.has(connection)) return;
    this.#due.add(connection);
    if (this.#later === undefined) this.#lanes.push(connection.speaker.holder, connection);
    else this.#later.push(connection);
  }

  /** For good: it is closed. */
  delete(connection: ClientConnection): void {
    this.#due.delete(connection);
  }

  [Symbol.iterator](): Iterator<ClientConnection> {
    return this.#due.values();
  }

  /** True when there is more to do in another turn. */
  run(act: (connection: ClientConnection) => void): boolean {
    this.#untilMs = this.#clock.nowMs() + CLIENTS_TURN_MS_MAX;
    const later: ClientConnection[] = [];
    this.#later = later;
    // One at least: on a starved machine the time may be over before anything was done.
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
