/**
 * Send buffer with backpressure for one subscriber of a service. It accepts every update, however
 * slow the subscriber is. While the buffer is idle, changes pass straight through; otherwise they
 * are coalesced to one change per instance, and large messages are encoded in chunks. Invariant: a
 * message that confirms a revision (such as a bookmark) is sent only after all changes up to that
 * revision.
 */
import { type BacklogBatch, InstanceBacklog } from '../catalog/instance-event-translator.js';
import { type ServiceSnapshot, SnapshotAssembler } from '../catalog/snapshot-assembler.js';
import type { EventBatch, TreeEvent } from '../model/event.js';
import type { Revision } from '../model/id-types.js';
import type { TreeNode } from '../model/node.js';
import type { Delivery } from '../server/member-api.js';

const NO_MESSAGES: readonly never[] = [];

/**
 * Encodes subscription messages for one subscriber in its protocol's format. Large results are
 * produced lazily, in chunks.
 */
export interface SubscriptionEncoder<Message> {
  snapshot(snapshot: ServiceSnapshot): Iterator<Message>;
  /** Encodes all changes of one revision together. */
  changes(batch: EventBatch): readonly Message[];
  caughtUp(coalesced: BacklogBatch): Iterable<Message>;
  /**
   * Encodes the service settings stored in the service's node; the node is undefined if it does not
   * exist. Returns no messages if the subscriber already has these settings.
   */
  settings(service: TreeNode | undefined): readonly Message[];
  bookmark(revision: Revision): Message;
  stale(ageMs: number): Message;
  live(revision: Revision): Message;
}

/** A sequence of messages that is being sent. */
interface MessageSequence<Message> {
  readonly messages: Iterator<Message>;
  /** Number of instances that the sequence keeps in memory. */
  readonly size: number;
}

export class SubscriptionBuffer<Message> {
  readonly #path: string;
  readonly #encoder: SubscriptionEncoder<Message>;
  readonly #backlog: InstanceBacklog;
  #current: MessageSequence<Message> | undefined;
  #partialSnapshot: SnapshotAssembler | undefined;
  /** A complete snapshot to send next. It supersedes all earlier pending changes. */
  #snapshot: ServiceSnapshot | undefined;
  /** The latest pending event of the service node itself. */
  #serviceEvent: TreeEvent | undefined;
  /**
   * Revision of the unsent `live` message, which tells the subscriber that its stream is no longer
   * stale.
   */
  #pendingLive: Revision | undefined;
  #needsSnapshot = false;

  /** `path` is the path of the service node. */
  constructor(path: string, encoder: SubscriptionEncoder<Message>) {
    this.#path = path;
    this.#encoder = encoder;
    this.#backlog = new InstanceBacklog(path);
  }

