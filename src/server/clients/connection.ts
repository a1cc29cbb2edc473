/**
 * The member's side of a client connection: its pending requests and the deliveries waiting to be
 * written to its sink. On an ordered connection, responses are sent in request order, so reads stay
 * ordered relative to writes (contract C5).
 */

import { holderOf } from '../../admission/fair-share.js';
import { unreachable } from '../../lib/assert.js';
import { Fifo } from '../../lib/collections/queue.js';
import type { ErrorCode } from '../../model/errors.js';
import type { EventBatch } from '../../model/event.js';
import { NO_SESSION, type Revision, type SessionId } from '../../model/ids.js';
import { ATTACHMENT_UNSENT_BYTES_MAX, RETRY_AFTER_MS } from '../../model/limits.js';
import { rootFor, shownPath, shownText } from '../../model/namespace.js';
import type { SessionAttached } from '../../model/outcome.js';
import { ROOT } from '../../model/path.js';
import { eventAt } from '../../state/node-event.js';
import type {
  Attachment,
  AttachOptions,
  Delivery,
  Failure,
  MembersFound,
  ReadRequest,
  Request,
  SessionEnd,
  Sink,
  WatchStart,
} from '../service.js';
import { isResumed, type Subscriber, type Watch } from '../watches/watch.js';
import { Reporter } from './call-stats.js';
import { atShownPath } from './queries.js';

/**
 * An in-flight request. Reads and watch starts carry the request in `work`; writes only wait for
 * their outcome.
 */
export interface Slot {
  readonly connection: ClientConnection;
  readonly id: number;
  readonly deadlineMs: number;
  /** The client's identities at the time of the request. */
  readonly identities: readonly string[];
  work: ReadRequest | WatchStart | undefined;
  /**
   * For reads: the log index that this member must have applied first. Infinity until the leader
   * has returned the read index.
   */
  index: number;
  /** The response. Set exactly once. */
  done: Delivery | undefined;
  /** Approximate size of the response in bytes. */
  bytes: number;
  /**
   * On ordered connections: true once this response and all earlier ones have moved to the outbox.
   */
  hasLeft: boolean;
  /** Links in the doubly linked list of all pending reads. */
  earlier: Slot | undefined;
  later: Slot | undefined;
  isListed: boolean;
}

/** Receives the requests and lifecycle events of client connections. */
export interface ConnectionHost {
  handle(connection: ClientConnection, request: Request): void;
  /** Schedules the connection for a flush at the end of this event-loop iteration. */
  markDirty(connection: ClientConnection): void;
  closed(connection: ClientConnection): void;
}

interface ConnectionOptions extends AttachOptions {
  readonly openedAtMs: number;
}

/**
 * Keepalive interval while requests are pending. The SDK switches to another member after 450 ms
 * without a message.
 */
const PROGRESS_MS = 250;

export class ClientConnection implements Attachment, Subscriber {
  readonly ordered: boolean;
  readonly followsMembers: boolean;
  readonly isInternal: boolean;
  /** The member addresses that were last sent to this client. */
  members: MembersFound | undefined;
  readonly speaker: Speaker;
  /** The connection's active watches, maintained by the watch hub. */
  readonly watches = new Map<number, Watch>();
  rollWatchCount = 0;
  #reporter: Reporter | undefined;
  readonly #sink: Sink;
  readonly #host: ConnectionHost;
  #isClosed = false;
  #wasPeerClosed = false;
  readonly #slots = new Fifo<Slot>();
  /** Reads on an unordered connection that are ready and only wait for send capacity. */
  readonly unaryReads = new Fifo<Slot>();
  /**
   * True while the client is not consuming responses. Reads are not executed then, so that no
   * results pile up in memory.
   */
  #areReadsHeld = false;
  #openCount = 0;
  #workCount = 0;
  #outbox: Delivery[] = [];
  /** Approximate size of the responses in the outbox. */
  #outboxBytes = 0;
  #urgent: Delivery[] = [];
  #deliveredAtMs: number;
  #isBlocked = false;
  #laggingCount = 0;
  /**
   * Approximate bytes of snapshot pages, event history and responses queued for the sink in this
   * event-loop iteration.
   */
  #turnBytes = 0;
  #isStale = false;
  #behindSinceMs: number | undefined;

