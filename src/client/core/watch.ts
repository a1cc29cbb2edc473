/**
 * The consumer side of a watch: an async iterable over a bounded buffer. If the consumer is too
 * slow, the watch either fails or restarts with a resync snapshot on the next read, depending on
 * `onOverflow`. Events are never dropped silently.
 */

import type * as wire from '../../common/gen/index.js';
import { WatchScope } from '../../common/gen/index.js';
import { realTimers } from '../../common/lib/time/system-clock.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import type { InstanceFilter } from '../../common/model/instance.js';
import type { TreeNode } from '../../common/model/node.js';
import { comparePaths } from '../../common/model/path.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { fromEventTypeEnum, fromInstanceMetadata } from '../../common/rpc/proto-conversions.js';
import type { SnapshotCheck, WatchListener } from '../api/internal.js';
import type * as api from '../types.js';
import { onAbort } from './deadline.js';
import { EventBuffer, type EventMapper, toSingleItem } from './event-buffer.js';
import { ITERATOR_DONE, wrapListener } from './observable.js';
import { NO_ROOT, type PathPrefix } from './path-prefix.js';
import { toTreeChange, toTreeNode } from './responses.js';
import { checkFunction } from './validate-arguments.js';

/** The operations that a watch needs from its connection. */
export interface WatchConnection {
  /** The cluster epoch that the delivered revisions belong to. */
  readonly clusterEpoch: string;
  /** Starts or restarts the watch on the stream. The connection then calls its `receive` method. */
  startWatch(watch: TreeWatch): void;
  stopWatch(watch: TreeWatch): void;
  /** Marks watches stale if the last leader confirmation is too old. */
  checkStaleness(): void;
  /** True if no leader has confirmed the member since it started. */
  readonly isMemberUnconfirmed?: boolean;
}

export interface TreeWatchOptions extends api.WatchOptions {
  readonly checkSnapshot?: SnapshotCheck;
  /** Prefix added to the watched path and removed from the paths of events. */
  readonly root?: PathPrefix | undefined;
  /** For watches on services: the member may omit instances that do not match this filter. */
  readonly filter?: InstanceFilter | undefined;
  /** If true, a permission error does not end the watch. It retries until access is granted. */
  readonly retryIfDenied?: boolean;
}

/**
 * The phase of a watch on its connection.
 *
 * - `stopped`: it has ended, or is paused after a buffer overflow.
 * - `pending`: its request must be sent on the current stream.
 * - `starting`: its request was sent, but is not yet known to have reached the member.
 * - `running`: the member has responded, so the stream's bookmarks cover it.
 * - `backing-off`: it was rejected, and becomes pending after a delay.
 */
export type WatchPhase = 'stopped' | 'pending' | 'starting' | 'running' | 'backing-off';

export class TreeWatch implements api.Watch {
  /** `WatchSet` owns this field and the next two, which saves an object for each watch. */
  phase: WatchPhase = 'stopped';
  /** The ID of the watch's request while it is starting or running. */
  requestId = 0;
  /** How often on this stream a call's response arrived ahead of the watch's older events. */
  overtakeCount = 0;
  /** If true, the watch keeps retrying even if the cluster refuses the client from the start. */
  outlastsRefusal = false;
  readonly assembler: WatchAssembler;
  readonly filter: InstanceFilter | undefined;
  readonly withProtocolData: boolean;
  readonly #connection: WatchConnection;
  readonly #buffer: EventBuffer;
  readonly #onOverflow: 'resync' | 'fail';
  readonly #onAbort = () => this.#stop();
  readonly #removeAbortListener: (() => void) | undefined;
  #listener: WatchListener | undefined;
  /** True after a buffer overflow. The watch restarts when the consumer reads again. */
  #isPaused = false;
  #hasConsumer = false;
  readonly #retryIfDenied: boolean;
  readonly #checkSnapshot: SnapshotCheck | undefined;
  #isEstablished = false;

