/**
 * The ZooKeeper watches of one connection. They are implemented on top of the member's internal
 * watches, called feeds in this file. A watch set by a read fires only for changes after the read's
 * result. An unused feed keeps running until the client's next request, because most clients set
 * the same watch again immediately.
 *
 * Invariant: a feed is running for every ZooKeeper watch that is set or pending on a path.
 */
import type { Time } from '../../../common/lib/environment.js';
import { type EventBatch, type TreeEvent, visibleEventType } from '../../../common/model/event.js';
import type { Revision, SessionId } from '../../../common/model/id-types.js';
import { isOmittedFor, type OmissionBatch } from '../../../common/model/omission.js';
import { childPath, parentPath } from '../../../common/model/path.js';
import type { Request, WatchScope, WatchStart } from '../../../server/member/member-api.js';
import type { Query, QueryResult } from '../../../server/member/read-query-types.js';
import type { SetWatchesRequest, WatcherType, ZooKeeperRequest } from '../jute/messages.js';
import type { EventType } from '../jute/opcodes.js';
import type { WatchEvent } from '../jute/reply-writer.js';
import { DeferredDeletions } from './deferred-deletions.js';

export const DATA = 1;
export const CHILDREN = 2;
export const PERSISTENT = 4;
export const RECURSIVE = 8;
/** The kinds of watch that fire once and are then removed. */
export const ONE_SHOT = DATA | CHILDREN;

/** The scopes of the service watches (feeds) that ZooKeeper watches are built on. */
export const SCOPES = ['node', 'names', 'subtree'] as const satisfies readonly WatchScope[];
type FeedScope = (typeof SCOPES)[number];
/** The scopes that cover the watched node itself. */
const OWN_SCOPES = ['node', 'subtree'] as const;

/** For each scope of internal watch, a bit mask of the ZooKeeper watch kinds that need it. */
const KINDS_BY_SCOPE: Readonly<Record<FeedScope, number>> = {
  node: DATA | CHILDREN | PERSISTENT,
  names: CHILDREN | PERSISTENT,
  subtree: RECURSIVE,
};

/**
 * Returns a bit mask of the ZooKeeper watch kinds that an event from an internal watch with this
 * scope triggers, or 0 for none.
 */
function getTriggeredKinds(scope: FeedScope, type: Change['type']): number {
  // Child watches fire for the node itself only when it is deleted, which removes its child list
  // too.
  if (scope === 'node' && type !== 'deleted') return DATA | PERSISTENT;
  return KINDS_BY_SCOPE[scope];
}

const ZOOKEEPER_EVENT_TYPE: Readonly<Record<Change['type'], EventType>> = {
  created: 'created',
  deleted: 'deleted',
  changed: 'dataChanged',
};

/**
 * The one-shot watches that a client removes locally when it receives each event type for their
 * path, whichever watch caused the event.
 */
const KINDS_DROPPED_BY_EVENT: Readonly<Record<EventType, number>> = {
  created: DATA,
  dataChanged: DATA,
  childrenChanged: CHILDREN,
  deleted: ONE_SHOT,
};

function countKinds(kinds: number): number {
  return (kinds & 1) + ((kinds >> 1) & 1) + ((kinds >> 2) & 1) + ((kinds >> 3) & 1);
}

/** Returns the kind of watch that a request sets if it succeeds, or 0 for none. */
export function getWatchKind(request: ZooKeeperRequest): number {
  switch (request.type) {
    case 'exists':
    case 'getData':
      return request.watch ? DATA : 0;
    case 'getChildren':
      return request.watch ? CHILDREN : 0;
    case 'addWatch':
      return request.recursive ? RECURSIVE : PERSISTENT;
    default:
      return 0;
  }
}

/** The watch kinds that each watcher type of checkWatches and removeWatches refers to. */
export const KINDS_BY_WATCHER_TYPE: Readonly<Record<WatcherType, number>> = {
  children: CHILDREN,
  data: DATA,
  any: ONE_SHOT | PERSISTENT | RECURSIVE,
  persistent: PERSISTENT,
  recursive: RECURSIVE,
};

interface OrderedWatchEvent extends WatchEvent {
  /**
   * The event's position within its revision. Two events with the same position are duplicates
   * delivered by different internal watches.
   */
  readonly order: number;
}

/**
 * A ZooKeeper watch that was requested by a read and becomes active once that read has been
 * answered.
 */