  constructor(options: ConnectionOptions, sink: Sink, host: ConnectionHost) {
    this.speaker = new Speaker(options);
    this.ordered = options.ordered;
    this.followsMembers = options.followsMembers === true;
    this.isInternal = options.isInternal === true;
    this.#deliveredAtMs = options.openedAtMs;
    this.#sink = sink;
    this.#host = host;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * True if the client closed the connection, in which case the session's disconnect grace period
   * applies.
   */
  get wasPeerClosed(): boolean {
    return this.#wasPeerClosed;
  }

  /** Number of requests that have no response yet. */
  get openCount(): number {
    return this.#openCount;
  }

  /** Number of pending requests that are reads or watch starts. */
  get workCount(): number {
    return this.#workCount;
  }

  /**
   * True under backpressure: until the sink drains, responses wait in their slots and watches fall
   * back to the event history.
   */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  /**
   * Number of watches that are still catching up from the event history. Responses must not
   * overtake their undelivered events.
   */
  get laggingCount(): number {
    return this.#laggingCount;
  }

  /** True if the last status sent to the client was STALE, false if it was LIVE. */
  get isStale(): boolean {
    return this.#isStale;
  }

  get mayAnswer(): boolean {
    return !this.#isBlocked && this.#laggingCount === 0;
  }

  /**
   * Whether more pages may be queued in this event-loop iteration. Afterwards, the sink's buffer
   * size decides.
   */
  get hasRoom(): boolean {
    return this.#turnBytes < ATTACHMENT_UNSENT_BYTES_MAX && !this.#isBackedUp;
  }

  /**
   * True if the responses in the outbox have reached the byte limit for one event-loop iteration.
   */
  get #isBackedUp(): boolean {
    return this.#outboxBytes >= ATTACHMENT_UNSENT_BYTES_MAX;
  }

  /** The call report limiter, created lazily because most connections never report calls. */
  get reporter(): Reporter {
    this.#reporter ??= new Reporter();
    return this.#reporter;
  }

  // ---- Called by the protocol adapter ----

