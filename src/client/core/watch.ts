/**
 * The consumer side of a watch: an async iterable over a bounded buffer. If the consumer is too
 * slow, the watch either fails or restarts with a resync snapshot on the next read, depending on
 * `onOverflow`. Events are never dropped silently.
 */
import type * as wire from '../../gen/index.js';
import { WatchScope } from '../../gen/index.js';
import { ownTimers } from '../../lib/time/system-clock.js';
import { RollcallError } from '../../model/errors.js';
import type { InstanceFilter } from '../../model/instance.js';
import type { TreeNode } from '../../model/node.js';
import { comparePaths } from '../../model/path.js';
import type { Outgoing } from '../../rpc/message-types.js';
import type * as api from '../types.js';
import { onAbort } from './deadline.js';
import { Bell, heard, OVER } from './observable.js';
import { changesOf, NO_ROOT, nodeOf, type Root } from './operation.js';
import { checkWork, invalid } from './validate.js';

/** The operations that a watch needs from its connection. */
export interface WatchHost {
  /** The cluster epoch that the delivered revisions belong to. */
  readonly history: string;
  /** Starts or restarts the watch on the stream. The connection then calls its `receive` method. */
  startWatch(watch: TreeWatch): void;
  stopWatch(watch: TreeWatch): void;
  /** Marks watches stale if the last leader confirmation is too old. */
  checkAge(): void;
}

export interface WatchListener {
  event(event: api.WatchEvent): void;
  /** Called when the watch is denied by access rules. The watch keeps retrying. */
  denied?(error: RollcallError): void;
  /**
   * Called once when the watch ends: with an error if it failed, or undefined if it was closed or
   * aborted.
   */
  ended(error: RollcallError | undefined): void;
}

export interface TreeWatchOptions extends api.WatchOptions {
  /** Prefix added to the watched path and removed from the paths of events. */
  readonly root?: Root | undefined;
  /** For watches on services: the member may omit instances that do not match this filter. */
  readonly filter?: InstanceFilter | undefined;
  /** If true, a permission error does not end the watch. It retries until access is granted. */
  readonly outlastsRefusal?: boolean;
}

export class TreeWatch implements api.Watch {
  readonly feed: Feed;
  readonly filter: InstanceFilter | undefined;
  readonly #host: WatchHost;
  readonly #buffer: EventBuffer;
  readonly #onOverflow: 'resync' | 'fail';
  readonly #onAbort = () => this.#stop();
  readonly #unlisten: (() => void) | undefined;
  #listener: WatchListener | undefined;
  /** True after a buffer overflow. The watch restarts when the consumer reads again. */
  #isResting = false;
  #isRead = false;
  readonly #outlastsRefusal: boolean;
  #wasTold = false;

  constructor(host: WatchHost, path: string, options: TreeWatchOptions) {
    const { scope = 'node', from = 'snapshot', onOverflow = 'resync', signal } = options;
    const { root = NO_ROOT } = options;
    this.feed = new Feed({ path, scope, from, root, whose: () => host.history });
    this.filter = options.filter;
    this.#outlastsRefusal = options.outlastsRefusal === true;
    this.#host = host;
    this.#buffer = new EventBuffer(Math.max(1, options.buffer ?? WATCH_EVENTS_DEFAULT));
    this.#onOverflow = onOverflow;
    this.#unlisten = signal && onAbort(signal, this.#onAbort);
    if (signal?.aborted === true) this.#stop();
    else host.startWatch(this);
  }

  get revision(): number {
    return this.feed.revision;
  }

  get isLive(): boolean {
    return this.feed.isLive;
  }

  /** True once the watch has received any response from a member. */
  get wasTold(): boolean {
    return this.#wasTold;
  }

  /** Returns true if a rejection with this error code ends the watch permanently. */
  isEndedBy(code: string): boolean {
    return code !== 'DENIED' || !this.#outlastsRefusal;
  }

  get isEnded(): boolean {
    return this.#buffer.isEnded;
  }

