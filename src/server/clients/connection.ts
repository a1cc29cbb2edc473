/**
 * One connection of a client, from the member's side: what it asked and has not been answered, and what
 * waits to be handed to its sink. On an ordered connection answers leave in the order of the requests, so a
 * read keeps its place among the writes (contract C5).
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

/** A request under way. Reads and watch starts carry their `work`; changes wait for their outcome. */
export interface Slot {
  readonly connection: ClientConnection;
  readonly id: number;
  readonly deadlineMs: number;
  /** Who asked. */
  readonly identities: readonly string[];
  work: ReadRequest | WatchStart | undefined;
  /** Reads: this member must have applied so far. Infinity until the leader named it. */
  index: number;
  /** Set once, when there is an answer. */
  done: Delivery | undefined;
  /** What the answer takes, about. */
  bytes: number;
  /** Ordered connections: its answer has left, and those of all before it. */
  hasLeft: boolean;
  /** Its neighbours among all reads that wait for an answer. */
  earlier: Slot | undefined;
  later: Slot | undefined;
  isListed: boolean;
}

/** Who is told what happens on a connection. */
export interface ConnectionHost {
  handle(connection: ClientConnection, request: Request): void;
  /** It has something to deliver at the end of this turn. */
  markDirty(connection: ClientConnection): void;
  closed(connection: ClientConnection): void;
}

interface ConnectionOptions extends AttachOptions {
  readonly openedAtMs: number;
}

/** A sign of life for open requests: the SDK moves after 450 ms of silence. */
const PROGRESS_MS = 250;

export class ClientConnection implements Attachment, Subscriber {
  readonly ordered: boolean;
  readonly followsMembers: boolean;
  readonly isInternal: boolean;
  /** As it was told last. */
  members: MembersFound | undefined;
  readonly speaker: Speaker;
  /** Kept by the watch hub. */
  readonly watches = new Map<number, Watch>();
  rollWatchCount = 0;
  #reporter: Reporter | undefined;
  readonly #sink: Sink;
  readonly #host: ConnectionHost;
  #isClosed = false;
  #wasPeerClosed = false;
  readonly #slots = new Fifo<Slot>();
  /** Reads of an unordered connection that could be answered: they wait for nothing but room. */
  readonly unaryReads = new Fifo<Slot>();
  /** Its client takes no answers: none is looked up, so that nothing is kept for it. */
  #areReadsHeld = false;
  #openCount = 0;
  #workCount = 0;
  #outbox: Delivery[] = [];
  /** Of the answers in it. */
  #outboxBytes = 0;
  #urgent: Delivery[] = [];
  #deliveredAtMs: number;
  #isBlocked = false;
  #laggingCount = 0;
  /** Bytes of pages, history and answers that this turn has put before its sink, about. */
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

  /** Closed, and by the client's side: its disconnect grace is due. */
  get wasPeerClosed(): boolean {
    return this.#wasPeerClosed;
  }

  /** Open requests, answered ones excluded. */
  get openCount(): number {
    return this.#openCount;
  }

  /** Of these, reads and watch starts. */
  get workCount(): number {
    return this.#workCount;
  }

  /** The sink was full: answers wait in their slots and watches fall back on the history until it drains. */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  /** Watches that still read from the history. No answer may overtake what they have not been told. */
  get laggingCount(): number {
    return this.#laggingCount;
  }

  /** What it was told last of the leader behind this member: STALE, or LIVE. */
  get isStale(): boolean {
    return this.#isStale;
  }

  get mayAnswer(): boolean {
    return !this.#isBlocked && this.#laggingCount === 0;
  }

  /** More pages may be handed to its sink in this turn; after it the sink says how much it still holds. */
  get hasRoom(): boolean {
    return this.#turnBytes < ATTACHMENT_UNSENT_BYTES_MAX && !this.#isBackedUp;
  }