export interface PendingWatch {
  readonly watchedPath: WatchedPath;
  readonly kind: number;
  /**
   * The latest event that would have fired the watch while it was pending. It may be newer than the
   * read's result.
   */
  missed: OrderedWatchEvent | undefined;
  /** Whether the service denied this client a watch on the path. */
  isDenied: boolean;
}

/** The ID of the internal watch (feed) for each scope, or 0 if there is none. */
type Feeds = { [S in FeedScope]: number };

interface WatchedPath extends Feeds {
  readonly path: string;
  /** A bit mask of the watch kinds that are set on the path. */
  kinds: number;
  readonly pending: PendingWatch[];
}

interface Feed {
  readonly watchedPath: WatchedPath;
  readonly scope: FeedScope;
}

interface Change extends Pick<TreeEvent, 'path' | 'revision' | 'ordinal'> {
  readonly type: 'created' | 'changed' | 'deleted';
}

/** The current state of the tree, for the client whose watches these are. */
export interface ClientView {
  readonly session: SessionId;
  /** Returns whether the node is an omitted instance, which the client's watches must not see. */
  isOmitted(path: string): boolean;
  canRead(path: string): boolean;
}

/** The first ordinal of the changes of omissions, which sort before the revision's own events. */
const OMISSION_ORDINAL_BASE = -(2 ** 32);

export class Watches {
  readonly #byPath = new Map<string, WatchedPath>();
  readonly #feeds = new Map<number, Feed>();
  /** Paths whose feeds may no longer be needed. */
  readonly #pathsToPrune = new Set<WatchedPath>();
  #lastFeed = 0;
  #count = 0;
  #queuedEvents: OrderedWatchEvent[] = [];
  /**
   * While a reconnecting client's watches are being restored (setWatches): for each listed path, a
   * bit mask of the one-shot watches that have fired since the request was sent, and so must not be
   * set again.
   */
  readonly #dropped = new Map<string, number>();
  readonly #view: ClientView;
  /** Events up to this revision are from before the client's watches were restored. */
  replayRevision = 0;
  readonly deletions: DeferredDeletions<OrderedWatchEvent>;

  /** `onEventsDue` is called when a timer has queued events. */
  constructor(view: ClientView, time: Pick<Time, 'after'>, onEventsDue: () => void) {
    this.#view = view;
    const release = (events: readonly OrderedWatchEvent[]) => {
      for (const event of events) this.#queuedEvents.push(event);
    };
    this.deletions = new DeferredDeletions({
      time,
      isOmitted: view.isOmitted,
      release,
      onTimeout: onEventsDue,
    });
  }

  /**
   * Adds a ZooKeeper watch that becomes active when its read is answered, and starts the internal
   * watches that it needs.
   */
  addPending(path: string, kind: number, requests: Request[]): PendingWatch {
    const watchedPath = this.#ensureFeeds(path, kind, 'now', requests);
    const pendingWatch: PendingWatch = { watchedPath, kind, missed: undefined, isDenied: false };
    watchedPath.pending.push(pendingWatch);
    return pendingWatch;
  }

  /** Sets a watch immediately, and replays the events after `start`. */
  resume(path: string, kind: number, start: WatchStart['start'], requests: Request[]): void {
    const watchedPath = this.#ensureFeeds(path, kind, start, requests);
    this.#setKinds(watchedPath, watchedPath.kinds | kind);
  }

  /**
   * Starts restoring a reconnecting client's watches on these paths (setWatches). From now on it
   * records which of them fire, because the client discards a one-shot watch on any matching event.
   */
  beginRestore(paths: readonly string[]): void {
    this.#dropped.clear();
    for (const path of paths) this.#dropped.set(path, 0);
  }

  endRestore(): void {
    this.#dropped.clear();
  }

  wasDropped({ watchedPath, kind }: PendingWatch): boolean {
    return ((this.#dropped.get(watchedPath.path) ?? 0) & kind) !== 0;
  }

  /**
   * Resolves a pending watch once its read has been answered. `isSet` is whether the read sets the
   * watch.
   */
  settlePending(pendingWatch: PendingWatch, isSet: boolean, revision: Revision): void {
    const { watchedPath, kind, missed } = pendingWatch;
    watchedPath.pending.splice(watchedPath.pending.indexOf(pendingWatch), 1);
    if (!isSet) return void this.#pathsToPrune.add(watchedPath);
    this.#setKinds(watchedPath, watchedPath.kinds | kind);
    if (missed !== undefined && missed.zxid > revision) this.#fire(missed, watchedPath, kind);
  }

  /**
   * Handles the rejection of an internal watch, by marking the pending ZooKeeper watches that
   * depend on it as denied.
   */
  onFeedRejected(id: number): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    const { watchedPath, scope } = feed;
    this.#removeFeed(id, feed);
    for (const pendingWatch of watchedPath.pending)
      if ((pendingWatch.kind & KINDS_BY_SCOPE[scope]) !== 0) pendingWatch.isDenied = true;
  }

  onEvents(id: number, { events }: EventBatch): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    for (const event of events) {
      const type = this.#toChangeType(event);
      const { path, revision, ordinal } = event;
      if (type !== undefined) this.#handleChange(feed, { type, path, revision, ordinal });
    }
  }