  /**
   * Delivers events directly to a listener, without buffering. For consumers inside the SDK, which
   * always keep up.
   */
  deliverTo(listener: WatchListener): void {
    this.#listener = listener;
    if (this.isEnded) listener.ended(this.#buffer.error);
  }

  receive(response: wire.WatchResponse): void {
    this.#wasTold = true;
    if (!this.#isResting) this.#take(this.feed.receive(response));
  }

  confirm(revision: number): void {
    this.#wasTold = true;
    if (!this.#isResting) this.#take(this.feed.confirm(revision));
  }

  doubt(ageMs: number): void {
    if (!this.#isResting) this.#take(this.feed.doubt(ageMs));
  }

  /**
   * Checks for staleness against the clock, because after a process pause this may run before the
   * overdue timers fire.
   */
  checkAge(): void {
    this.#host.checkAge();
  }

  /** Notifies the listener of a permission error. The watch keeps retrying. */
  denied(error: RollcallError): void {
    this.#listener?.denied?.(error);
  }

  /** Ends the watch permanently with an error. */
  fail(error: RollcallError): void {
    this.#unlisten?.();
    this.#buffer.end(error);
    this.#listener?.ended(error);
  }

  async close(): Promise<void> {
    this.#stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop();
  }

  subscribe(
    listener: (event: api.WatchEvent) => void,
    ended?: (error: RollcallError | undefined) => void,
  ): Disposable {
    checkWork('listener', listener);
    this.#claim();
    const told: WatchListener = {
      event: heard(listener),
      ended: heard((error: RollcallError | undefined) => ended?.(error)),
    };
    // Defer delivery, so that the listener is not called before `subscribe` has returned.
    ownTimers.queueMicrotask(() => this.#handOver(told));
    return { [Symbol.dispose]: () => this.#stop() };
  }

  [Symbol.asyncIterator](): AsyncIterator<api.WatchEvent, undefined> {
    this.#claim();
    return {
      next: async () => {
        const value = await this.#buffer.take(() => this.#wake());
        return value === undefined ? OVER : { done: false, value };
      },
      return: async () => {
        this.#stop();
        return OVER;
      },
    };
  }

  describe(): api.WatchDescription {
    const { path, scope, revision, isLive } = this.feed;
    return { path, scope, revision, isLive, buffered: this.#buffer.size };
  }

  /**
   * Ensures that the watch has a single consumer, since two would each see only some events. An
   * ended watch can be read again to get its error.
   */
  #claim(): void {
    if (this.#isRead && !this.isEnded)
      throw invalid('this watch already has a consumer; start another watch instead');
    this.#isRead = true;
  }

  #handOver(listener: WatchListener): void {
    for (const event of this.#buffer.takeAll()) listener.event(event);
    this.deliverTo(listener);
    this.#wake();
  }

  #take(events: readonly api.WatchEvent[]): void {
    for (const event of events) {
      if (this.#listener !== undefined) this.#listener.event(event);
      else if (!this.#buffer.push(event)) return this.#overflow();
    }
  }

  #overflow(): void {
    this.#host.stopWatch(this);
    if (this.#onOverflow === 'fail') {
      const text = 'watch buffer overflowed because the consumer was too slow';
      return this.fail(new RollcallError('OVERLOADED', text));
    }
    this.feed.forget();
    this.#isResting = true;
  }

  #wake(): void {
    if (!this.#isResting) return;
    this.#isResting = false;
    this.#host.startWatch(this);
  }

  #stop(): void {
    if (this.#buffer.isEnded) return;
    this.#unlisten?.();
    this.#buffer.clear();
    this.#buffer.end();
    this.#host.stopWatch(this);
    this.#listener?.ended(undefined);
  }
}

const WATCH_EVENTS_DEFAULT = 1024;
/** Maximum bytes of node data buffered for one watch. */
const WATCH_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Buffer for a watch's slow consumer, bounded by event count and bytes. It supports one consumer at
 * a time. After a failure the buffered events are still delivered; an abort discards them.
 */
export class EventBuffer {
  readonly #eventsMax: number;
  readonly #bell = new Bell();
  #kept: { readonly event: api.WatchEvent; readonly bytes: number }[] = [];
  #bytes = 0;
  #end: { readonly error: RollcallError | undefined } | undefined;

  constructor(eventsMax: number) {
    this.#eventsMax = eventsMax;
  }

  get size(): number {
    return this.#kept.length;
  }

  get isEnded(): boolean {
    return this.#end !== undefined;
  }

  get error(): RollcallError | undefined {
    return this.#end?.error;
  }

  /**
   * Adds an event. If the buffer is full, discards its contents and returns false. An empty buffer
   * accepts an event of any size, so a snapshot always fits.
   */
  push(event: api.WatchEvent): boolean {
    if (this.#end !== undefined) return true;
    const bytes = bytesOf(event);
    const isFull =
      this.#kept.length >= this.#eventsMax ||
      (this.#kept.length > 0 && this.#bytes + bytes > WATCH_BYTES_MAX);
    if (isFull) {
      this.clear();
      return false;
    }
    this.#kept.push({ event, bytes });
    this.#bytes += bytes;
    this.#bell.ring();
    return true;
  }

  takeAll(): api.WatchEvent[] {
    const events = this.#kept.map(({ event }) => event);
    this.clear();
    return events;
  }

  clear(): void {
    this.#kept = [];
    this.#bytes = 0;
  }

  /**
   * Ends the buffer. Once it is drained, `take` throws `error` or, without one, reports the end.
   * Only the first call has an effect.
   */
  end(error?: RollcallError): void {
    this.#end ??= { error };
    this.#bell.ring();
  }

  /**
   * Returns the next event, or undefined if the buffer has ended. Calls `onEmpty` before waiting.
   */
  async take(onEmpty: () => void): Promise<api.WatchEvent | undefined> {
    for (;;) {
      const kept = this.#kept.shift();
      if (kept !== undefined) {
        this.#bytes -= kept.bytes;
        return kept.event;
      }
      if (this.#end !== undefined) {
        if (this.#end.error !== undefined) throw this.#end.error;
        return undefined;
      }
      onEmpty();
      await this.#bell.rung();
    }
  }
}

function bytesOf(event: api.WatchEvent): number {
  if (event.type === 'snapshot')
    return event.nodes.reduce((sum, { path, data }) => sum + path.length + data.length, 64);
  if (event.type === 'change')
    return event.changes.reduce((sum, { path, node }) => sum + path.length + node.data.length, 64);
  return 64;
}

export interface FeedOptions {
  readonly path: string;
  readonly scope: api.WatchScopeName;
  readonly from: 'snapshot' | 'now' | api.RevisionNumber;
  readonly root?: Root;
  /** Returns the cluster epoch that the delivered revisions belong to. */
  readonly whose: () => string;
}

const SCOPES: Readonly<Record<api.WatchScopeName, number>> = {
  node: WatchScope.WATCH_SCOPE_NODE,
  children: WatchScope.WATCH_SCOPE_CHILDREN,
  subtree: WatchScope.WATCH_SCOPE_SUBTREE,
};

interface Scan {
  readonly nodes: Map<string, TreeNode>;
  wasChanged: boolean;
  isComplete: boolean;
  resync: boolean;
}

/**
 * State machine of one watch across any number of streams. It assembles chunked responses into
 * complete events, tracks the revision to resume from, and emits a snapshot only when it is
 * complete. Invariant: events are emitted in increasing revision order without duplicates, and a
 * snapshot that replaces missed events has `resync` set.
 */
export class Feed {
  readonly #options: FeedOptions;
  readonly #root: Root;
  #revision: api.RevisionNumber;
  #needsSnapshot: boolean;
  #hasShown = false;
  #scan: Scan | undefined;
  /** Events received so far of a revision that spans several messages. */
  #part: readonly wire.Event[] = [];
  #liveness: 'unknown' | 'live' | 'stale' = 'unknown';

  constructor(options: FeedOptions) {
    this.#options = options;
    this.#root = options.root ?? NO_ROOT;
    this.#needsSnapshot = options.from === 'snapshot';
    this.#revision = typeof options.from === 'number' ? options.from : 0;
  }

  get path(): string {
    return this.#options.path;
  }

  get scope(): api.WatchScopeName {
    return this.#options.scope;
  }

  /** The revision up to which all events have been received. */
  get revision(): api.RevisionNumber {
    return this.#revision;
  }

  get isLive(): boolean {
    return this.#liveness === 'live';
  }

  /**
   * True if the next start resumes after a known revision instead of from a snapshot or from now.
   */
  get goesOn(): boolean {
    return !this.#needsSnapshot && (this.#revision > 0 || this.#options.from !== 'now');
  }

  /** Makes the next start request a resync snapshot, because buffered events were dropped. */
  forget(): void {
    this.#needsSnapshot = true;
    this.#hasShown = true;
  }

  /**
   * Resets the watch for a new cluster epoch, where the known state is invalid and revisions may be
   * lower.
   */
  startOver(): void {
    if (this.#revision === 0) return;
    this.forget();
    this.#revision = 0;
  }

  /** Returns the request that starts the watch or resumes it on another member. */
  start(): Outgoing<wire.WatchRequest> {
    this.#scan = undefined;
    this.#part = [];
    const { path, scope } = this.#options;
    const place = { path: this.#root.full(path), scope: SCOPES[scope] };
    if (this.#needsSnapshot) return { ...place, snapshot: true };
    return this.goesOn ? { ...place, afterRevision: this.#revision } : place;
  }

  receive(response: wire.WatchResponse): api.WatchEvent[] {
    if (response.events !== undefined) return this.#join(response.events);
    if (response.snapshot !== undefined) return this.#snapshot(response.snapshot);
    if (response.bookmark !== undefined) return this.confirm(response.bookmark);
    if (response.live !== undefined) return this.confirm(response.live);
    if (response.stale !== undefined) return this.doubt(response.stale.ageMs);
    return [];
  }

  /** Handles a bookmark: all events up to `revision` were sent and a leader is confirmed. */
  confirm(revision: api.RevisionNumber): api.WatchEvent[] {
    const shown = this.#showWhenCaughtUp(revision);
    if (this.#needsSnapshot || this.#scan !== undefined) return shown;
    if (revision > this.#revision) this.#revision = revision;
    if (this.#liveness === 'live') return shown;
    this.#liveness = 'live';
    return [...shown, { type: 'live', revision: this.#revision }];
  }

  doubt(ageMs: number): api.WatchEvent[] {
    if (this.#liveness === 'stale') return [];
    this.#liveness = 'stale';
    return [{ type: 'stale', ageMs }];
  }

  /**
   * Reassembles the events of a revision from several messages, so that they are delivered together
   * (contract 7).
   */
  #join(events: wire.Events): api.WatchEvent[] {
    if (events.more) {
      this.#part = [...this.#part, ...events.events];
      return [];
    }
    if (this.#part.length === 0) return this.#events(events);
    const whole = { ...events, events: [...this.#part, ...events.events] };
    this.#part = [];
    return this.#events(whole);
  }

  #events(events: wire.Events): api.WatchEvent[] {
    const { revision } = events;
    if (this.#scan !== undefined) return this.#mergeIntoScan(this.#scan, events);
    if (this.#needsSnapshot || revision <= this.#revision) return [];
    this.#revision = revision;
    return [{ type: 'change', revision, changes: this.#changes(events) }];
  }

  #changes(events: wire.Events): readonly api.TreeChange[] {
    const changes = changesOf(events);
    if (this.#root.isNone) return changes;
    return changes.map((change) => {
      const node = this.#root.node(change.node);
      return { ...change, path: node.path, node };
    });
  }

  #snapshot(snapshot: wire.Snapshot): api.WatchEvent[] {
    const { nodes, revision, complete, resync, restarted, epochChanged } = snapshot;
    // The resume revision belongs to another cluster epoch. Reset it, or the watch might wait
    // forever for the cluster to reach it.
    if (epochChanged) this.startOver();
    if (this.#scan === undefined || this.#scan.isComplete || restarted) {
      this.#scan = { nodes: new Map(), wasChanged: false, isComplete: false, resync: false };
    }
    const scan = this.#scan;
    for (const { node, override } of nodes) {
      if (node === undefined) continue;
      const shown = this.#root.node(nodeOf(node, override));
      scan.nodes.set(shown.path, shown);
    }
    scan.isComplete = complete;
    scan.resync ||= resync;
    return this.#showWhenCaughtUp(revision);
  }

  /**
   * Emits the completed snapshot, but only once a lagging member has caught up to the last
   * delivered revision.
   */
  #showWhenCaughtUp(revision: api.RevisionNumber): api.WatchEvent[] {
    const scan = this.#scan;
    if (scan?.isComplete !== true || revision < this.#revision) return [];
    const resync = scan.resync || this.#hasShown;
    const nodes = [...scan.nodes.values()];
    if (scan.wasChanged) nodes.sort((a, b) => comparePaths(a.path, b.path));
    this.#scan = undefined;
    this.#needsSnapshot = false;
    this.#hasShown = true;
    this.#revision = revision;
    const clusterEpoch = this.#options.whose();
    return [{ type: 'snapshot', revision, nodes, resync, clusterEpoch }];
  }

  /**
   * Applies changes to a pending snapshot that is still arriving or waiting for its member to catch
   * up.
   */
  #mergeIntoScan(scan: Scan, events: wire.Events): api.WatchEvent[] {
    for (const { type, path, node } of this.#changes(events)) {
      if (type === 'deleted') scan.nodes.delete(path);
      else scan.nodes.set(path, node);
      scan.wasChanged = true;
    }
    return this.#showWhenCaughtUp(events.revision);
  }
}