  constructor(connection: WatchConnection, path: string, options: TreeWatchOptions) {
    const { scope = 'node', from = 'snapshot', onOverflow = 'resync', signal } = options;
    const { root = NO_ROOT } = options;
    this.assembler = new WatchAssembler({
      path,
      scope,
      from,
      root,
      getEpoch: () => connection.clusterEpoch,
    });
    this.filter = options.filter;
    this.withProtocolData = options.withProtocolData === true;
    this.#retryIfDenied = options.retryIfDenied === true;
    this.#checkSnapshot = options.checkSnapshot;
    this.#connection = connection;
    this.#buffer = new EventBuffer(Math.max(1, options.buffer ?? WATCH_EVENTS_DEFAULT));
    this.#onOverflow = onOverflow;
    this.#removeAbortListener = signal && onAbort(signal, this.#onAbort);
    if (signal?.aborted === true) this.#stop();
    else connection.startWatch(this);
  }

  get revision(): number {
    return this.assembler.revision;
  }

  /** The cluster epoch to which the revisions of the latest events belong. */
  get clusterEpoch(): api.ClusterEpoch | undefined {
    return this.#connection.clusterEpoch;
  }

  get isLive(): boolean {
    return this.assembler.isLive;
  }

  /** True once the watch has received any response from a member. */
  get isEstablished(): boolean {
    return this.#isEstablished;
  }

  markEstablished(): void {
    this.#isEstablished = true;
  }

