/**
 * The member's side of a client connection: its pending requests, and the responses and events
 * (deliveries) waiting to be written to the protocol adapter (the sink). On an ordered connection,
 * responses are sent in request order, so reads stay ordered relative to writes (guarantee C5).
 */

import {
  CLIENT_BYTES,
  type ClientMemory,
  MemoryAccount,
} from '../../../common/admission/client-memory.js';
import { quotaKey } from '../../../common/admission/fair-share.js';
import { unreachable } from '../../../common/lib/assert.js';
import { Fifo } from '../../../common/lib/collections/queue.js';
import type { SessionAttached } from '../../../common/model/command-outcome.js';
import type { ErrorCode } from '../../../common/model/errors.js';
import type { EventBatch } from '../../../common/model/event.js';
import { NO_SESSION, type Revision, type SessionId } from '../../../common/model/id-types.js';
import { ATTACHMENT_UNSENT_BYTES_MAX, RETRY_AFTER_MS } from '../../../common/model/limits.js';
import {
  resolveNamespaceRoot,
  stripNamespaceRoot,
  toClientPath,
} from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import {
  getProgressDelayMs,
  PROGRESS_DELAY_MS,
  QUIET_MS_MAX,
} from '../../../common/model/stream-liveness.js';
import { withEventPath } from '../../state/node-event.js';
import { ReportLimiter } from '../call-stats/call-stats.js';
import type {
  Attachment,
  AttachOptions,
  Delivery,
  Failure,
  MemberAddresses,
  ReadRequest,
  Request,
  SessionEnd,
  Sink,
  WatchStart,
} from '../member-api.js';
import { withRelativePath } from '../queries/query-context.js';
import { estimateDeliveryBytes } from '../queries/response-size.js';
import { isResumedWatch, type Subscriber, type Watch } from '../watches/watch-types.js';
import { type WaitingWrite, WriteBackpressure } from './write-backpressure.js';

/**
 * An in-flight request. Reads and watch starts carry the request in `work`; writes only wait for
 * their outcome.
 */
export interface Slot {
  readonly connection: ClientConnection;
  readonly id: number;
  readonly deadlineMs: number;
  /** For writes: the time from which no leader may append it. Infinity if it is never cancelled. */
  proposeByMs: number;
  /** For writes: the call whose end cancels it. */
  call?: { readonly isOver: boolean } | undefined;
  /** The client's identities at the time of the request. */
  readonly identities: readonly string[];
  work: ReadRequest | WatchStart | undefined;
  /** Estimated memory of `work`. */
  readonly workBytes: number;
  /** True if the instance that the request registers is to be watched. */
  watchesInstance: boolean;
  /**
   * For reads: the log index that this member must have applied first. Infinity until the leader
   * has returned the read index.
   */
  index: number;
  /** True once the request has its response. */
  isDone: boolean;
  /** The response until it moves to the outbox. Queues may refer to the slot for much longer. */
  response: Delivery | undefined;
  reservedBytes: number | undefined;
  /** Approximate size of the response in bytes. */
  bytes: number;
  /**
   * On ordered connections: true once this response and all earlier ones have moved to the outbox.
   */
  isReleased: boolean;
  /** Links in the doubly linked list of all pending reads. */
  previous: Slot | undefined;
  next: Slot | undefined;
  isListed: boolean;
}

/** Receives the requests and lifecycle events of client connections. */
export interface ConnectionHandler {
  handle(connection: ClientConnection, request: Request): void;
  /** Schedules the connection for a flush at the end of this event-loop iteration. */
  markDirty(connection: ClientConnection): void;
  closed(connection: ClientConnection): void;
  hasNoRole(identities: readonly string[]): boolean;
}

interface ConnectionOptions extends AttachOptions {
  readonly openedAtMs: number;
  /** The budget for pending reads. Absent for the member's own barriers. */
  readonly memory?: ClientMemory;
}

function estimateWorkBytes(work: ReadRequest | WatchStart | ReadRequest['query']): number {
  if ('query' in work) return estimateWorkBytes(work.query);
  if (work.type === 'batch')
    return work.queries.reduce((sum, query) => sum + estimateWorkBytes(query), 0);
  return CLIENT_BYTES.watch + ('path' in work ? work.path.length : 0);
}