  /**
   * Returns what an event is to the client, or undefined if it gets none. A drain or a check matters
   * only if it changes an omission, but a client that was disconnected has missed those changes.
   */
  #toChangeType(event: TreeEvent): Change['type'] | undefined {
    const type = visibleEventType(event);
    if (type === undefined || type === 'deleted') return type;
    const isReplayed = event.revision <= this.replayRevision;
    if (this.#view.isOmitted(event.path))
      return isReplayed && type !== 'created' ? 'deleted' : undefined;
    if (type === 'created' || type === 'changed') return type;
    return isReplayed ? 'changed' : undefined;
  }

  /** Returns whether a watch may concern one of these instances. */
  isAffectedBy({ servicePath, changes }: OmissionBatch): boolean {
    if (this.#byPath.size === 0) return false;
    if (this.#listFeedsAbove(servicePath).length > 0) return true;
    if (changes.size <= this.#byPath.size)
      return [...changes.keys()].some((id) => this.#byPath.has(childPath(servicePath, id)));
    return [...this.#byPath.keys()].some((path) => parentPath(path) === servicePath);
  }

  /**
   * Fires the watches as if the instances that have left the client's child list were deleted, and
   * those that have returned were created. A client that watches the list gets the deletions only
   * when it has read an instance that replaces them.
   */
  onOmissionsChanged({ servicePath, changes, hasAddition, revision }: OmissionBatch): void {
    const { session, canRead } = this.#view;
    let feeds = this.#listFeedsAbove(servicePath);
    const defersDeletions = hasAddition && feeds.length > 0;
    const firstIndex = this.#queuedEvents.length;
    let ordinal = OMISSION_ORDINAL_BASE;
    for (const [id, { before, after }] of changes) {
      const hasLeft = isOmittedFor(after, session);
      if (hasLeft === isOmittedFor(before, session)) continue;
      const path = childPath(servicePath, id);
      const watchedPath = this.#byPath.get(path);
      const ownFeeds = watchedPath ? OWN_SCOPES.map((scope) => ({ watchedPath, scope })) : [];
      const change = { type: hasLeft ? 'deleted' : 'created', path, revision, ordinal } as const;
      for (const feed of [...ownFeeds, ...feeds])
        if (canRead(feed.scope === 'names' ? servicePath : path)) this.#handleChange(feed, change);
      // The list changes once, however many instances leave or return.
      feeds = feeds.filter(({ scope }) => scope !== 'names');
      ordinal++;
    }
    if (!defersDeletions) return;
    const deletions: OrderedWatchEvent[] = [];
    for (const event of this.#queuedEvents.splice(firstIndex)) {
      const isDeferred = event.type === 'deleted' && event.zxid === revision;
      (isDeferred ? deletions : this.#queuedEvents).push(event);
    }
    this.deletions.add(servicePath, deletions);
  }

  /** Returns the feeds of a service's node and of its ancestors that concern its children. */
  #listFeedsAbove(servicePath: string): Feed[] {
    const feeds: Feed[] = [];
    for (let path: string | undefined = servicePath; path !== undefined; path = parentPath(path)) {
      const watchedPath = this.#byPath.get(path);
      if (watchedPath?.subtree) feeds.push({ watchedPath, scope: 'subtree' });
      if (watchedPath?.names && path === servicePath) feeds.push({ watchedPath, scope: 'names' });
    }
    return feeds;
  }

  /** Returns whether a persistent or recursive watch reports the changes of this node. */
  isWatchedPersistently(path: string): boolean {
    if (this.kindsAt(path) & PERSISTENT) return true;
    for (let above: string | undefined = path; above !== undefined; above = parentPath(above))
      if (this.kindsAt(above) & RECURSIVE) return true;
    return false;
  }

  /** Returns and clears the queued watch events, in order and without duplicates. */
  takeEvents(): readonly WatchEvent[] {
    const queuedEvents = this.#queuedEvents;
    if (queuedEvents.length === 0) return queuedEvents;
    this.#queuedEvents = [];
    if (queuedEvents.length === 1) return queuedEvents;
    queuedEvents.sort((a, b) => a.zxid - b.zxid || a.order - b.order);
    return queuedEvents.filter(
      (watchEvent, i) => i === 0 || !isSameEvent(watchEvent, queuedEvents[i - 1]!),
    );
  }

  /** The number of watches, as ZooKeeper clients count them. */
  get count(): number {
    return this.#count;
  }

  /** Returns a bit mask of the watch kinds that are set on the path. */
  kindsAt(path: string): number {
    return this.#byPath.get(path)?.kinds ?? 0;
  }

  remove(path: string, kinds: number): void {
    const watchedPath = this.#byPath.get(path);
    if (watchedPath === undefined) return;
    this.#setKinds(watchedPath, watchedPath.kinds & ~kinds);
    this.#pathsToPrune.add(watchedPath);
  }

  /** Yields the paths on which any watch is set. */
  *paths(): Iterable<string> {
    for (const { path, kinds } of this.#byPath.values()) if (kinds !== 0) yield path;
  }

  /**
   * Stops the internal watches that no ZooKeeper watch needs any more. Call it after the client's
   * latest requests have been decoded, because they may set the same watches again.
   */
  stopUnusedFeeds(requests: Request[]): void {
    if (this.#pathsToPrune.size === 0) return;
    for (const watchedPath of this.#pathsToPrune) this.#pruneFeeds(watchedPath, requests);
    this.#pathsToPrune.clear();
  }

  #ensureFeeds(
    path: string,
    kind: number,
    start: WatchStart['start'],
    requests: Request[],
  ): WatchedPath {
    const watchedPath = this.#getOrCreatePath(path);
    for (const scope of SCOPES) {
      if ((KINDS_BY_SCOPE[scope] & kind) === 0 || watchedPath[scope] !== 0) continue;
      const watch = ++this.#lastFeed;
      watchedPath[scope] = watch;
      this.#feeds.set(watch, { watchedPath, scope });
      requests.push({
        type: 'watch',
        id: -watch,
        timeoutMs: 0,
        watch,
        path,
        scope,
        start,
        ignoresAclChanges: true,
      });
    }
    return watchedPath;
  }

  #getOrCreatePath(path: string): WatchedPath {
    return this.#byPath.getOrInsertComputed(path, () => ({
      path,
      kinds: 0,
      pending: [],
      node: 0,
      names: 0,
      subtree: 0,
    }));
  }

  #handleChange({ watchedPath, scope }: Feed, event: Change): void {
    const kinds = getTriggeredKinds(scope, event.type);
    if ((watchedPath.kinds & kinds) === 0 && watchedPath.pending.length === 0) return;
    const watchEvent = toWatchEvent(scope, event);
    for (const pendingWatch of watchedPath.pending)
      if ((pendingWatch.kind & kinds) !== 0 && event.revision > (pendingWatch.missed?.zxid ?? 0))
        pendingWatch.missed = watchEvent;
    if ((watchedPath.kinds & kinds) !== 0) this.#fire(watchEvent, watchedPath, kinds);
  }

  #fire(watchEvent: OrderedWatchEvent, watchedPath: WatchedPath, kinds: number): void {
    const { path, type } = watchEvent;
    this.deletions.beforeEvent(path);
    this.#queuedEvents.push(watchEvent);
    const droppedKinds = this.#dropped.get(path);
    if (droppedKinds !== undefined)
      this.#dropped.set(path, droppedKinds | KINDS_DROPPED_BY_EVENT[type]);
    this.#setKinds(watchedPath, watchedPath.kinds & ~(kinds & ONE_SHOT));
    this.#pathsToPrune.add(watchedPath);
  }

  #setKinds(watchedPath: WatchedPath, kinds: number): void {
    this.#count += countKinds(kinds) - countKinds(watchedPath.kinds);
    watchedPath.kinds = kinds;
  }