  /** Number of instances buffered for this subscriber. */
  get size(): number {
    const snapshotSize =
      (this.#partialSnapshot?.size ?? 0) + (this.#snapshot?.instances.length ?? 0);
    return this.#backlog.size + snapshotSize + (this.#current?.size ?? 0);
  }

  /** Whether a snapshot, or any other chunked sequence, is being assembled or sent. */
  get isSendingSnapshot(): boolean {
    const hasSnapshot = this.#partialSnapshot !== undefined || this.#snapshot !== undefined;
    return hasSnapshot || this.#current !== undefined;
  }

  /** Whether changes were dropped, so that the subscriber needs a resync snapshot. */
  get needsSnapshot(): boolean {
    return this.#needsSnapshot;
  }

  /** Drops the pending changes, forcing a resync. Returns false if there are none. */
  dropPendingChanges(): boolean {
    if (this.#backlog.size === 0) return false;
    this.#clearPending();
    this.#needsSnapshot = true;
    return true;
  }

  /**
   * Stops accepting updates, after which `next` returns only what is already buffered. If a `live`
   * message (the stream is no longer stale) was not sent yet, returns its revision so that the
   * caller can send it.
   */
  stop(): Revision | undefined {
    const liveRevision = this.#pendingLive;
    this.#pendingLive = undefined;
    this.#partialSnapshot = undefined;
    return liveRevision;
  }

  /**
   * Accepts a watch update and returns the messages that can be sent to the subscriber immediately.
   * The rest is buffered and returned by `next`.
   */
  push(delivery: Delivery, hasCapacity: boolean): readonly Message[] {
    const canPassThrough = hasCapacity && this.#isIdle();
    switch (delivery.type) {
      case 'events':
        return this.#handleEvents(delivery.batch, canPassThrough);
      case 'snapshot':
        this.#addSnapshotChunk(delivery);
        return NO_MESSAGES;
      case 'bookmark':
        return canPassThrough ? [this.#encoder.bookmark(delivery.revision)] : NO_MESSAGES;
      case 'stale':
        this.#pendingLive = undefined;
        return [this.#encoder.stale(delivery.ageMs)];
      case 'live':
        this.#pendingLive = delivery.revision;
        return NO_MESSAGES;
      default:
        return NO_MESSAGES;
    }
  }

  next(): Message | undefined {
    for (;;) {
      this.#current ??= this.#nextSequence();
      if (this.#current === undefined) return undefined;
      const step = this.#current.messages.next();
      if (step.done !== true) return step.value;
      this.#current = undefined;
    }
  }

  #isIdle(): boolean {
    const isBusy = this.#current !== undefined || this.#partialSnapshot !== undefined;
    return !isBusy && !this.#hasPending() && !this.#needsSnapshot;
  }

  #hasPending(): boolean {
    if (this.#snapshot !== undefined || this.#serviceEvent !== undefined) return true;
    return !this.#backlog.isEmpty;
  }

  #handleEvents(batch: EventBatch, canPassThrough: boolean): readonly Message[] {
    if (this.#partialSnapshot !== undefined) this.#partialSnapshot.merge(batch);
    if (this.#partialSnapshot !== undefined || this.#needsSnapshot) return NO_MESSAGES;
    const serviceEvent = batch.events.findLast(({ path }) => path === this.#path);
    if (!canPassThrough) {
      this.#backlog.add(batch);
      this.#serviceEvent = serviceEvent ?? this.#serviceEvent;
      return NO_MESSAGES;
    }
    const changes = this.#encoder.changes(batch);
    return serviceEvent === undefined
      ? changes
      : [...changes, ...this.#encoder.settings(asNode(serviceEvent))];
  }

  #addSnapshotChunk(chunk: Delivery & { readonly type: 'snapshot' }): void {
    if (chunk.restarted || this.#partialSnapshot === undefined) {
      this.#partialSnapshot = new SnapshotAssembler(this.#path);
      this.#clearPending();
    }
    const completeSnapshot = this.#partialSnapshot.add(chunk);
    if (completeSnapshot === undefined) return;
    this.#partialSnapshot = undefined;
    this.#snapshot = {
      ...completeSnapshot,
      resync: completeSnapshot.resync || this.#needsSnapshot,
    };
    this.#needsSnapshot = false;
  }

  #clearPending(): void {
    this.#backlog.clear();
    this.#serviceEvent = undefined;
    this.#snapshot = undefined;
  }

  #nextSequence(): MessageSequence<Message> | undefined {
    const snapshot = this.#snapshot;
    if (snapshot !== undefined) {
      this.#snapshot = undefined;
      return { messages: this.#encoder.snapshot(snapshot), size: snapshot.instances.length };
    }
    if (!this.#backlog.isEmpty) return this.#backlogSequence();
    if (this.#pendingLive === undefined || !this.#isIdle()) return undefined;
    const liveMessage = this.#encoder.live(this.#pendingLive);
    this.#pendingLive = undefined;
    return { messages: [liveMessage].values(), size: 0 };
  }

  #backlogSequence(): MessageSequence<Message> {
    const size = this.#backlog.size;
    const serviceEvent = this.#serviceEvent;
    this.#serviceEvent = undefined;
    return { messages: this.#encodeBacklog(serviceEvent), size };
  }

  *#encodeBacklog(serviceEvent: TreeEvent | undefined): Generator<Message> {
    yield* this.#encoder.caughtUp(this.#backlog.take());
    if (serviceEvent !== undefined) yield* this.#encoder.settings(asNode(serviceEvent));
  }
}

/** Returns the node state after an event, or undefined if the node was deleted. */
function asNode(event: TreeEvent): TreeEvent | undefined {
  return event.type === 'deleted' ? undefined : event;
}