export class ClientConnection implements Attachment, Subscriber {
  readonly ordered: boolean;
  readonly followsMembers: boolean;
  readonly protocol: AttachOptions['protocol'];
  /** The label that the client sent on this connection. Its session may have one too. */
  label = '';
  /** The member addresses that were last sent to this client. */
  members: MemberAddresses | undefined;
  /** If true, bookmarks accompany heartbeat acknowledgements instead of being sent periodically. */
  bookmarksOnTouch = false;
  /** Time at which the client gets its next bookmark. */
  bookmarkDueMs = 0;
  /** The number of the client's last heartbeat, until it is acknowledged. */
  pendingTouch: number | undefined;
  /** True once the client has been asked to move to another member. */
  wasAskedToMove = false;
  /** True while a client that authenticates after connecting has no role that could be revoked. */
  awaitsRole = false;
  readonly binding: SessionBinding;
  /** The connection's active watches, maintained by the watch hub. */
  readonly watches = new Map<number, Watch>();
  instanceWatchCount = 0;
  #reportLimiter: ReportLimiter | undefined;
  readonly #sink: Sink;
  readonly #handler: ConnectionHandler;
  #isClosed = false;
  #wasPeerClosed = false;
  readonly #slots = new Fifo<Slot>();
  /**
   * Reads that are ready to run and only wait for send capacity. Used on connections whose
   * responses need not follow request order.
   */
  readonly unaryReads = new Fifo<Slot>();
  /**
   * True while the client is not consuming responses. Reads are not executed then, so that no
   * results pile up in memory.
   */
  #areReadsPaused = false;
  #openCount = 0;
  #workCount = 0;
  readonly #memory: ClientMemory | undefined;
  readonly #account: MemoryAccount | undefined;
  #writes: WriteBackpressure<Slot> | undefined;
  #outbox: Delivery[] = [];
  /** Approximate size of the responses in the outbox. */
  #outboxBytes = 0;
  #urgent: Delivery[] = [];
  #deliveredAtMs: number;
  /** The first session tick at which the client was waiting, since the last delivery. */
  #waitingSinceMs: number | undefined;
  /** True if the last delivery informed the client that the next may take QUIET_MS_MAX. */
  #isQuiet = false;
  #isBlocked = false;
  #laggingCount = 0;
  /**
   * Approximate bytes of snapshot pages, replayed events and responses queued for the client in
   * this event-loop iteration.
   */
  #bytesThisIteration = 0;
  #isStale = false;
  #behindSinceMs: number | undefined;

  constructor(options: ConnectionOptions, sink: Sink, handler: ConnectionHandler) {
    this.binding = new SessionBinding(options);
    this.ordered = options.ordered;
    this.followsMembers = options.followsMembers === true;
    this.protocol = options.protocol;
    this.#deliveredAtMs = options.openedAtMs;
    this.#memory = options.memory;
    this.#account = options.memory && new MemoryAccount(options.memory);
    this.#sink = sink;
    this.#handler = handler;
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
   * True under backpressure. Until the send buffer drains, responses are held back, and watches
   * pause and later catch up from the event history.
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

  get canRespond(): boolean {
    return !this.#isBlocked && this.#laggingCount === 0;
  }

  /**
   * Whether more snapshot pages or responses may be queued for the client in this event-loop
   * iteration without exceeding the byte limit.
   */
  get hasCapacity(): boolean {
    return this.#bytesThisIteration < ATTACHMENT_UNSENT_BYTES_MAX && !this.#isBackedUp;
  }

  /**
   * True if the responses in the outbox have reached the byte limit for one event-loop iteration.
   */
  get #isBackedUp(): boolean {
    return this.#outboxBytes >= ATTACHMENT_UNSENT_BYTES_MAX;
  }

  /** The call report limiter, created lazily because most connections never report calls. */
  get reporter(): ReportLimiter {
    this.#reportLimiter ??= new ReportLimiter();
    return this.#reportLimiter;
  }