  /** The answers that wait fill what one turn may hand over. */
  get #isBackedUp(): boolean {
    return this.#outboxBytes >= ATTACHMENT_UNSENT_BYTES_MAX;
  }

  /** Most connections report no calls. */
  get reporter(): Reporter {
    this.#reporter ??= new Reporter();
    return this.#reporter;
  }

  // ---- The client's side ----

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

  // ---- Requests and their answers ----

  /** A request begins: its slot keeps its place in the order of answers. */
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

  /** The answer is there; it leaves when everything before it has left. `bytes`: what it takes, about. */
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

  /** Answers a request that never got a slot. On an ordered connection it takes its place all the same. */
  refuse(id: number, failure: Failure): void {
    this.fail(this.open(id, 0), failure);
  }

  /** The oldest request without an answer, when it is one that this member itself can answer now. */
  nextWork(appliedIndex: number): Slot | undefined {
    if (!this.ordered) return this.#areReadsHeld ? undefined : this.#nextUnaryRead();
    if (this.#isBlocked) return undefined;
    if (this.#laggingCount === 0) this.release();
    const head = this.#slots.peek();
    if (head?.work === undefined || head.done !== undefined || head.index > appliedIndex)
      return undefined;
    return this.#laggingCount === 0 || isResumed(head.work) ? head : undefined;
  }

  /** Those that have failed meanwhile are passed over. */
  #nextUnaryRead(): Slot | undefined {
    let slot = this.unaryReads.shift();
    while (slot?.done !== undefined) slot = this.unaryReads.shift();
    return slot;
  }

  /** Whether everything that came before it has been answered, and could leave. */
  isNext(slot: Slot): boolean {
    if (!this.mayAnswer) return false;
    this.release();
    return !this.#isBackedUp && this.#slots.peek() === slot;
  }

  /** Reads that came before this request and have no answer yet. When its own answer has left, there are none. */
  *workBefore(slot: Slot): Iterable<Slot> {
    if (slot.hasLeft) return;
    for (const earlier of this.#slots) {
      if (earlier === slot) return;
      if (earlier.work !== undefined && earlier.done === undefined) yield earlier;
    }
  }

  /** Reads and watch starts without an answer, oldest first. */
  *openWork(): Iterable<Slot> {
    for (const slot of this.#slots)
      if (slot.work !== undefined && slot.done === undefined) yield slot;
  }

  // ---- What it is told ----

  /** Next in the ordered outbox (events, answers of unordered connections). */
  push(delivery: Delivery): void {
    if (this.#isClosed) return;
    this.#outbox.push(delivery);
    this.#host.markDirty(this);
  }

  pushPage(page: Delivery, bytes: number): void {
    this.#turnBytes += bytes;
    this.push(page);
  }

  /** Overtakes everything queued here: touch answers, staleness. */
  pushUrgent(delivery: Delivery): void {
    if (this.#isClosed) return;
    this.#urgent.push(delivery);
    this.#host.markDirty(this);
  }

  sessionEnded(cause: SessionEnd): void {
    this.speaker.sessionEnded(cause);
    this.push({ type: 'sessionEnded', cause });
  }

  /** No leader stands behind this member. */
  showStale(ageMs: number): void {
    this.pushUrgent({ type: 'stale', ageMs });
    this.#isStale = true;
  }

  /** LIVE promises that everything up to it was told: who lags or is full learns it afterwards. */
  showLive(revision: Revision): void {
    if (!this.mayAnswer) return;
    this.push({ type: 'live', revision });
    this.#isStale = false;
  }

  /** When it stopped keeping up with what it watches, as far as `noteBehind` has seen; undefined: it keeps up. */
  get behindSinceMs(): number | undefined {
    return this.#behindSinceMs;
  }

  noteBehind(nowMs: number): void {
    if (this.mayAnswer) this.#behindSinceMs = undefined;
    else this.#behindSinceMs ??= nowMs;
  }

  /** To whoever has waited in silence for long. */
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

  /** Its watches have something to read in the history, in the next turns. */
  readOn(): void {
    this.#host.markDirty(this);
  }

  // ---- The end of a turn ----

  /** Hands over what may leave. Touch answers leave even when the sink is full. */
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

  /** LIVE and bookmarks speak of this moment: when they cannot be delivered now, they are dropped (contract 8). */
  #dropCalm(): void {
    this.#outbox = this.#outbox.filter(({ type }) => {
      if (type === 'live') this.#isStale = true;
      return type !== 'live' && type !== 'bookmark';
    });
  }

  /** Moves the answers at the head of the order to the outbox, up to `last` and as many as a turn takes. */
  release(last?: Slot): void {
    for (let head = this.#slots.peek(); head?.done !== undefined; head = this.#slots.peek()) {
      if (this.#isBackedUp) return;
      this.#take(head, head.done);
      if (head === last) return;
    }
  }

  /** The same for answers older than a revision, before which its watches have been told everything. */
  releaseOlder(revision: Revision): void {
    for (let head = this.#slots.peek(); head?.done !== undefined; head = this.#slots.peek()) {
      const isNewer = 'revision' in head.done && head.done.revision >= revision;
      if (isNewer || this.#isBackedUp) return;
      this.#take(head, head.done);
    }
  }

  /** The next request is a watch from before this revision: it must begin before anything of the revision is told. */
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
 * What a client in a namespace is told, with paths and names as it knows them. Its questions and their answers are placed where
 * they are answered (`queries.ts`), changes and theirs in the tree (`state/state-machine.ts`).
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

/** Who watches the same place shares what is told of it, so that a door encodes it once. */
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
 * Who speaks over a connection: its identities, and the session that it is attached to. Changes of a session come
 * numbered; one that was turned away must come again before any later one (contract C5).
 */
export class Speaker {
  #identities!: readonly string[];
  #identityKey!: string;
  #holder: string | undefined;
  #session: SessionId = NO_SESSION;
  #epoch = 0;
  /** The seq that must come next; 0 until the first after attaching. */
  #nextSeq = 0;
  #ackedSeq = 0;
  /** Of the namespace that it is in. */
  readonly root: string;
  readonly hidesSuspects: boolean;
  /** Why the session that it spoke for is gone, or another connection's. */
  #end: SessionEnd | undefined;

  constructor(who: Pick<AttachOptions, 'identities' | 'namespace' | 'hidesSuspects'>) {
    this.root = rootFor(who);
    this.hidesSuspects = who.hidesSuspects === true;
    this.identify(who.identities);
  }

  get identities(): readonly string[] {
    return this.#identities;
  }

  /** The same for all that have the same identities: they may see the same. */
  get identityKey(): string {
    return this.#identityKey;
  }

  /** To whom what he has is counted. */
  get holder(): string {
    this.#holder ??= holderOf(this.#identities);
    return this.#holder;
  }

  /** NO_SESSION while it is attached to none. */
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

  /** A change with this seq was taken; an earlier one was sent again. */
  took(seq: number): void {
    if (seq === this.#nextSeq) this.#nextSeq++;
  }

  /** Why a change with this seq cannot be taken; 0: it is of no session. */
  seqProblem(seq: number): Failure | undefined {
    if (seq === 0) return undefined;
    if (this.#session === NO_SESSION) return this.#sessionProblem();
    if (seq <= this.#nextSeq) return undefined;
    return notApplied(
      'OVERLOADED',
      `request ${this.#nextSeq} of this session was refused and must be sent again first`,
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