  /** Returns true if a rejection with this error code ends the watch permanently. */
  isFatalError(code: string): boolean {
    return code !== 'DENIED' || !this.#retryIfDenied;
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
    if (this.isEnded) listener.onEnd(this.#buffer.error);
  }

  receive(response: wire.WatchResponse): void {
    this.#isEstablished = true;
    const unknownEvent = response.events?.events.find(hasUnknownType);
    if (unknownEvent !== undefined) return this.#handleUnknownEvent(unknownEvent);
    if (!this.#isPaused) this.#deliver(this.assembler.receive(response));
    const nodes = this.assembler.pendingNodes;
    const error = nodes && (this.#checkSnapshot ?? this.#listener?.checkSnapshot)?.(nodes);
    if (error !== undefined) this.cancel(error);
  }

  /** Ends the watch with an error that the member does not know of. */
  cancel(error: RollcallError): void {
    if (this.isEnded) return;
    this.#connection.stopWatch(this);
    this.fail(error);
  }

  confirm(revision: number): void {
    this.#isEstablished = true;
    if (!this.#isPaused) this.#deliver(this.assembler.confirm(revision));
  }

  markStale(ageMs: number): void {
    if (!this.#isPaused) this.#deliver(this.assembler.markStale(ageMs));
  }

  /**
   * Checks for staleness against the clock, because after a process pause this may run before the
   * overdue timers fire.
   */
  checkStaleness(): void {
    this.#connection.checkStaleness();
  }

  get isMemberUnconfirmed(): boolean {
    return this.#connection.isMemberUnconfirmed === true;
  }

  /** Notifies the listener of a permission error. The watch keeps retrying. */
  onDenied(error: RollcallError): void {
    this.#listener?.onDenied?.(error);
  }

  /** Ends the watch permanently with an error. */
  fail(error: RollcallError): void {
    this.#removeAbortListener?.();
    this.#buffer.end(error);
    this.#listener?.onEnd(error);
  }

  async close(): Promise<void> {
    this.#stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop();
  }

  subscribe(
    listener: (event: api.WatchEvent) => void,
    onEnd?: (error: RollcallError | undefined) => void,
  ): Disposable {
    checkFunction('listener', listener);
    this.#claimConsumer();
    const watchListener: WatchListener = {
      onEvent: wrapListener(listener),
      onEnd: wrapListener((error: RollcallError | undefined) => onEnd?.(error)),
    };
    // Defer delivery, so that the listener is not called before `subscribe` has returned.
    realTimers.queueMicrotask(() => this.#attachListener(watchListener));
    return { [Symbol.dispose]: () => this.#stop() };
  }

  [Symbol.asyncIterator](): AsyncIterator<api.WatchEvent, undefined> {
    return this.iterate(toSingleItem);
  }

  /** Iterates over the items that `map` returns for the events. */
  iterate<Item>(map: EventMapper<Item>): AsyncIterableIterator<Item, undefined> {
    this.#claimConsumer();
    this.#buffer.map = map;
    const resume = (): void => this.#resume();
    return {
      [Symbol.asyncIterator]() {
        return this;
      },
      next: () => this.#buffer.take<Item>(resume),
      return: async () => {
        this.#stop();
        return ITERATOR_DONE;
      },
    };
  }

  describe(): api.WatchDescription {
    const { path, scope, revision, isLive } = this.assembler;
    return { path, scope, revision, isLive, buffered: this.#buffer.size };
  }

  /**
   * Ensures that the watch has a single consumer, since two would each see only some events. An
   * ended watch can be read again to get its error.
   */
  #claimConsumer(): void {
    if (this.#hasConsumer && !this.isEnded)
      throw invalidArgument('this watch already has a consumer; start another watch instead');
    this.#hasConsumer = true;
  }

  #attachListener(listener: WatchListener): void {
    for (const event of this.#buffer.takeAll()) listener.onEvent(event);
    this.deliverTo(listener);
    this.#resume();
  }

  #deliver(events: readonly api.WatchEvent[]): void {
    for (const event of events) {
      if (this.#listener !== undefined) this.#listener.onEvent(event);
      else if (!this.#buffer.push(event)) return this.#handleOverflow();
    }
  }

  #handleOverflow(): void {
    this.#connection.stopWatch(this);
    if (this.#onOverflow === 'fail') {
      const text = 'watch buffer overflowed because the consumer was too slow';
      return this.fail(new RollcallError('OVERLOADED', text));
    }
    this.assembler.requireResync();
    this.#isPaused = true;
  }

  /** The event's effect is unknown, so only a snapshot can tell the state after it. */
  #handleUnknownEvent({ type }: wire.Event): void {
    if (this.#onOverflow === 'fail') {
      const text = `the member sent the unknown event type ${type}: upgrade the SDK`;
      return this.cancel(new RollcallError('PROTOCOL', text));
    }
    this.#connection.stopWatch(this);
    this.assembler.requireResync();
    this.#connection.startWatch(this);
  }

  #resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#connection.startWatch(this);
  }

  #stop(): void {
    if (this.#buffer.isEnded) return;
    this.#removeAbortListener?.();
    this.#buffer.clear();
    this.#buffer.end();
    this.#connection.stopWatch(this);
    this.#listener?.onEnd(undefined);
  }
}

const hasUnknownType = ({ type }: wire.Event): boolean => fromEventTypeEnum(type) === undefined;

const WATCH_EVENTS_DEFAULT = 1024;

export interface AssemblerOptions {
  readonly path: string;
  readonly scope: api.WatchScopeName;
  readonly from: 'snapshot' | 'now' | api.RevisionNumber;
  readonly root?: PathPrefix;
  /** Returns the cluster epoch that the delivered revisions belong to. */
  readonly getEpoch: () => string;
}

const SCOPES: Readonly<Record<api.WatchScopeName, number>> = {
  node: WatchScope.NODE,
  children: WatchScope.CHILDREN,
  subtree: WatchScope.SUBTREE,
};

interface PendingSnapshot {
  readonly nodes: Map<string, TreeNode>;
  wasChanged: boolean;
  isComplete: boolean;
  resync: boolean;
  epochAgeMs?: number;
}

/**
 * State machine of one watch across any number of streams. It assembles chunked responses into
 * complete events, tracks the revision to resume from, and emits a snapshot only when it is
 * complete. Invariant: events are emitted in increasing revision order without duplicates, and a
 * snapshot that replaces missed events has `resync` set.
 */
export class WatchAssembler {
  readonly #options: AssemblerOptions;
  readonly #root: PathPrefix;
  #revision: api.RevisionNumber;
  /** False until a watch from `now` has learned its revision, which is 0 in a new cluster. */
  #hasRevision: boolean;
  #needsSnapshot: boolean;
  #isNextSnapshotResync = false;
  #pendingSnapshot: PendingSnapshot | undefined;
  /** Events received so far of a revision that spans several messages. */
  #partialEvents: readonly wire.Event[] = [];
  #liveness: 'unknown' | 'live' | 'stale' = 'unknown';

  constructor(options: AssemblerOptions) {
    this.#options = options;
    this.#root = options.root ?? NO_ROOT;
    this.#needsSnapshot = options.from === 'snapshot';
    this.#revision = typeof options.from === 'number' ? options.from : 0;
    this.#hasRevision = options.from !== 'now';
  }

  get path(): string {
    return this.#options.path;
  }

  get scope(): api.WatchScopeName {
    return this.#options.scope;
  }

  /** The nodes of the snapshot that is still arriving, if any. */
  get pendingNodes(): Iterable<TreeNode> | undefined {
    return this.#pendingSnapshot?.nodes.values();
  }

  /** The revision up to which all events have been received. */
  get revision(): api.RevisionNumber {
    return this.#revision;
  }

  get isLive(): boolean {
    return this.#liveness === 'live';
  }

  /**
   * True if the watch, when restarted, can resume after a known revision. Otherwise it starts from
   * a snapshot or from the current revision.
   */
  get isResumable(): boolean {
    return !this.#needsSnapshot && this.#hasRevision;
  }

  /** Makes the next start request a resync snapshot, because buffered events were dropped. */
  requireResync(): void {
    this.#needsSnapshot = true;
    this.#isNextSnapshotResync = true;
  }

  /**
   * Resets the watch for a new cluster epoch, where the known state is invalid and revisions may be
   * lower.
   */
  resetForNewEpoch(): void {
    if (this.#revision === 0) return;
    this.requireResync();
    this.#revision = 0;
  }

  /** Returns the request that starts the watch or resumes it on another member. */
  start(): Outgoing<wire.WatchRequest> {
    this.#pendingSnapshot = undefined;
    this.#partialEvents = [];
    const { path, scope } = this.#options;
    const target = { path: this.#root.toFullPath(path), scope: SCOPES[scope] };
    if (this.#needsSnapshot) return { ...target, snapshot: true };
    return this.isResumable ? { ...target, afterRevision: this.#revision } : target;
  }

  receive(response: wire.WatchResponse): api.WatchEvent[] {
    if (response.events !== undefined) return this.#reassemble(response.events);
    if (response.snapshot !== undefined) return this.#onSnapshotChunk(response.snapshot);
    if (response.bookmark !== undefined) return this.confirm(response.bookmark);
    if (response.live !== undefined) return this.confirm(response.live);
    if (response.stale !== undefined) return this.markStale(response.stale.ageMs);
    return [];
  }

  /**
   * Handles a bookmark, by which the member confirms that it is in contact with the leader and has
   * sent all events up to `revision`.
   */
  confirm(revision: api.RevisionNumber): api.WatchEvent[] {
    const snapshotEvents = this.#emitSnapshotIfCaughtUp(revision);
    if (this.#needsSnapshot || this.#pendingSnapshot !== undefined) return snapshotEvents;
    this.#advanceTo(Math.max(this.#revision, revision));
    if (this.#liveness === 'live') return snapshotEvents;
    this.#liveness = 'live';
    return [...snapshotEvents, { type: 'live', revision: this.#revision }];
  }

  markStale(ageMs: number): api.WatchEvent[] {
    if (this.#liveness === 'stale') return [];
    this.#liveness = 'stale';
    return [{ type: 'stale', ageMs }];
  }

  #advanceTo(revision: api.RevisionNumber): void {
    this.#revision = revision;
    this.#hasRevision = true;
  }

  /**
   * Reassembles the events of a revision from several messages, because watches guarantee that they
   * are delivered together (guarantees, section 7).
   */
  #reassemble(events: wire.Events): api.WatchEvent[] {
    if (events.more) {
      this.#partialEvents = [...this.#partialEvents, ...events.events];
      return [];
    }
    if (this.#partialEvents.length === 0) return this.#onEvents(events);
    const completeEvents = { ...events, events: [...this.#partialEvents, ...events.events] };
    this.#partialEvents = [];
    return this.#onEvents(completeEvents);
  }

  #onEvents(events: wire.Events): api.WatchEvent[] {
    const { revision } = events;
    if (this.#pendingSnapshot !== undefined)
      return this.#applyToSnapshot(this.#pendingSnapshot, events);
    if (this.#needsSnapshot || revision <= this.#revision) return [];
    this.#advanceTo(revision);
    return [{ type: 'change', revision, changes: this.#toChanges(events) }];
  }

  #toChanges(events: wire.Events): readonly api.TreeChange[] {
    const changes = events.events.map(toTreeChange);
    if (this.#root.isEmpty) return changes;
    return changes.map((change) => {
      const node = this.#root.toClientNode(change.node);
      return { ...change, path: node.path, node };
    });
  }

  #onSnapshotChunk(snapshot: wire.Snapshot): api.WatchEvent[] {
    const { nodes, revision, complete, resync, restarted, epochChanged } = snapshot;
    // The resume revision belongs to another cluster epoch. Reset it, or the watch might wait
    // forever for the cluster to reach it.
    if (epochChanged) this.resetForNewEpoch();
    if (this.#pendingSnapshot === undefined || this.#pendingSnapshot.isComplete || restarted) {
      this.#pendingSnapshot = {
        nodes: new Map(),
        wasChanged: false,
        isComplete: false,
        resync: false,
      };
    }
    const pendingSnapshot = this.#pendingSnapshot;
    for (const entry of nodes) {
      if (entry.node === undefined) continue;
      const node = Object.assign(toTreeNode(entry.node), fromInstanceMetadata(entry));
      const clientNode = this.#root.toClientNode(node);
      pendingSnapshot.nodes.set(clientNode.path, clientNode);
    }
    pendingSnapshot.isComplete = complete;
    pendingSnapshot.resync ||= resync;
    pendingSnapshot.epochAgeMs = snapshot.epochAgeMs;
    return this.#emitSnapshotIfCaughtUp(revision);
  }

  /**
   * Emits a fully received snapshot, unless it is older than the last revision delivered to the
   * consumer. In that case it is held until the lagging member catches up.
   */
  #emitSnapshotIfCaughtUp(revision: api.RevisionNumber): api.WatchEvent[] {
    const pendingSnapshot = this.#pendingSnapshot;
    if (pendingSnapshot?.isComplete !== true || revision < this.#revision) return [];
    const resync = pendingSnapshot.resync || this.#isNextSnapshotResync;
    const nodes = [...pendingSnapshot.nodes.values()];
    if (pendingSnapshot.wasChanged) nodes.sort((a, b) => comparePaths(a.path, b.path));
    this.#pendingSnapshot = undefined;
    this.#needsSnapshot = false;
    this.#isNextSnapshotResync = true;
    this.#advanceTo(revision);
    const clusterEpoch = this.#options.getEpoch();
    const { epochAgeMs = 0 } = pendingSnapshot;
    const age = epochAgeMs > 0 && { epochAgeMs };
    return [{ type: 'snapshot', revision, nodes, resync, clusterEpoch, ...age }];
  }

  /**
   * Applies changes to a pending snapshot that is still arriving or waiting for its member to catch
   * up.
   */
  #applyToSnapshot(pendingSnapshot: PendingSnapshot, events: wire.Events): api.WatchEvent[] {
    for (const { type, path, node } of this.#toChanges(events)) {
      if (type === 'deleted') pendingSnapshot.nodes.delete(path);
      else pendingSnapshot.nodes.set(path, node);
      pendingSnapshot.wasChanged = true;
    }
    return this.#emitSnapshotIfCaughtUp(events.revision);
  }
}