  submit(requests: readonly Request[]): void {
    this.#isQuiet = false;
    for (const request of requests) {
      if (this.#isClosed) return;
      this.#handler.handle(this, request);
    }
  }

  acknowledge(ackedSeq: number): void {
    this.binding.acknowledge(ackedSeq);
  }

  identify(identities: readonly string[]): void {
    this.binding.identify(identities);
    this.awaitsRole = this.#handler.hasNoRole(identities);
  }

  pauseReads(): void {
    this.#areReadsPaused = true;
  }

  drained(): void {
    if (this.#isClosed || !(this.#isBlocked || this.#areReadsPaused)) return;
    this.#isBlocked = false;
    this.#areReadsPaused = false;
    this.#handler.markDirty(this);
  }

  close(reason: 'peerClosed' | 'local'): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#wasPeerClosed = reason === 'peerClosed';
    this.#account?.set(0);
    this.#writes?.proposeAll();
    this.#slots.clear();
    this.unaryReads.clear();
    this.#outbox = [];
    this.#urgent = [];
    this.#handler.closed(this);
  }

  /** Registers a new request. The returned slot reserves its position in the response order. */
  open(id: number, deadlineMs: number, work?: ReadRequest | WatchStart): Slot {
    const slot: Slot = {
      connection: this,
      id,
      deadlineMs,
      proposeByMs: deadlineMs,
      call: undefined,
      identities: this.binding.identities,
      work,
      workBytes: work === undefined ? 0 : estimateWorkBytes(work),
      watchesInstance: false,
      index: Number.POSITIVE_INFINITY,
      isDone: false,
      response: undefined,
      reservedBytes: undefined,
      bytes: 0,
      isReleased: false,
      previous: undefined,
      next: undefined,
      isListed: false,
    };
    this.#openCount++;
    if (work !== undefined) this.#workCount++;
    this.#charge(slot.workBytes);
    if (this.ordered) this.#slots.push(slot);
    return slot;
  }

  /**
   * Sets a request's response, which is sent after all earlier responses. `bytes` is its
   * approximate size.
   */
  complete(slot: Slot, delivery: Delivery, bytes = 0): void {
    if (slot.isDone || this.#isClosed) return;
    slot.isDone = true;
    slot.bytes = bytes;
    this.#writes?.onCompleted(slot);
    this.#bytesThisIteration += bytes;
    this.#openCount--;
    if (slot.work !== undefined) this.#workCount--;
    this.#charge(-slot.workBytes);
    // A new watch becomes live with its first bookmark.
    if (slot.work?.type === 'watch') this.bookmarkDueMs = 0;
    if (!this.ordered) return this.push(delivery);
    slot.response = delivery;
    this.#handler.markDirty(this);
  }

  /** Proposes a write as soon as the responses to the earlier reads fit in memory. */
  addWrite(write: WaitingWrite<Slot>): void {
    if (!this.ordered) return write.propose();
    this.#writes ??= new WriteBackpressure(this.#slots, {
      charge: (bytes) => this.#charge(bytes),
      isWithinShare: () => this.#memory?.admits(this.binding.quotaKey) ?? true,
    });
    this.#writes.add(write, this.#workCount > 0);
  }

  /** The backpressure on this connection's writes. Undefined before its first ordered write. */
  get writes():
    | Pick<WriteBackpressure<Slot>, 'hasWaitingWrites' | 'isExhausted' | 'proposeReady'>
    | undefined {
    return this.#writes;
  }

  #charge(bytes: number): void {
    if (bytes !== 0 && !this.#isClosed)
      this.#account?.set(this.#account.bytes + bytes, this.binding.quotaKey);
  }

  fail(slot: Slot, failure: Failure): void {
    const retryAfterMs = failure.code === 'OVERLOADED' ? RETRY_AFTER_MS : 0;
    this.complete(slot, { type: 'failure', id: slot.id, retryAfterMs, ...failure });
  }

  /**
   * Rejects a request that was never registered as pending. If the connection preserves request
   * order, the rejection is sent after all earlier responses.
   */
  reject(id: number, failure: Failure): void {
    this.fail(this.open(id, 0), failure);
  }