  #pruneFeeds(watchedPath: WatchedPath, requests: Request[]): void {
    let kinds = watchedPath.kinds;
    for (const pendingWatch of watchedPath.pending) kinds |= pendingWatch.kind;
    for (const scope of SCOPES) {
      const watch = watchedPath[scope];
      if (watch === 0 || (KINDS_BY_SCOPE[scope] & kinds) !== 0) continue;
      this.#removeFeed(watch, { watchedPath, scope });
      requests.push({ type: 'unwatch', watch });
    }
    if (kinds === 0) this.#byPath.delete(watchedPath.path);
  }

  #removeFeed(id: number, { watchedPath, scope }: Feed): void {
    this.#feeds.delete(id);
    watchedPath[scope] = 0;
  }
}

function toWatchEvent(
  scope: FeedScope,
  { type, path, revision, ordinal }: Change,
): OrderedWatchEvent {
  const isForParent = scope === 'names';
  return {
    type: isForParent ? 'childrenChanged' : ZOOKEEPER_EVENT_TYPE[type],
    path: isForParent ? parentPath(path)! : path,
    zxid: revision,
    order: isForParent ? 2 * ordinal + 1 : 2 * ordinal,
  };
}

function isSameEvent(a: OrderedWatchEvent, b: OrderedWatchEvent): boolean {
  return a.zxid === b.zxid && a.order === b.order;
}

