/**
 * One subscription to a service, on a member or an agent: an `InstanceCursor` on the view that all
 * readers share, with backpressure. A slow subscriber holds no queue, only the instance list that
 * it was last sent. `RetainedLists` bounds the memory of all those lists.
 */
import type { ServiceState } from '../../../common/catalog/catalog-reader.js';
import {
  type CursorOptions,
  InstanceCursor,
  type InstanceUpdate,
} from '../../../common/catalog/instance-cursor.js';
import { estimateListBytes, estimateOutdatedBytes } from '../../../common/catalog/instance-size.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { overloadedError } from '../../../common/model/errors.js';
import type { Instance } from '../../../common/model/instance.js';
import type { ViewSubscription } from './materializer.js';

type Instances = readonly Instance[];

/** Counts the bytes of the outdated lists that slow subscribers hold. A shared list counts once. */
export class RetainedLists {
  readonly limit: number;
  used = 0;
  readonly #lists = new Map<Instances, { refCount: number; bytes: number; revision: number }>();

  constructor(limitBytes: number) {
    this.limit = limitBytes;
  }

  /** Number of distinct lists. */
  get size(): number {
    return this.#lists.size;
  }

  /** Adds a reference. A list grows as the service's `current` state replaces its instances. */
  retain(list: Instances, current: ServiceState): void {
    const entry = this.#lists.getOrInsertComputed(list, () => ({
      refCount: 0,
      bytes: 0,
      revision: -1,
    }));
    entry.refCount++;
    if (entry.revision === current.lastChangeRevision) return;
    entry.revision = current.lastChangeRevision;
    this.used -= entry.bytes;
    entry.bytes = estimateOutdatedBytes(list, current.instances);
    this.used += entry.bytes;
  }

  release(list: Instances): void {
    const entry = this.#lists.get(list)!;
    if (--entry.refCount > 0) return;
    this.#lists.delete(list);
    this.used -= entry.bytes;
  }
}

const NO_LISTS: readonly Instances[] = [];

const estimateSnapshotBytes = memoizeWeak(estimateListBytes);

/** Lists the instances of a replay. Its first update is already being sent, and cannot be freed. */
const listChangedInstances = memoizeWeak((updates: readonly InstanceUpdate[]) =>
  updates
    .slice(1)
    .flatMap((update) =>
      update.type === 'changes' ? update.changes.map(({ instance }) => instance) : [],
    ),
);

export interface FeedDeps {
  readonly view: ViewSubscription<ServiceState>;
  readonly retainedLists: RetainedLists;
  /**
   * Returns the state with which the stream starts. If the subscriber resumes after a revision, the
   * state is not older than that revision, unless the cluster has never reached it.
   */
  readFirstState(afterRevision: number | undefined): Promise<ServiceState>;
}

/** The protocol's side of a subscription. */
export interface FeedSink<Message> {
  /** Encodes an update that was made from `state`. A large one must be encoded lazily, in parts. */
  encode(update: InstanceUpdate, state: ServiceState): Iterator<Message>;
  /** `measureNext` estimates the size of the next update. */
  hasCapacity(measureNext: () => number): boolean;
  write(message: Message): void;
}

export interface FeedOptions<Message> extends CursorOptions {
  readonly sink: FeedSink<Message>;
  /** Called whenever `flush` may have something to do. It must not throw. */
  onChange(): void;
}

export class InstanceFeed<Message> {
  readonly #deps: FeedDeps;
  readonly #options: FeedOptions<Message>;
  readonly #cursor: InstanceCursor;
  /** The updates that the cursor has returned, of which those from `next` on are not encoded yet. */
  #pending: { state: ServiceState; updates: readonly InstanceUpdate[]; next: number } | undefined;
  /** The update that is partly written. */
  #current: { readonly isSnapshot: boolean; readonly messages: Iterator<Message> } | undefined;
  #retainedLists = NO_LISTS;
  #phase: 'opening' | 'open' | 'closed' = 'opening';

  constructor(deps: FeedDeps, options: FeedOptions<Message>) {
    this.#deps = deps;
    this.#options = options;
    this.#cursor = new InstanceCursor(options);
  }

  /**
   * Resolves with the first state once `flush` can send it. Rejects with a RollcallError if the
   * service cannot be read.
   */
  async open(): Promise<ServiceState> {
    const { view, readFirstState } = this.#deps;
    const { resumeFrom } = this.#options;
    await view.ready();
    const isSameEpoch = resumeFrom?.clusterEpoch === view.getState().clusterEpoch;
    const state = await readFirstState(isSameEpoch ? resumeFrom.revision : undefined);
    if (this.#phase === 'closed') return state;
    this.#phase = 'open';
    this.#advance(state);
    return state;
  }

  /**
   * Writes until the sink is full. Returns the current state if the subscriber has been sent all of
   * it. Throws a RollcallError if the subscriber has lost access or the view has failed, and
   * OVERLOADED if slow subscribers hold too much and this one is in the middle of a snapshot.
   */
  flush(): ServiceState | undefined {
    if (this.#phase !== 'open') return undefined;
    const { sink } = this.#options;
    const state = this.#deps.view.getState();
    while (sink.hasCapacity(this.#measureNext)) {
      const message = this.#nextMessage(state);
      if (message === undefined) {
        this.#release();
        return state;
      }
      sink.write(message);
    }
    this.#retain(state);
    return undefined;
  }

  close(): void {
    if (this.#phase === 'closed') return;
    this.#phase = 'closed';
    this.#release();
    this.#deps.view.stop();
  }

  /** Subscribers share the encodings of changes, so only a snapshot counts. */
  readonly #measureNext = (): number => {
    const [update] = this.#pending?.updates ?? [];
    return update?.type === 'snapshot' ? estimateSnapshotBytes(update.instances) : 0;
  };

  #advance(state: ServiceState): void {
    this.#pending = { state, updates: this.#cursor.advance(state), next: 0 };
  }

  #nextMessage(state: ServiceState): Message | undefined {
    for (;;) {
      const step = this.#current?.messages.next();
      if (step !== undefined && step.done !== true) return step.value;
      this.#current = undefined;
      const pending = this.#pending;
      const update = pending?.updates[pending.next++];
      if (update !== undefined) {
        const messages = this.#options.sink.encode(update, pending!.state);
        this.#current = { isSnapshot: update.type === 'snapshot', messages };
      } else if (this.#cursor.isAt(state)) {
        this.#pending = undefined;
        return undefined;
      } else this.#advance(state);
    }
  }

  /** Counts what only this subscriber still needs, and frees it if that exceeds the budget. */
  #retain(state: ServiceState): void {
    const { retainedLists } = this.#deps;
    const lists = [
      this.#cursor.isAt(state) ? undefined : this.#cursor.instances,
      this.#pending && listChangedInstances(this.#pending.updates),
    ].filter((list): list is Instances => list !== undefined && list.length > 0);
    for (const list of lists) retainedLists.retain(list, state);
    this.#release();
    this.#retainedLists = lists;
    if (lists.length > 0 && retainedLists.used > retainedLists.limit) this.#shed();
  }

  #release(): void {
    for (const list of this.#retainedLists) this.#deps.retainedLists.release(list);
    this.#retainedLists = NO_LISTS;
  }

  /** Frees the subscriber's list. It gets a resync snapshot when it reads again. */
  #shed(): void {
    if (this.#current?.isSnapshot === true)
      throw overloadedError('too much data is held for slow subscribers: read faster, and retry');
    this.#pending = undefined;
    this.#cursor.reset();
    this.#release();
  }
}
