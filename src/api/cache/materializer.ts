/**
 * Materializer: keeps a materialized view up to date through a watch on this member's tree, and
 * lets polling clients and blocking queries wait for changes. The view decides what is stored and
 * how it is returned. Invariant: readers always see the complete state of one revision.
 */

import type { RollWait } from '../../catalog/catalog-reader.js';
import { instancesOf } from '../../catalog/filter.js';
import type { NodeChange } from '../../catalog/service-view.js';
import { RollSnapshot, type ServiceSnapshot } from '../../catalog/snapshot.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import { RollcallError } from '../../model/errors.js';
import type { EventBatch } from '../../model/event.js';
import type { Instance } from '../../model/instance.js';
import {
  REQUEST_TIMEOUT_MS_DEFAULT,
  ROLL_POLLERS_MAX,
  ROLL_READ_AT_ONCE_MAX,
  SLOW_READERS_WITHIN_MS,
} from '../../model/limits.js';
import type { TreeNode } from '../../model/node.js';
import type { Attachment, Delivery } from '../../server/service.js';
import { attachContained, type CallContext, type CallSink } from '../fault-isolation.js';
import type { Party } from '../member-fanout.js';
import { refusalIn } from '../operation.js';

/** All instances at one revision, decoded from their nodes. */
export interface WholeRead {
  readonly instances: readonly Instance[];
  /** The watched node, or undefined if it does not exist. */
  readonly service: TreeNode | undefined;
  /** The nodes of all services, if the watched node is the catalog root. */
  readonly services: readonly TreeNode[];
  /** The revision at which a child was last added or removed. */
  readonly childrenRevision: number;
  readonly revision: number;
}

export interface Content<Shown> {
  /** Path of the subtree to watch. */
  readonly path: string;
  /** Depth of the instance nodes below `path`. */
  readonly depth: 1 | 2;
  /** Number of instances in the view. */
  readonly size: number;
  /**
   * Revision of the view's last change, at least 1. A blocking query with this revision waits for
   * the next change.
   */
  readonly changed: number;
  replace(whole: WholeRead): void;
  /** Applies the changes of one revision. Returns false if the visible state did not change. */
  apply(changes: readonly NodeChange[], revision: number): boolean;
  /** Records that the view contains everything up to this revision. */
  confirm(revision: number): void;
  show(): Shown;
}

const WATCH = { type: 'watch', id: 1, watch: 1, timeoutMs: 0 } as const;

export interface Followed<Shown> {
  /** Resolves once the view has state to return. */
  known(): Promise<void>;
  /** Returns the current state. Throws a RollcallError if the view has failed or was closed. */
  show(): Shown;
  stop(): void;
}

export class LiveSet<Shown = unknown> implements CallSink {
  readonly #context: CallContext;
  readonly #content: Content<Shown>;
  /** Identifies the access rules under which the view's reader was authorized. */
  readonly era: object;
  readonly #attachment: Attachment;
  #snapshot: RollSnapshot | undefined;
  #isWhole = false;
  /** Deliveries that are deferred while a snapshot is being decoded. */
  #later: Delivery[] | undefined;
  /** Whether a leader has confirmed this member's state since the member started. */
  #isVouched: boolean;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  /** Time of each polling client's last poll, keyed by its identities. */
  readonly #polledAtMs = new Recent<string, number>(ROLL_POLLERS_MAX);
  #failure: RollcallError | undefined;
  /** Listeners that are called on every change, and when the view becomes ready or fails. */
  readonly #waiting = new Set<() => void>();

  constructor(context: CallContext, party: Party, content: Content<Shown>) {
    this.#context = context;
    this.#content = content;
    this.era = context.service.access.era;
    const { confirmationAgeMs, uptimeMs } = context.service.status();
    this.#isVouched = confirmationAgeMs <= uptimeMs;
    this.#attachment = attachContained(context, { ...party, ordered: false }, this);
    const { path } = content;
    this.#attachment.submit([{ ...WATCH, path, scope: 'subtree', start: 'snapshot' }]);
  }

  get changed(): number {
    return this.#content.changed;
  }

  get isOver(): boolean {
    return this.#failure !== undefined;
  }

  get isIdle(): boolean {
    const sinceMs = this.#context.ports.nowMs() - this.#askedAtMs;
    return sinceMs > SLOW_READERS_WITHIN_MS;
  }

  /** Number of instances in the view, plus one for the view itself. */
  get size(): number {
    return 1 + this.#content.size;
  }

  asked(): void {
    this.#askedAtMs = this.#context.ports.nowMs();
  }

  /**
   * Records a poll and returns the time since the same reader's previous one. Blocking queries do
   * not count, because they see changes immediately.
   */
  polled(reader: string): number {
    this.asked();
    const sinceMs = this.#askedAtMs - (this.#polledAtMs.get(reader) ?? Number.NEGATIVE_INFINITY);
    this.#polledAtMs.set(reader, this.#askedAtMs);
    return sinceMs;
  }