/**
 * Maximum number of ZooKeeper watches restored in one step after a reconnect. Each starts one or
 * two internal watches, so a step takes a few milliseconds.
 */
const RESTORE_CHUNK_SIZE = 500;

interface RestoredWatch {
  readonly path: string;
  readonly kind: number;
  /** Whether the watch is waiting for the node to be created. */
  readonly isAbsent: boolean;
}

/**
 * Restores the one-shot watches of a reconnecting client (setWatches). Each node's stat is compared
 * with the client's last seen zxid: a watch on a changed node fires immediately, and the others are
 * set again. The work is done in chunks.
 */
export class WatchRestorer {
  readonly #watches: Watches;
  readonly #lastSeenZxid: number;
  readonly #toRestore: readonly RestoredWatch[];
  /** The number of watches processed so far. */
  #processedCount = 0;
  #pending: PendingWatch[] = [];

  constructor({ relativeZxid, data, exist, child }: SetWatchesRequest, watches: Watches) {
    this.#watches = watches;
    this.#lastSeenZxid = relativeZxid;
    this.#toRestore = [
      ...data.map((path) => ({ path, kind: DATA, isAbsent: false })),
      ...exist.map((path) => ({ path, kind: DATA, isAbsent: true })),
      ...child.map((path) => ({ path, kind: CHILDREN, isAbsent: false })),
    ];
    watches.beginRestore(this.#toRestore.map(({ path }) => path));
  }

  get isDone(): boolean {
    return this.#processedCount === this.#toRestore.length;
  }

  /** Starts the watches of the next chunk, and returns the query for their nodes' stats. */
  next(requests: Request[]): Query {
    const chunk = this.#toRestore.slice(
      this.#processedCount,
      this.#processedCount + RESTORE_CHUNK_SIZE,
    );
    this.#pending = chunk.map(({ path, kind }) => this.#watches.addPending(path, kind, requests));
    return { type: 'batch', queries: chunk.map(({ path }) => ({ type: 'stat', path })) };
  }

  /**
   * Compares the current stats of the chunk's nodes with what the client has seen, and returns the
   * events to send.
   */
  evaluateChunk(results: readonly QueryResult[], revision: Revision): readonly WatchEvent[] {
    const events: WatchEvent[] = [];
    for (const [i, pendingWatch] of this.#pending.entries()) {
      const watch = this.#toRestore[this.#processedCount++]!;
      const result = pendingWatch.isDenied ? undefined : results[i];
      const type = detectChange(watch, result, this.#lastSeenZxid);
      const isStillSet = type === undefined && !this.#watches.wasDropped(pendingWatch);
      this.#watches.settlePending(pendingWatch, isStillSet, revision);
      if (type !== undefined) events.push({ type, path: watch.path, zxid: revision });
    }
    if (this.isDone) this.#watches.endRestore();
    return events;
  }
}

/**
 * Returns the event for a node that changed after the client's last seen zxid, or undefined if it
 * is unchanged.
 */
function detectChange(
  { kind, isAbsent }: RestoredWatch,
  result: QueryResult | undefined,
  lastSeenZxid: number,
): EventType | undefined {
  // The node may no longer be readable. Fire the watch, so that the client finds out when it reads.
  if (result?.type !== 'stat') return kind === CHILDREN ? 'childrenChanged' : 'dataChanged';
  const stat = result.isOmitted ? undefined : result.stat;
  if (isAbsent) return stat === undefined ? undefined : 'created';
  if (stat === undefined) return 'deleted';
  if (kind === CHILDREN)
    return stat.childrenRevision > lastSeenZxid ? 'childrenChanged' : undefined;
  return stat.modifyRevision > lastSeenZxid ? 'dataChanged' : undefined;
}