  submit(requests: readonly Request[]): void {
    for (const request of requests) {
      if (this.#isClosed) return;
      this.#host.handle(this, request);
    }
  }

  acknowledge(ackedSeq: number): void {
    this.speaker.acknowledge(ackedSeq);
  }

  identify(identities: readonly string[]): void {
    this.speaker.identify(identities);
  }

  holdReads(): void {
    this.#areReadsHeld = true;
  }

  drained(): void {
    if (this.#isClosed || !(this.#isBlocked || this.#areReadsHeld)) return;
    this.#isBlocked = false;
    this.#areReadsHeld = false;
    this.#host.markDirty(this);
  }

  close(reason: 'peerClosed' | 'local'): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#wasPeerClosed = reason === 'peerClosed';
    this.#slots.clear();
    this.unaryReads.clear();
    this.#outbox = [];
    this.#urgent = [];
    this.#host.closed(this);
  }

  // ---- Requests and responses ----

  /** Registers a new request. The returned slot reserves its position in the response order. */
  open(id: number, deadlineMs: number, work?: ReadRequest | WatchStart): Slot {
    const slot: Slot = {
      connection: this,
      id,
      deadlineMs,
      identities: this.speaker.identities,
      work,
      index: Number.POSITIVE_INFINITY,
      done: undefined,
      bytes: 0,
      hasLeft: false,
      earlier: undefined,
      later: undefined,
      isListed: false,
    };
    this.#openCount++;
    if (work !== undefined) this.#workCount++;
    if (this.ordered) this.#slots.push(slot);
    return slot;
  }

  /**
   * Sets a request's response, which is sent after all earlier responses. `bytes` is its
   * approximate size.
   */
  complete(slot: Slot, delivery: Delivery, bytes = 0): void {
    if (slot.done !== undefined || this.#isClosed) return;
    slot.done = delivery;
    slot.bytes = bytes;
    this.#turnBytes += bytes;
    this.#openCount--;
    if (slot.work !== undefined) this.#workCount--;
    if (!this.ordered) this.push(delivery);
    else this.#host.markDirty(this);
  }

  fail(slot: Slot, failure: Failure): void {
    const retryAfterMs = failure.code === 'OVERLOADED' ? RETRY_AFTER_MS : 0;
    this.complete(slot, { type: 'failure', id: slot.id, ...failure, retryAfterMs });
  }

  /**
   * Rejects a request that has no slot yet. On an ordered connection, the rejection is still sent
   * in request order.
   */
  refuse(id: number, failure: Failure): void {
    this.fail(this.open(id, 0), failure);
  }

  /**
   * Returns the oldest pending request if it is a read or watch start that this member can serve
   * now.
   */
  nextWork(appliedIndex: number): Slot | undefined {
    if (!this.ordered) return this.#areReadsHeld ? undefined : this.#nextUnaryRead();
    if (this.#isBlocked) return undefined;
    if (this.#laggingCount === 0) this.release();
    const head = this.#slots.peek();
    if (head?.work === undefined || head.done !== undefined || head.index > appliedIndex)
      return undefined;
    return this.#laggingCount === 0 || isResumed(head.work) ? head : undefined;
  }

  /** Dequeues the next unary read, skipping those that have failed in the meantime. */
  #nextUnaryRead(): Slot | undefined {
    let slot = this.unaryReads.shift();
    while (slot?.done !== undefined) slot = this.unaryReads.shift();
    return slot;
  }

  /** Returns whether all earlier requests have been completed and their responses released. */
  isNext(slot: Slot): boolean {
    if (!this.mayAnswer) return false;
    this.release();
    return !this.#isBackedUp && this.#slots.peek() === slot;
  }

  /**
   * Yields the pending reads that precede this request. There are none once its own response has
   * been released.
   */
  *workBefore(slot: Slot): Iterable<Slot> {
    if (slot.hasLeft) return;
    for (const earlier of this.#slots) {
      if (earlier === slot) return;
      if (earlier.work !== undefined && earlier.done === undefined) yield earlier;
    }
  }

  /** Yields the pending reads and watch starts, oldest first. */
  *openWork(): Iterable<Slot> {
    for (const slot of this.#slots)
      if (slot.work !== undefined && slot.done === undefined) yield slot;
  }

  // ---- Deliveries to the client ----

  /**
   * Appends a delivery to the outbox. Used for events, and for responses on unordered connections.
   */
  push(delivery: Delivery): void {
    if (this.#isClosed) return;
    this.#outbox.push(delivery);
    this.#host.markDirty(this);
  }

  pushPage(page: Delivery, bytes: number): void {
    this.#turnBytes += bytes;
    this.push(page);
  }

  /** Queues a delivery ahead of the outbox. Used for touch responses and staleness notices. */
  pushUrgent(delivery: Delivery): void {
    if (this.#isClosed) return;
    this.#urgent.push(delivery);
    this.#host.markDirty(this);
  }

  sessionEnded(cause: SessionEnd): void {
    this.speaker.sessionEnded(cause);
    this.push({ type: 'sessionEnded', cause });
  }

  /** Tells the client that this member is not confirmed by a leader. */
  showStale(ageMs: number): void {
    this.pushUrgent({ type: 'stale', ageMs });
    this.#isStale = true;
  }

  /**
   * Sends LIVE, which promises that all events up to `revision` were delivered. A lagging or
   * blocked connection gets it later.
   */
  showLive(revision: Revision): void {
    if (!this.mayAnswer) return;
    this.push({ type: 'live', revision });
    this.#isStale = false;
  }

  /**
   * The time at which `updateLag` first saw the connection fall behind its watches. Undefined while
   * it keeps up.
   */
  get behindSinceMs(): number | undefined {
    return this.#behindSinceMs;
  }

  noteBehind(nowMs: number): void {
    if (this.mayAnswer) this.#behindSinceMs = undefined;
    else this.#behindSinceMs ??= nowMs;
  }

  /** Sends a keepalive if the client has pending requests and has received nothing for a while. */
  showProgress(nowMs: number): void {
    const isWaiting = this.#openCount > 0 && this.ordered;
    if (isWaiting && nowMs - this.#deliveredAtMs >= PROGRESS_MS)
      this.pushUrgent({ type: 'progress' });
  }

  watchLags(): void {
    this.#laggingCount++;
  }

  watchCaughtUp(): void {
    this.#laggingCount--;
  }

  /**
   * Schedules the connection, so that its watches catch up from the event history in the next
   * iterations.
   */
  readOn(): void {
    this.#host.markDirty(this);
  }

  // ---- Flushing ----

  /**
   * Writes the deliveries that are ready to the sink. Touch responses are written even if the sink
   * is full.
   */
  flush(nowMs: number): void {
    this.#turnBytes = 0;
    if (this.mayAnswer) this.release();
    const batch = this.#urgent;
    this.#urgent = [];
    if (this.#outbox.length > 0) {
      if (this.#mayDeliver()) {
        for (const delivery of this.#outbox) batch.push(delivery);
        this.#outbox = [];
        this.#outboxBytes = 0;
      } else this.#dropCalm();
    }
    if (this.mayAnswer && this.#slots.peek()?.done !== undefined) this.#host.markDirty(this);
    if (batch.length === 0) return;
    this.#deliveredAtMs = nowMs;
    const { root } = this.speaker;
    this.#sink.deliver(root === ROOT ? batch : batch.map((each) => shownDelivery(each, root)));
  }

  #mayDeliver(): boolean {
    this.#isBlocked ||= this.#sink.unsentBytes() > ATTACHMENT_UNSENT_BYTES_MAX;
    return !this.#isBlocked;
  }

  /**
   * Drops queued LIVE messages and bookmarks. They describe the current moment, so they must not be
   * delivered late (contract 8).
   */
  #dropCalm(): void {
    this.#outbox = this.#outbox.filter(({ type }) => {
      if (type === 'live') this.#isStale = true;
      return type !== 'live' && type !== 'bookmark';
    });
  }

  /**
   * Moves the leading completed responses to the outbox, up to `last` and within the byte limit per
   * iteration.
   */
  release(last?: Slot): void {
    for (let head = this.#slots.peek(); head?.done !== undefined; head = this.#slots.peek()) {
      if (this.#isBackedUp) return;
      this.#take(head, head.done);
      if (head === last) return;
    }
  }

  /**
   * Like `release`, but only for responses older than `revision`. The watches have received all
   * events before that revision.
   */
  releaseOlder(revision: Revision): void {
    for (let head = this.#slots.peek(); head?.done !== undefined; head = this.#slots.peek()) {
      const isNewer = 'revision' in head.done && head.done.revision >= revision;
      if (isNewer || this.#isBackedUp) return;
      this.#take(head, head.done);
    }
  }

  /**
   * Returns whether the next request resumes a watch from before `revision`. That watch must start
   * before any event of the revision is delivered.
   */
  beginsBefore(revision: Revision): boolean {
    const head = this.#slots.peek();
    if (head?.work === undefined || head.done !== undefined) return false;
    return isResumed(head.work) && head.index < revision && head.work.start < revision;
  }

  #take(head: Slot, answer: Delivery): void {
    this.#outbox.push(answer);
    this.#outboxBytes += head.bytes;
    this.#slots.shift();
    head.hasLeft = true;
  }
}

/**
 * Converts the paths and names in a delivery to the form that a client in a namespace sees. Read
 * responses are converted in `queries.ts`, and write outcomes in `state/state-machine.ts`.
 */
function shownDelivery(delivery: Delivery, root: string): Delivery {
  switch (delivery.type) {
    case 'events':
      return { ...delivery, batch: shownBatch(delivery.batch) };
    case 'snapshot':
      return { ...delivery, nodes: delivery.nodes.map(atShownPath) };
    case 'failure':
      return { ...delivery, message: shownText(root, delivery.message) };
    case 'outcome':
    case 'answer':
    case 'touched':
    case 'bookmark':
    case 'stale':
    case 'live':
    case 'sessionEnded':
    case 'dismissed':
    case 'progress':
    case 'members':
      return delivery;
    default:
      return unreachable(delivery);
  }
}

/**
 * Cache of converted event batches. Watchers of the same path share one batch, so that a protocol
 * adapter encodes it only once.
 */
const shown = new WeakMap<EventBatch, EventBatch>();

function shownBatch(batch: EventBatch): EventBatch {
  let found = shown.get(batch);
  if (found === undefined) {
    const events = batch.events.map((event) => eventAt(event, shownPath(event.path)));
    found = { revision: batch.revision, events };
    shown.set(batch, found);
  }
  return found;
}

/**
 * The identities of a connection and the session that it is attached to. A session's writes carry
 * sequence numbers, and a rejected write must be resent before any later one (contract C5).
 */
export class Speaker {
  #identities!: readonly string[];
  #identityKey!: string;
  #holder: string | undefined;
  #session: SessionId = NO_SESSION;
  #epoch = 0;
  /** The next expected sequence number. 0 until a session is attached. */
  #nextSeq = 0;
  #ackedSeq = 0;
  /** Root path of the connection's namespace. */
  readonly root: string;
  readonly hidesSuspects: boolean;
  /** Why the connection lost its session: it ended, or moved to another connection. */
  #end: SessionEnd | undefined;

  constructor(who: Pick<AttachOptions, 'identities' | 'namespace' | 'hidesSuspects'>) {
    this.root = rootFor(who);
    this.hidesSuspects = who.hidesSuspects === true;
    this.identify(who.identities);
  }

  get identities(): readonly string[] {
    return this.#identities;
  }

  /**
   * Cache key that is equal for all connections with the same identities, and therefore the same
   * permissions.
   */
  get identityKey(): string {
    return this.#identityKey;
  }

  /** The quota key against which this client's resource use is counted. */
  get holder(): string {
    this.#holder ??= holderOf(this.#identities);
    return this.#holder;
  }

  /** The attached session, or NO_SESSION if there is none. */
  get session(): SessionId {
    return this.#session;
  }

  get epoch(): number {
    return this.#epoch;
  }

  get ackedSeq(): number {
    return this.#ackedSeq;
  }

  identify(identities: readonly string[]): void {
    this.#identities = identities;
    this.#holder = undefined;
    this.#identityKey = JSON.stringify(identities);
  }

  acknowledge(ackedSeq: number): void {
    if (Number.isSafeInteger(ackedSeq) && ackedSeq > this.#ackedSeq) this.#ackedSeq = ackedSeq;
  }

  attached({ session, epoch, lastSeq }: SessionAttached): void {
    this.#session = session;
    this.#epoch = epoch;
    this.#end = undefined;
    this.#nextSeq = lastSeq + 1;
  }

  sessionEnded(cause: SessionEnd): void {
    this.#session = NO_SESSION;
    this.#end = cause;
  }

  /**
   * Records that the write with this sequence number was accepted. A lower number is a resend and
   * changes nothing.
   */
  took(seq: number): void {
    if (seq === this.#nextSeq) this.#nextSeq++;
  }

  /**
   * Returns an error if a write with this sequence number cannot be accepted. A `seq` of 0 means
   * that the write has no session.
   */
  seqProblem(seq: number): Failure | undefined {
    if (seq === 0) return undefined;
    if (this.#session === NO_SESSION) return this.#sessionProblem();
    if (seq <= this.#nextSeq) return undefined;
    return notApplied(
      'OVERLOADED',
      `request ${this.#nextSeq} of this session was rejected and must be resent first`,
    );
  }

  #sessionProblem(): Failure {
    if (this.#end === undefined)
      return notApplied('NO_SESSION', 'this connection is not attached to a session');
    if (this.#end === 'moved')
      return notApplied('MOVED', 'another connection has attached to the session');
    return notApplied('SESSION_EXPIRED', `the session has ended: ${this.#end}`);
  }
}

export function notApplied(code: ErrorCode, message: string): Failure {
  return { code, outcome: 'not-applied', message };
}

export function unknownOutcome(code: ErrorCode, message: string): Failure {
  return { code, outcome: 'unknown', message };
}