  /**
   * Returns the oldest pending request if it is a read or watch start that this member can serve
   * now.
   */
  nextWork(appliedIndex: number): Slot | undefined {
    if (this.#isBlocked) return undefined;
    if (!this.ordered) return this.#areReadsPaused ? undefined : this.#nextUnaryRead();
    if (this.#laggingCount === 0) this.release();
    const head = this.#slots.peek();
    if (head?.work === undefined || head.isDone || head.index > appliedIndex) return undefined;
    return this.#laggingCount === 0 || isResumedWatch(head.work) ? head : undefined;
  }

  /** Dequeues the next unary read, skipping those that have failed in the meantime. */
  #nextUnaryRead(): Slot | undefined {
    let slot = this.unaryReads.shift();
    while (slot?.isDone) slot = this.unaryReads.shift();
    return slot;
  }

  /**
   * Returns whether all earlier requests on the connection have completed and their responses are
   * queued for sending.
   */
  isNext(slot: Slot): boolean {
    if (!this.canRespond) return false;
    this.release();
    return !this.#isBackedUp && this.#slots.peek() === slot;
  }

  /**
   * Yields the pending reads that precede this request on the connection. Yields nothing if the
   * request's own response is already queued for sending.
   */
  *workBefore(slot: Slot): Iterable<Slot> {
    if (slot.isReleased) return;
    for (const earlierSlot of this.#slots) {
      if (earlierSlot === slot) return;
      if (earlierSlot.work !== undefined && !earlierSlot.isDone) yield earlierSlot;
    }
  }

  /** Yields the pending reads and watch starts, oldest first. */
  *openWork(): Iterable<Slot> {
    for (const slot of this.#slots) if (slot.work !== undefined && !slot.isDone) yield slot;
  }

  /**
   * Appends a delivery to the outbox. Used for events, and for responses on unordered connections.
   */
  push(delivery: Delivery): void {
    if (this.#isClosed) return;
    this.#outbox.push(delivery);
    this.#handler.markDirty(this);
  }

  pushPage(page: Delivery, bytes: number): void {
    this.#bytesThisIteration += bytes;
    this.push(page);
  }

  /**
   * Queues a message ahead of all regular responses and events. Used for heartbeat acknowledgements
   * and staleness notices.
   */
  pushUrgent(delivery: Delivery): void {
    if (this.#isClosed) return;
    this.#urgent.push(delivery);
    this.#handler.markDirty(this);
  }

  sessionEnded(cause: SessionEnd): void {
    this.binding.sessionEnded(cause);
    this.pendingTouch = undefined;
    this.push({ type: 'sessionEnded', cause });
  }

  /**
   * Notifies the client that its data may be stale, because this member has had no leader
   * confirmation for `ageMs`.
   */
  sendStale(ageMs: number, isClusterWide = false): void {
    // The notice overtakes queued messages, and a confirmation that follows it would cancel it.
    this.#dropLiveAndBookmarks();
    this.pushUrgent({ type: 'stale', ageMs, ...(isClusterWide && { isClusterWide }) });
    this.#isStale = true;
  }

  /**
   * Notifies the client that its watches are up to date (LIVE) and have received all events up to
   * `revision`. Does nothing while the connection is lagging or blocked; the notice is sent later.
   */
  sendLive(revision: Revision): void {
    if (!this.canRespond) return;
    this.push({ type: 'live', revision });
    this.#isStale = false;
  }

  /** Confirms that the watches have received all events up to `revision`, unless they lag. */
  sendBookmark(revision: Revision): void {
    if (this.watches.size > 0 && this.canRespond) this.push({ type: 'bookmark', revision });
  }

  /**
   * The time at which `updateLag` first saw the connection fall behind its watches. Undefined while
   * it keeps up.
   */
  get behindSinceMs(): number | undefined {
    return this.#behindSinceMs;
  }

  updateLag(nowMs: number): void {
    if (this.canRespond) this.#behindSinceMs = undefined;
    else this.#behindSinceMs ??= nowMs;
  }

  /**
   * Sends a keepalive if the client would otherwise conclude that this member hangs. Called once per
   * session tick, so a wait may have begun up to `tickMs` before it is noticed.
   */
  sendKeepalive(nowMs: number, tickMs: number): void {
    if (!this.ordered || this.#urgent.length > 0) return;
    const { isWaiting } = this;
    let dueMs = this.#deliveredAtMs + QUIET_MS_MAX;
    if (isWaiting && !this.#isQuiet) {
      const delayMs =
        this.#openCount > 0 ? PROGRESS_DELAY_MS : getProgressDelayMs(this.binding.timeoutMs);
      this.#waitingSinceMs ??= nowMs;
      dueMs = this.#waitingSinceMs - tickMs + delayMs;
    } else if (!isWaiting && !(this.expectsBookmarks && this.#isStale)) return;
    if (nowMs >= dueMs) this.pushUrgent({ type: 'progress' });
  }

  /** True while the client waits for a response, or for the acknowledgement of a heartbeat. */
  get isWaiting(): boolean {
    return this.#openCount > 0 || this.pendingTouch !== undefined;
  }

  /** True for a session stream that gets a bookmark every QUIET_MS_MAX while it is LIVE. */
  get expectsBookmarks(): boolean {
    return this.followsMembers && !this.bookmarksOnTouch && this.watches.size > 0;
  }

  onWatchLagging(): void {
    this.#laggingCount++;
  }

  onWatchCaughtUp(): void {
    this.#laggingCount--;
  }

  /**
   * Schedules the connection, so that its watches catch up from the event history in the next
   * iterations.
   */
  scheduleCatchUp(): void {
    this.#handler.markDirty(this);
  }

  /**
   * Writes the responses and events that are ready to the protocol adapter. Heartbeat
   * acknowledgements are written even if its send buffer is full.
   */
  flush(nowMs: number): void {
    this.#bytesThisIteration = 0;
    if (this.canRespond) this.release();
    const batch = this.#urgent;
    this.#urgent = [];
    if (this.#outbox.length > 0) {
      if (this.#mayDeliver()) {
        for (const delivery of this.#outbox) batch.push(delivery);
        this.#outbox = [];
        this.#outboxBytes = 0;
      } else this.#dropLiveAndBookmarks();
    }
    if (this.canRespond && this.#slots.peek()?.isDone) this.#handler.markDirty(this);
    if (batch.length === 0) return;
    this.#deliveredAtMs = nowMs;
    this.#waitingSinceMs = undefined;
    const { type } = batch.at(-1)!;
    this.#isQuiet = type === 'progress' || type === 'stale';
    const { root } = this.binding;
    this.#sink.deliver(
      root === ROOT ? batch : batch.map((delivery) => toNamespaceRelative(delivery, root)),
    );
  }

  readonly #measureOutbox = (): number => estimateDeliveryBytes(this.#outbox);

  #mayDeliver(): boolean {
    this.#isBlocked ||= this.#sink.unsentBytes(this.#measureOutbox) > ATTACHMENT_UNSENT_BYTES_MAX;
    return !this.#isBlocked;
  }

  /**
   * Drops queued LIVE messages and bookmarks. They claim that the client is up to date right now,
   * so they must not be delivered late (guarantees, section 8).
   */
  #dropLiveAndBookmarks(): void {
    this.#outbox = this.#outbox.filter(({ type }) => {
      if (type === 'live') this.#isStale = true;
      return type !== 'live' && type !== 'bookmark';
    });
  }

  /**
   * Moves completed responses from the front of the request queue to the outbox, stopping after
   * `last` or at the byte limit per event-loop iteration.
   */
  release(last?: Slot): void {
    for (let head = this.#slots.peek(); head?.response; head = this.#slots.peek()) {
      if (this.#isBackedUp) return;
      this.#moveToOutbox(head, head.response);
      if (head === last) return;
    }
  }

  /**
   * Moves completed responses to the outbox if they are older than `revision`, up to which the
   * connection's watches have received all events.
   */
  releaseOlder(revision: Revision): void {
    for (let head = this.#slots.peek(); head?.response; head = this.#slots.peek()) {
      const isNewer = 'revision' in head.response && head.response.revision >= revision;
      if (isNewer || this.#isBackedUp) return;
      this.#moveToOutbox(head, head.response);
    }
  }

  /**
   * Returns whether the next request resumes a watch from before `revision`. That watch must start
   * before any event of the revision is delivered.
   */
  hasWatchStartingBefore(revision: Revision): boolean {
    const head = this.#slots.peek();
    if (head?.work === undefined || head.isDone) return false;
    return isResumedWatch(head.work) && head.index < revision && head.work.start < revision;
  }

  #moveToOutbox(head: Slot, response: Delivery): void {
    this.#outbox.push(response);
    this.#outboxBytes += head.bytes;
    this.#slots.shift();
    head.response = undefined;
    head.isReleased = true;
    this.#writes?.onReleased(head);
  }
}

/**
 * Converts the paths and names in a delivery to the form that a client in a namespace sees. Read
 * responses are converted in `queries.ts`, and write outcomes in `state/state-machine.ts`.
 */
function toNamespaceRelative(delivery: Delivery, root: string): Delivery {
  switch (delivery.type) {
    case 'events':
      return { ...delivery, batch: toRelativeBatch(delivery.batch) };
    case 'snapshot':
      return { ...delivery, nodes: delivery.nodes.map(withRelativePath) };
    case 'failure':
      return { ...delivery, message: stripNamespaceRoot(root, delivery.message) };
    case 'outcome':
    case 'queryResult':
    case 'touched':
    case 'bookmark':
    case 'stale':
    case 'live':
    case 'sessionEnded':
    case 'evicted':
    case 'progress':
    case 'penalties':
    case 'ping':
    case 'moveTo':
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
const relativeBatchCache = new WeakMap<EventBatch, EventBatch>();

function toRelativeBatch(batch: EventBatch): EventBatch {
  let relativeBatch = relativeBatchCache.get(batch);
  if (relativeBatch === undefined) {
    const events = batch.events.map((event) => withEventPath(event, toClientPath(event.path)));
    relativeBatch = { revision: batch.revision, events };
    relativeBatchCache.set(batch, relativeBatch);
  }
  return relativeBatch;
}

/**
 * The identities of a connection and the session that it is attached to. A session's writes carry
 * sequence numbers, and a rejected write must be resent before any later one (guarantee C5).
 */
export class SessionBinding {
  #identities!: readonly string[];
  #identityKey!: string;
  #quotaKey: string | undefined;
  #session: SessionId = NO_SESSION;
  #epoch = 0;
  /** The next expected sequence number. 0 until a session is attached. */
  #nextSeq = 0;
  #ackedSeq = 0;
  /** The timeout of the attached session. */
  timeoutMs = 0;
  /** Root path of the connection's namespace. */
  readonly root: string;
  readonly hidesSuspects: boolean;
  /** Why the connection lost its session: it ended, or moved to another connection. */
  #endCause: SessionEnd | undefined;

  constructor(options: Pick<AttachOptions, 'identities' | 'namespace' | 'hidesSuspects'>) {
    this.root = resolveNamespaceRoot(options);
    this.hidesSuspects = options.hidesSuspects === true;
    this.identify(options.identities);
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
  get quotaKey(): string {
    this.#quotaKey ??= quotaKey(this.#identities);
    return this.#quotaKey;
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
    this.#quotaKey = undefined;
    this.#identityKey = JSON.stringify(identities);
  }

  acknowledge(ackedSeq: number): void {
    if (Number.isSafeInteger(ackedSeq) && ackedSeq > this.#ackedSeq) this.#ackedSeq = ackedSeq;
  }

  attached({ session, epoch, lastSeq, timeoutMs }: SessionAttached): void {
    this.timeoutMs = timeoutMs;
    this.#session = session;
    this.#epoch = epoch;
    this.#endCause = undefined;
    this.#nextSeq = lastSeq + 1;
  }

  sessionEnded(cause: SessionEnd): void {
    this.#session = NO_SESSION;
    this.#endCause = cause;
  }

  /**
   * Records that the write with this sequence number was accepted. A lower number is a resend and
   * changes nothing.
   */
  markAccepted(seq: number): void {
    if (seq === this.#nextSeq) this.#nextSeq++;
  }

  /**
   * Returns an error if a write with this sequence number cannot be accepted. A `seq` of 0 means
   * that the write has no session.
   */
  validateSeq(seq: number): Failure | undefined {
    if (seq === 0) return undefined;
    if (this.#session === NO_SESSION) return this.#noSessionError();
    if (seq <= this.#nextSeq) return undefined;
    return notApplied(
      'OVERLOADED',
      `request ${this.#nextSeq} of this session was rejected and must be resent first`,
    );
  }

  #noSessionError(): Failure {
    if (this.#endCause === undefined)
      return notApplied('NO_SESSION', 'this connection is not attached to a session');
    if (this.#endCause === 'moved')
      return notApplied('MOVED', 'another connection has attached to the session');
    return notApplied('SESSION_EXPIRED', `the session has ended: ${this.#endCause}`);
  }
}

export function notApplied(code: ErrorCode, message: string): Failure {
  return { code, outcome: 'not-applied', message };
}

export function unknownOutcome(code: ErrorCode, message: string): Failure {
  return { code, outcome: 'unknown', message };
}