  follow(hear: () => void): Followed<Shown> {
    this.#waiting.add(hear);
    const stop = () => void this.#waiting.delete(hear);
    return { known: () => this.known(), show: () => this.show(), stop };
  }

  show(): Shown {
    if (this.#failure !== undefined) throw this.#failure;
    return this.#content.show();
  }

  async known(): Promise<void> {
    const { ports } = this.#context;
    const dueMs = ports.nowMs() + REQUEST_TIMEOUT_MS_DEFAULT;
    while (!this.#isKnown && this.#failure === undefined) {
      const leftMs = dueMs - ports.nowMs();
      if (leftMs <= 0) throw nothingKnown();
      await this.#news(leftMs);
    }
  }

  /**
   * Waits until the view changes from revision `after`, the view is closed, `waitMs` elapses or
   * `signal` aborts.
   */
  async changeAfter({ after, waitMs, signal }: RollWait): Promise<void> {
    const { ports } = this.#context;
    const dueMs = ports.nowMs() + waitMs;
    while (this.changed === after && !this.isOver && signal?.aborted !== true) {
      const leftMs = dueMs - ports.nowMs();
      if (leftMs <= 0) return;
      await this.#news(leftMs, signal);
    }
  }

  /**
   * Waits for the next notification, a timeout or an abort. A leader confirmation also notifies,
   * even though nothing changed.
   */
  #news(waitMs: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const over = (): void => {
        cancel();
        signal?.removeEventListener('abort', over);
        this.#waiting.delete(over);
        resolve();
      };
      const cancel = this.#context.ports.after(waitMs, over);
      this.#waiting.add(over);
      if (signal?.aborted === true) over();
      else signal?.addEventListener('abort', over, { once: true });
    });
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      if (this.#later === undefined) this.#take(delivery);
      else this.#later.push(delivery);
    }
  }

  /** Always 0, because deliveries are consumed as they arrive. */
  unsentBytes(): number {
    return 0;
  }

  fail(error: RollcallError): void {
    this.#failure ??= error;
    this.#tell();
    // Deferred, because a delivery sink must not re-enter the service.
    this.#context.ports.defer(() => this.#attachment.close('local'));
  }

  close(): void {
    const text = 'the cached view was closed because this member is shutting down, its cache is full or the access rules changed: retry the request';
    this.fail(new RollcallError('UNAVAILABLE', text));
  }

  get #isKnown(): boolean {
    return this.#isWhole && this.#isVouched;
  }

  #take(delivery: Delivery): void {
    const refusal = refusalIn(delivery);
    if (refusal !== undefined) return this.fail(refusal.error);
    switch (delivery.type) {
      case 'snapshot':
        return this.#addPart(delivery);
      case 'events':
        return this.#apply(delivery.batch);
      case 'bookmark':
        return this.#content.confirm(delivery.revision);
      case 'live':
        this.#isVouched = true;
        if (this.#isWhole) this.#content.confirm(delivery.revision);
        return this.#tell();
      default:
        return;
    }
  }

  #addPart(part: Delivery & { readonly type: 'snapshot' }): void {
    const { path, depth } = this.#content;
    if (part.restarted) this.#snapshot = undefined;
    this.#snapshot ??= new RollSnapshot(path, depth);
    const whole = this.#snapshot.add(part);
    if (whole === undefined) return;
    this.#snapshot = undefined;
    this.#read(whole, []);
  }

  /**
   * Decodes a snapshot in batches, yielding to the event loop in between, because 10,000 instances
   * take about 100 ms. Deliveries that arrive meanwhile are deferred.
   */
  #read(whole: ServiceSnapshot, read: readonly Instance[][], from = 0): void {
    const end = from + ROLL_READ_AT_ONCE_MAX;
    const all = [...read, instancesOf(whole.instances.slice(from, end))];
    if (end < whole.instances.length) {
      this.#later ??= [];
      return this.#context.ports.defer(() => this.#readOn(() => this.#read(whole, all, end)));
    }
    const later = this.#later ?? [];
    this.#later = undefined;
    this.#content.replace({ ...whole, instances: all.flat() });
    this.#isWhole = true;
    this.#tell();
    this.deliver(later);
  }

  /**
   * Runs a deferred step and catches its errors, because no fault isolation wraps a new event-loop
   * iteration.
   */
  #readOn(read: () => void): void {
    if (this.isOver) return;
    try {
      read();
    } catch (error) {
      this.fail(this.#context.fault(error));
    }
  }

  #apply({ revision, events }: EventBatch): void {
    if (this.#snapshot !== undefined) this.#snapshot.merge({ revision, events });
    if (!this.#isWhole || this.#snapshot !== undefined) return;
    const changes = events.map((node) => {
      return { type: node.type, path: node.path, cause: node.cause, node };
    });
    if (this.#content.apply(changes, revision)) this.#tell();
  }

  #tell(): void {
    for (const hear of [...this.#waiting]) hear();
  }
}

function nothingKnown(): RollcallError {
  const text = 'this member has had no contact with a leader since it started: try another member';
  return new RollcallError('UNAVAILABLE', text);
}
