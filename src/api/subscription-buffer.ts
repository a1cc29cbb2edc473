/**
 * Send buffer with backpressure for one subscriber of a service. It accepts every delivery, however
 * slow the subscriber is. While the buffer is idle, changes pass straight through; otherwise they
 * are coalesced to one change per instance, and large messages are encoded in chunks. Invariant: no
 * message, such as a bookmark, claims more than the messages sent before it have delivered.
 */
import { type Caught, RollBacklog } from '../catalog/event-translator.js';
import { RollSnapshot, type ServiceSnapshot } from '../catalog/snapshot.js';
import type { EventBatch, TreeEvent } from '../model/event.js';
import type { Revision } from '../model/ids.js';
import type { TreeNode } from '../model/node.js';
import type { Delivery } from '../server/service.js';

const NOTHING: readonly never[] = [];

/**
 * Encodes subscription messages for one subscriber in its protocol's format. Large results are
 * produced lazily, in chunks.
 */
export interface RollTeller<Message> {
  snapshot(snapshot: ServiceSnapshot): Iterator<Message>;
  /** Encodes all changes of one revision together. */
  changes(batch: EventBatch): readonly Message[];
  caughtUp(caught: Caught): Iterable<Message>;
  /**
   * Encodes the settings in the service's node, which is undefined if it does not exist. Returns no
   * messages if the subscriber already has them.
   */
  settings(service: TreeNode | undefined): readonly Message[];
  bookmark(revision: Revision): Message;
  stale(ageMs: number): Message;
  live(revision: Revision): Message;
}

/** A sequence of messages that is being sent. */
interface Flow<Message> {
  readonly messages: Iterator<Message>;
  /** Number of instances that the sequence keeps in memory. */
  readonly size: number;
}

export class RollFeed<Message> {
  readonly #path: string;
  readonly #teller: RollTeller<Message>;
  readonly #backlog: RollBacklog;
  #flow: Flow<Message> | undefined;
  #assembling: RollSnapshot | undefined;
  /** A complete snapshot to send next. It supersedes all earlier pending changes. */
  #snapshot: ServiceSnapshot | undefined;
  /** The latest pending event of the service node itself. */
  #service: TreeEvent | undefined;
  /** The revision of a `live` message that has not been sent yet. */
  #live: Revision | undefined;
  #needsSnapshot = false;

  /** `path` is the path of the service node. */
  constructor(path: string, teller: RollTeller<Message>) {
    this.#path = path;
    this.#teller = teller;
    this.#backlog = new RollBacklog(path);
  }

  /** Number of instances buffered for this subscriber. */
  get size(): number {
    const snapshot = (this.#assembling?.size ?? 0) + (this.#snapshot?.instances.length ?? 0);
    return this.#backlog.size + snapshot + (this.#flow?.size ?? 0);
  }

  /** Whether a snapshot, or any other chunked sequence, is being assembled or sent. */
  get isShowing(): boolean {
    const hasSnapshot = this.#assembling !== undefined || this.#snapshot !== undefined;
    return hasSnapshot || this.#flow !== undefined;
  }

  /** Whether changes were dropped, so that the subscriber needs a resync snapshot. */
  get needsSnapshot(): boolean {
    return this.#needsSnapshot;
  }

  /** Drops the pending changes, forcing a resync. Returns false if there are none. */
  giveUp(): boolean {
    if (this.#backlog.size === 0) return false;
    this.#forgetChanges();
    this.#needsSnapshot = true;
    return true;
  }

  /**
   * Ends the input, after which `next` returns only what is already buffered. Returns the revision
   * of an unsent `live` message, which the caller must now send itself.
   */
  stop(): Revision | undefined {
    const live = this.#live;
    this.#live = undefined;
    this.#assembling = undefined;
    return live;
  }

  /**
   * Accepts a delivery and returns the messages that can be sent immediately. The rest is buffered
   * for `next`.
   */
  take(delivery: Delivery, hasRoom: boolean): readonly Message[] {
    const passes = hasRoom && this.#isQuiet();
    switch (delivery.type) {
      case 'events':
        return this.#events(delivery.batch, passes);
      case 'snapshot':
        this.#addPart(delivery);
        return NOTHING;
      case 'bookmark':
        return passes ? [this.#teller.bookmark(delivery.revision)] : NOTHING;
      case 'stale':
        this.#live = undefined;
        return [this.#teller.stale(delivery.ageMs)];
      case 'live':
        this.#live = delivery.revision;
        return NOTHING;
      default:
        return NOTHING;
    }
  }

  next(): Message | undefined {
    for (;;) {
      this.#flow ??= this.#nextFlow();
      if (this.#flow === undefined) return undefined;
      const step = this.#flow.messages.next();
      if (step.done !== true) return step.value;
      this.#flow = undefined;
    }
  }

  #isQuiet(): boolean {
    const isBusy = this.#flow !== undefined || this.#assembling !== undefined;
    return !isBusy && !this.#hasWaiting() && !this.#needsSnapshot;
  }

  #hasWaiting(): boolean {
    if (this.#snapshot !== undefined || this.#service !== undefined) return true;
    return !this.#backlog.isEmpty;
  }

  #events(batch: EventBatch, passes: boolean): readonly Message[] {
    if (this.#assembling !== undefined) this.#assembling.merge(batch);
    if (this.#assembling !== undefined || this.#needsSnapshot) return NOTHING;
    const service = batch.events.findLast(({ path }) => path === this.#path);
    if (!passes) {
      this.#backlog.add(batch);
      this.#service = service ?? this.#service;
      return NOTHING;
    }
    const changes = this.#teller.changes(batch);
    return service === undefined
      ? changes
      : [...changes, ...this.#teller.settings(asNode(service))];
  }

  #addPart(part: Delivery & { readonly type: 'snapshot' }): void {
    if (part.restarted || this.#assembling === undefined) {
      this.#assembling = new RollSnapshot(this.#path);
      this.#forgetChanges();
    }
    const whole = this.#assembling.add(part);
    if (whole === undefined) return;
    this.#assembling = undefined;
    this.#snapshot = { ...whole, resync: whole.resync || this.#needsSnapshot };
    this.#needsSnapshot = false;
  }

  #forgetChanges(): void {
    this.#backlog.clear();
    this.#service = undefined;
    this.#snapshot = undefined;
  }

  #nextFlow(): Flow<Message> | undefined {
    const snapshot = this.#snapshot;
    if (snapshot !== undefined) {
      this.#snapshot = undefined;
      return { messages: this.#teller.snapshot(snapshot), size: snapshot.instances.length };
    }
    if (!this.#backlog.isEmpty) return this.#changesFlow();
    if (this.#live === undefined || !this.#isQuiet()) return undefined;
    const live = this.#teller.live(this.#live);
    this.#live = undefined;
    return { messages: [live].values(), size: 0 };
  }

  #changesFlow(): Flow<Message> {
    const size = this.#backlog.size;
    const service = this.#service;
    this.#service = undefined;
    return { messages: this.#waited(service), size };
  }

  *#waited(service: TreeEvent | undefined): Generator<Message> {
    yield* this.#teller.caughtUp(this.#backlog.take());
    if (service !== undefined) yield* this.#teller.settings(asNode(service));
  }
}

/** Returns the node state after an event, or undefined if the node was deleted. */
function asNode(event: TreeEvent): TreeEvent | undefined {
  return event.type === 'deleted' ? undefined : event;
}
