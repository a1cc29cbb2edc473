/**
 * What a watch of this member's tree keeps true for those who ask again and again, and what they wait by. What is kept, and how it
 * is shown, is its content's business. Invariant: what is shown is always the whole of one revision.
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

/** All instances at one revision, read from their nodes. */
export interface WholeRead {
  readonly instances: readonly Instance[];
  /** The node that was watched. */
  readonly service: TreeNode | undefined;
  /** Of all services, where that is the node above them. */
  readonly services: readonly TreeNode[];
  /** When somebody came or left last. */
  readonly childrenRevision: number;
  readonly revision: number;
}

export interface Content<Shown> {
  /** Of the node that is watched, with all that is below it. */
  readonly path: string;
  /** How far below it instances stand. */
  readonly depth: 1 | 2;
  /** Instances that it holds. */
  readonly size: number;
  /** The revision of its own last change: whoever names it waits for the next one. At least 1. */
  readonly changed: number;
  replace(whole: WholeRead): void;
  /** False: nothing that is shown is another now. */
  apply(changes: readonly NodeChange[], revision: number): boolean;
  /** Everything up to this revision is in it. */
  confirm(revision: number): void;
  show(): Shown;
}

const WATCH = { type: 'watch', id: 1, watch: 1, timeoutMs: 0 } as const;

export interface Followed<Shown> {
  /** Resolves when there is something to show. */
  known(): Promise<void>;
  /** Throws a RollcallError when there is nothing more to be had here. */
  show(): Shown;
  stop(): void;
}

export class LiveSet<Shown = unknown> implements CallSink {
  readonly #context: CallContext;
  readonly #content: Content<Shown>;
  /** Of the rules by which its reader may see it. */
  readonly era: object;
  readonly #attachment: Attachment;
  #snapshot: RollSnapshot | undefined;
  #isWhole = false;
  /** Deliveries that wait until a snapshot has been read. */
  #later: Delivery[] | undefined;
  /** A leader has stood behind this member since it started. */
  #isVouched: boolean;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  /** When each of those who poll it came last, by address. */
  readonly #polledAtMs = new Recent<string, number>(ROLL_POLLERS_MAX);
  #failure: RollcallError | undefined;
  /** Called at each change, and when the set is known or over. */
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

  /** Instances that it holds, and one for itself. */
  get size(): number {
    return 1 + this.#content.size;
  }

  asked(): void {
    this.#askedAtMs = this.#context.ports.nowMs();
  }

  /** How long ago the same reader polled it last. Who waits for changes hears of them at once, and does not count. */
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

  /** Or the end of the set, of the time, or of the reader's patience. */
  async changeAfter({ after, waitMs, signal }: RollWait): Promise<void> {
    const { ports } = this.#context;
    const dueMs = ports.nowMs() + waitMs;
    while (this.changed === after && !this.isOver && signal?.aborted !== true) {
      const leftMs = dueMs - ports.nowMs();
      if (leftMs <= 0) return;
      await this.#news(leftMs, signal);
    }
  }

  /** Of a leader who is back, too, which changes nothing. */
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

  /** It is read as it comes. */
  unsentBytes(): number {
    return 0;
  }

  fail(error: RollcallError): void {
    this.#failure ??= error;
    this.#tell();
    // A sink must not call back.
    this.#context.ports.defer(() => this.#attachment.close('local'));
  }

  close(): void {
    const text = 'this member is leaving, has no room, or has other rules by now: ask again';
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

  /** Ten thousand instances take a tenth of a second: others have their turn in between, and what is delivered meanwhile waits. */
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

  /** In a turn of its own, where nobody else contains what goes wrong. */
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
  const text = 'this member has not heard from a leader since it started: ask another one';
  return new RollcallError('UNAVAILABLE', text);
}
