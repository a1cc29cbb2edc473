/**
 * Delivers tree events to watches. Watches with the same path and scope are grouped into a channel,
 * so each revision produces one event batch, which a protocol adapter encodes only once. Events are
 * not queued per client. If a client's connection is full, already has a lagging watch, or the
 * fan-out limit is reached, the watch records its last delivered revision and later catches up from
 * the event history.
 */

import { CLIENT_BYTES, type ClientMemory } from '../../../common/admission/client-memory.js';
import { isServicePath, isServicesRoot, servicePath } from '../../../common/codec/instance.js';
import { assert } from '../../../common/lib/assert.js';
import { type EventBatch, type TreeEvent, visibleEventType } from '../../../common/model/event.js';
import { asRevision, type Revision } from '../../../common/model/id-types.js';
import { estimateExtensionBytes } from '../../../common/model/instance-extension.js';
import { PAGE_BYTES_MAX, PAGE_NODES_MAX } from '../../../common/model/limits.js';
import {
  extractNamespaceRoot,
  qualifyName,
  toClientPath,
} from '../../../common/model/namespace.js';
import type { TreeNode } from '../../../common/model/node.js';
import { comparePaths, lastPathSegment, parentPath } from '../../../common/model/path.js';
import type { AclChange } from '../../state/acl.js';
import { NO_DATA } from '../../state/node-row-allocator.js';
import type { Tree } from '../../state/state-machine.js';
import { WATCHES_NOTIFIED_AT_ONCE_MAX } from '../limits.js';
import type { WatchScope, WatchStart } from '../member-api.js';
import { AclChangeHistory, altersAccess, isInScope } from './acl-changes.js';
import { canWatchAsRegistrant, redactNode, WatchAclFilter } from './acl-filter.js';
import { ManagedInstanceFeed } from './managed-instance-feed.js';
import {
  addToChannel,
  BEFORE_ALL_HISTORY,
  type Channel,
  type EventTarget,
  markCaughtUp,
  markLagging,
  removeFromChannel,
  type Subscriber,
  type Watch,
} from './watch-types.js';

export class WatchHub {
  readonly managedInstances: ManagedInstanceFeed;
  readonly #channels = new ChannelRouter<Channel>();
  readonly #fanOutMax: number;
  readonly #wallMs: () => number;
  #tree: Tree;
  #aclFilter: WatchAclFilter;
  #aclChanges: AclChangeHistory;
  #catchUp: WatchCatchUp;
  #count = 0;
  readonly #memory: ClientMemory | undefined;
  /** Number of resyncs since startup, caused by slow clients, compacted history or new ACLs. */
  resyncs = 0;
  #hasPublished = false;

  constructor(
    tree: Tree,
    wallMs: () => number,
    fanOutMax = WATCHES_NOTIFIED_AT_ONCE_MAX,
    memory?: ClientMemory,
  ) {
    this.#memory = memory;
    this.#wallMs = wallMs;
    this.#fanOutMax = fanOutMax;
    this.managedInstances = new ManagedInstanceFeed(tree);
    this.#tree = tree;
    this.#aclFilter = new WatchAclFilter(tree);
    this.#aclChanges = new AclChangeHistory(tree);
    this.#catchUp = this.#createCatchUp(tree);
  }

  get count(): number {
    return this.#count;
  }

  /** Returns whether any event was published to a subscriber since the last call. */
  takePublished(): boolean {
    const hadPublished = this.#hasPublished;
    this.#hasPublished = false;
    return hadPublished;
  }

  /** Returns the distinct subscribers on this member that watch the service. */
  watchersOf(service: string): ReadonlySet<Subscriber> {
    const path = servicePath(service);
    const serviceTargets = (['children', 'names', 'subtree'] as const).map(
      (scope) => [scope, path] as const,
    );
    const catalogWideTargets = catalogAncestorPaths(service).map(
      (ancestorPath) => ['subtree', ancestorPath] as const,
    );
    const subscribers = new Set<Subscriber>();
    for (const [scope, watchedPath] of [...serviceTargets, ...catalogWideTargets])
      for (const { subscriber } of this.#channels.get(scope, watchedPath)?.watches ?? [])
        subscribers.add(subscriber);
    return subscribers;
  }

  /**
   * Starts a watch at the applied revision. The first page of a snapshot is pushed immediately if
   * possible.
   */
  start(subscriber: Subscriber, request: WatchStart): void {
    this.stop(subscriber, request.watch);
    const channel = this.#getOrCreateChannel(request);
    const watch: Watch = {
      subscriber,
      id: request.watch,
      channel,
      quotaKey: subscriber.binding.quotaKey,
      skipsEvents: request.skipsEvents === true,
      followsAcls: !request.ignoresAclChanges && !request.skipsEvents && channel.scope !== 'names',
      bypassesAcls: this.#tree.rbac.bypassesReadAcls(subscriber.binding.identities, channel.path),
      position: undefined,
      scan: undefined,
    };
    addToChannel(watch);
    subscriber.watches.set(watch.id, watch);
    this.#adjustCounts(watch, 1);
    const { start } = request;
    if (start === 'snapshot' || start === 'epochChanged') this.#catchUp.beginSnapshot(watch, start);
    else if (start === 'now') return;
    else if (this.#aclChanges.hasChangedSince(watch, start)) this.#resync(watch);
    else this.#catchUp.resume(watch, start);
  }

  /** Resyncs the watches whose client has gained or lost the role that exempts it from ACLs. */
  onRulesChanged({ watches, binding }: Subscriber): void {
    for (const watch of watches.values()) {
      const bypassesAcls = this.#tree.rbac.bypassesReadAcls(binding.identities, watch.channel.path);
      if (bypassesAcls === watch.bypassesAcls) continue;
      watch.bypassesAcls = bypassesAcls;
      if (watch.followsAcls && this.#tree.hasAnyAcl) this.#resync(watch);
    }
  }

  #onAclChange(change: AclChange): void {
    for (const channel of this.#channels.findAround(change.path))
      if (isInScope(change.path, channel))
        for (const watch of channel.watches) if (altersAccess(change, watch)) this.#resync(watch);
  }

  #resync(watch: Watch): void {
    this.#catchUp.resync(watch);
    watch.subscriber.scheduleCatchUp();
  }

  stop(subscriber: Subscriber, id: number): void {
    const watch = subscriber.watches.get(id);
    if (watch === undefined) return;
    subscriber.watches.delete(id);
    markCaughtUp(watch);
    this.#adjustCounts(watch, -1);
    if (removeFromChannel(watch) === 0) this.#channels.delete(watch.channel);
  }

  stopAll(subscriber: Subscriber): void {
    for (const id of [...subscriber.watches.keys()]) this.stop(subscriber, id);
  }

  /** Publishes all events of one revision, in order. */
  publish(events: readonly TreeEvent[]): void {
    this.#aclFilter.recordDeletions(events);
    this.managedInstances.publish(events);
    const aclChange = this.#aclChanges.recordNew();
    if (aclChange !== undefined) this.#onAclChange(aclChange);
    if (this.#channels.size === 0 || events.length === 0) return;
    const matchedChannels: Channel[] = [];
    for (const event of events) this.#channels.route(event, matchedChannels);
    let budget = this.#fanOutMax;
    for (const channel of matchedChannels) {
      const batch = { revision: events[0]!.revision, events: takePending(channel) };
      this.#hasPublished = true;
      budget = this.#deliver(channel, batch, budget);
    }
  }

  /**
   * Sends the next page to a subscriber's lagging watches. Called when its connection has capacity.
   */
  catchUp(subscriber: Subscriber): void {
    for (const { id, channel } of this.#catchUp.advance(subscriber)) {
      this.stop(subscriber, id);
      const reason = `permission denied to read ${toClientPath(channel.path)}: its ACL excludes this client`;
      subscriber.push({ type: 'evicted', reason, watch: id });
    }
  }

  /**
   * Switches to a new tree after a checkpoint replaced the state and its event history. Every watch
   * is marked as lagging and resyncs when its connection catches up.
   */
  replaceTree(tree: Tree): void {
    this.managedInstances.replaceTree(tree);
    this.#tree = tree;
    this.#aclFilter = new WatchAclFilter(tree);
    this.#aclChanges = new AclChangeHistory(tree);
    this.#catchUp = this.#createCatchUp(tree);
    for (const channel of this.#channels.values())
      for (const watch of channel.watches) markLagging(watch, BEFORE_ALL_HISTORY);
  }

  #createCatchUp(tree: Tree): WatchCatchUp {
    return new WatchCatchUp(tree, this.#aclFilter, this.#wallMs, () => void this.resyncs++);
  }

  #getOrCreateChannel({ path, scope }: WatchStart): Channel {
    const existingChannel = this.#channels.get(scope, path);
    if (existingChannel !== undefined) return existingChannel;
    const channel: Channel = { path, scope, watches: [], pending: undefined };
    this.#channels.add(channel);
    return channel;
  }

  #adjustCounts({ channel, subscriber, quotaKey }: Watch, delta: 1 | -1): void {
    this.#count += delta;
    this.#memory?.add(quotaKey, delta * (CLIENT_BYTES.watch + channel.path.length));
    if (getWatchedService(channel) !== undefined || watchesAllServices(channel))
      subscriber.instanceWatchCount += delta;
  }

  /**
   * Delivers one shared batch to a channel's watches; only those with restricted access get a
   * filtered copy. Notifies at most `budget` watches and returns the remaining budget.
   */
  #deliver(channel: Channel, batch: EventBatch, budget: number): number {
    const isVisibleToAll = this.#aclFilter.isVisibleToAll(batch, channel);
    let remainingBudget = budget;
    for (const watch of channel.watches) {
      if (watch.position !== undefined || watch.skipsEvents) continue;
      const { subscriber } = watch;
      // A connection must receive events in revision order (guarantee W10). If it has a lagging
      // watch, this watch must lag too, so that they catch up together.
      const isBehind = subscriber.isBlocked || subscriber.laggingCount > 0;
      if (isBehind || remainingBudget === 0) {
        markLagging(watch, asRevision(batch.revision - 1));
        if (!isBehind) subscriber.scheduleCatchUp();
        continue;
      }
      remainingBudget--;
      const visibleBatch = isVisibleToAll ? batch : this.#aclFilter.filterBatch(batch, watch);
      const isDenied =
        visibleBatch !== batch &&
        (this.#aclFilter.isHidden(watch) ||
          (visibleBatch === undefined && this.#aclFilter.getDenial(watch) !== undefined));
      if (isDenied) {
        // The catch-up ends the watch, or replays this event if access is granted again first.
        markLagging(watch, asRevision(batch.revision - 1));
        subscriber.scheduleCatchUp();
      }
      if (isDenied || visibleBatch === undefined) continue;
      // Flush the connection's completed responses first, because they reflect an older revision
      // than this event.
      subscriber.release();
      subscriber.push({ type: 'events', watch: watch.id, batch: visibleBatch });
    }
    return remainingBudget;
  }
}

/** Returns the paths whose subtree contains all services of this service's namespace. */
function catalogAncestorPaths(service: string): readonly string[] {
  const servicesRootPath = parentPath(servicePath(service))!;
  return [servicesRootPath, parentPath(servicesRootPath)!];
}

export function watchesAllServices({ path, scope }: Omit<EventTarget, 'pending'>): boolean {
  return scope === 'subtree' && (isServicesRoot(path) || parentPath(path) === undefined);
}

/**
 * Returns the service whose instances a watch covers, or undefined if it is not a watch of one
 * service.
 */
export function getWatchedService({ path, scope }: EventTarget): string | undefined {
  // Exclude single-node watches: a registration that watches its own node is not a subscriber of
  // the service.
  const isServiceWatch = scope !== 'node' && isServicePath(path);
  return isServiceWatch
    ? qualifyName(extractNamespaceRoot(path), lastPathSegment(path))
    : undefined;
}

/** Number of history batches scanned per page, which takes a few milliseconds. */
const BATCHES_PER_PAGE = 1024;
/** Approximate size of an event or node, excluding its path and data. */
const ITEM_BYTES = 128;

type Identities = readonly string[];

interface SnapshotPage {
  readonly nodes: readonly TreeNode[];
  /** Cursor for the next page, or undefined if this is the last one. */
  readonly next: string | undefined;
}

const EMPTY_PAGE: SnapshotPage = { nodes: [], next: undefined };

/**
 * Catches up a connection's lagging watches together: first events from the history, in revision
 * order across all watches, then pending snapshot pages. A watch whose position was compacted gets
 * a resync snapshot (guarantee W7: events are never dropped silently). It respects backpressure, so
 * a slow client costs only a position, not a queue.
 */
class WatchCatchUp {
  readonly #tree: Tree;
  readonly #aclFilter: WatchAclFilter;
  readonly #onResync: () => void;
  readonly #wallMs: () => number;

  constructor(tree: Tree, aclFilter: WatchAclFilter, wallMs: () => number, onResync: () => void) {
    this.#wallMs = wallMs;
    this.#tree = tree;
    this.#aclFilter = aclFilter;
    this.#onResync = onResync;
  }

  /**
   * Starts a snapshot for a watch. The first page is sent immediately if possible, otherwise during
   * catch-up.
   */
  beginSnapshot(watch: Watch, reason: 'snapshot' | 'epochChanged'): void {
    const isEpochChanged = reason === 'epochChanged';
    watch.scan = { cursor: undefined, resync: isEpochChanged, isEpochChanged, restarted: false };
    markLagging(watch, this.#tree.revision);
    const { subscriber } = watch;
    if (!subscriber.isBlocked && subscriber.laggingCount === 1 && subscriber.hasCapacity)
      this.#sendSnapshotPage(watch);
  }

  /**
   * Resumes a watch after a revision. A watch of one node that has had no event since needs no
   * replay, which matters when a client with thousands of registrations changes members.
   */
  resume(watch: Watch, revision: Revision): void {
    const { path, scope } = watch.channel;
    if (scope !== 'node' || !this.#tree.isUnchangedSince(path, revision))
      markLagging(watch, revision);
  }

  /** Returns the watches that must end, because an ACL hides their node. */
  advance(subscriber: Subscriber): readonly Watch[] {
    const laggingWatches = [...subscriber.watches.values()].filter(
      ({ position }) => position !== undefined,
    );
    for (const watch of laggingWatches) {
      // A denied watch would skip its events or get an empty snapshot. The periodic check of
      // permissions is too late for that, and misses a revocation that is undone before it runs.
      const reason = this.#aclFilter.getDenial(watch);
      if (reason !== undefined) {
        subscriber.push({ type: 'evicted', reason });
        return [];
      }
      if (watch.position! < this.#tree.compactRevision) this.resync(watch);
    }
    // A snapshot that has sent no page yet has no events to replay.
    const watchesToReplay = laggingWatches.filter(
      ({ scan }) => scan === undefined || scan.cursor !== undefined,
    );
    if (watchesToReplay.length > 0) this.#replayHistory(subscriber, watchesToReplay);
    const { revision } = this.#tree;
    if (watchesToReplay.some(({ position }) => position! < revision)) return [];
    const hiddenWatches: Watch[] = [];
    for (const watch of laggingWatches) {
      if (this.#aclFilter.isHidden(watch)) hiddenWatches.push(watch);
      else if (watch.scan === undefined) markCaughtUp(watch);
      else if (subscriber.hasCapacity) this.#sendSnapshotPage(watch);
    }
    return hiddenWatches;
  }

  /**
   * Restarts a watch with a snapshot, which is flagged as a resync unless the watch was still in
   * its initial snapshot.
   */
  resync(watch: Watch): void {
    const { scan } = watch;
    const hasSentNothing = scan !== undefined && scan.cursor === undefined;
    markLagging(watch, this.#tree.revision);
    if (hasSentNothing) return;
    if (scan === undefined) this.#onResync();
    watch.scan = {
      cursor: undefined,
      resync: scan?.resync ?? true,
      isEpochChanged: scan?.isEpochChanged ?? false,
      restarted: scan !== undefined,
    };
  }

  /**
   * Sends the next page of missed events to a connection's lagging watches, starting at the oldest
   * revision that any of them still needs.
   */
  #replayHistory(subscriber: Subscriber, watchesToReplay: readonly Watch[]): void {
    // Do not spread the positions into `Math.min`: a connection may have more watches than a call
    // may have arguments.
    const oldestPosition = asRevision(
      watchesToReplay.reduce((oldest, { position }) => Math.min(oldest, position!), Infinity),
    );
    if (oldestPosition === this.#tree.revision) return;
    const page = this.#tree.since(oldestPosition, () => true, BATCHES_PER_PAGE);
    assert(page !== 'compacted', 'watches behind the compact revision must have been resynced');
    const groups = groupByChannel(watchesToReplay);
    // Request responses can be sent between the replayed events, in revision order, only if no
    // watch on this connection is receiving a snapshot.
    const isInOrder =
      watchesToReplay.length === subscriber.laggingCount &&
      watchesToReplay.every(({ scan }) => scan === undefined);
    let { through } = page;
    for (const batch of page.batches) {
      if (isInOrder) subscriber.releaseOlder(batch.revision);
      if (isInOrder && subscriber.hasWatchStartingBefore(batch.revision)) {
        through = asRevision(batch.revision - 1);
        break;
      }
      this.#replay(batch, groups);
      if (subscriber.hasCapacity) continue;
      through = batch.revision;
      break;
    }
    for (const watch of watchesToReplay) if (watch.position! < through) watch.position = through;
  }

  #replay(batch: EventBatch, groups: ChannelRouter<ChannelGroup>): void {
    const matchedGroups: ChannelGroup[] = [];
    for (const event of batch.events) groups.route(event, matchedGroups);
    for (const group of matchedGroups) {
      const events = takePending(group);
      const matchesWholeBatch = group.scope !== 'names' && events.length === batch.events.length;
      const groupBatch = matchesWholeBatch ? batch : { revision: batch.revision, events };
      for (const watch of group.watches)
        if (watch.position! < batch.revision) this.#push(watch, groupBatch);
    }
  }

  #push(watch: Watch, batch: EventBatch): void {
    const { subscriber, id, scan } = watch;
    const scannedPart = scan?.cursor === undefined ? batch : filterUpToCursor(batch, scan.cursor);
    if (scannedPart === undefined) return;
    const visibleBatch = this.#aclFilter.filterBatch(scannedPart, watch);
    if (visibleBatch === undefined) return;
    const page = { type: 'events', watch: id, batch: visibleBatch } as const;
    subscriber.pushPage(page, estimateBytes(visibleBatch.events));
  }

  /**
   * Sends one page of a snapshot. Between pages, events are sent for the nodes up to the cursor;
   * changes beyond it are picked up when the scan gets there.
   */
  #sendSnapshotPage(watch: Watch): void {
    const { subscriber, id, channel } = watch;
    const { cursor, resync, isEpochChanged, restarted } = watch.scan!;
    const { nodes, next } = readPage(this.#tree, channel, cursor, subscriber.binding);
    const { revision } = this.#tree;
    const complete = next === undefined;
    const epochAgeMs = this.#tree.getEpochAgeMs(this.#wallMs());
    const snapshotPage = {
      nodes,
      revision,
      complete,
      resync,
      isEpochChanged,
      restarted,
      ...(epochAgeMs > 0 && { epochAgeMs }),
    };
    subscriber.pushPage({ type: 'snapshot', watch: id, ...snapshotPage }, estimateBytes(nodes));
    watch.scan = complete ? undefined : { cursor: next, resync, isEpochChanged, restarted: false };
    if (complete) return markCaughtUp(watch);
    markLagging(watch, revision);
    // Move the watch to the end of the map, so that snapshot pages are sent round-robin.
    subscriber.watches.delete(id);
    subscriber.watches.set(id, watch);
  }
}

interface ChannelGroup extends EventTarget {
  readonly watches: Watch[];
}

function groupByChannel(watches: readonly Watch[]): ChannelRouter<ChannelGroup> {
  const groups = new ChannelRouter<ChannelGroup>();
  for (const watch of watches) {
    const { path, scope } = watch.channel;
    const group = groups.get(scope, path);
    if (group === undefined) groups.add({ path, scope, watches: [watch], pending: undefined });
    else group.watches.push(watch);
  }
  return groups;
}

export function estimateBytes(
  items: readonly Pick<TreeEvent, 'path' | 'data' | 'extension'>[],
): number {
  let bytes = ITEM_BYTES;
  for (const { path, data, extension } of items)
    bytes += ITEM_BYTES + path.length + data.length + estimateExtensionBytes(extension);
  return bytes;
}

/** Returns the events for paths that the snapshot scan has already passed. */
function filterUpToCursor(batch: EventBatch, cursor: string): EventBatch | undefined {
  const events = batch.events.filter(({ path }) => comparePaths(path, cursor) <= 0);
  if (events.length === batch.events.length) return batch;
  return events.length === 0 ? undefined : { revision: batch.revision, events };
}

/**
 * Reads one snapshot page of the nodes that the client may see. A small set of children is returned
 * in creation order; a large one is paged by name, which has a constant cost per page.
 */
function readPage(
  tree: Tree,
  channel: Channel,
  cursorPath: string | undefined,
  { identities, session }: Subscriber['binding'],
): SnapshotPage {
  const { path, scope } = channel;
  const withData = scope !== 'names';
  const limits = { limit: PAGE_NODES_MAX, bytesMax: PAGE_BYTES_MAX, identities, withData };
  if (scope === 'node') {
    const node = tree.get(path);
    const { rbac } = tree;
    if (
      node !== undefined &&
      rbac.mode === 'enforce' &&
      canWatchAsRegistrant(rbac, identities, channel)
    ) {
      const nodes = tree.isAllowedByNodeAcl(path, identities) ? [redactNode(session, node)] : [];
      return { nodes, next: undefined };
    }
    return toVisiblePage(tree, identities, node && { nodes: [node], more: false });
  }
  if (scope === 'subtree')
    return toVisiblePage(tree, identities, tree.subtree(path, { ...limits, after: cursorPath }));
  const readerIdentities = scope === 'names' ? undefined : identities;
  const isSmall = (tree.get(path)?.stat.childCount ?? 0) <= PAGE_NODES_MAX;
  if (cursorPath === undefined && isSmall) {
    const allChildren = tree.children(path, { ...limits, order: 'creation' });
    if (allChildren === 'denied' || allChildren?.more !== true)
      return toVisiblePage(tree, readerIdentities, allChildren);
  }
  const cursorName = cursorPath === undefined ? undefined : lastPathSegment(cursorPath);
  return toVisiblePage(
    tree,
    readerIdentities,
    tree.children(path, { ...limits, after: cursorName }),
  );
}

/**
 * Converts a page of nodes to a snapshot page, dropping the nodes that the client may not read. A
 * listing may show their names, but a watch must not, because it includes node data.
 */
function toVisiblePage(
  tree: Tree,
  identities: Identities | undefined,
  page: { readonly nodes: readonly TreeNode[]; readonly more: boolean } | 'denied' | undefined,
): SnapshotPage {
  if (page === undefined || page === 'denied') return EMPTY_PAGE;
  const isReadable = ({ path }: TreeNode) =>
    identities === undefined || tree.canRead(path, identities);
  const nodes = page.nodes.filter(isReadable);
  return { nodes, next: page.more ? page.nodes.at(-1)!.path : undefined };
}

const SLASH = 0x2f;

/**
 * Finds the watch channels that an event matches, by path lookup. To avoid checking every ancestor,
 * it looks up only the prefixes whose length equals that of some watched subtree root.
 */
class ChannelRouter<T extends EventTarget> {
  readonly #byScope: Readonly<Record<WatchScope, Map<string, T>>> = {
    node: new Map(),
    children: new Map(),
    names: new Map(),
    subtree: new Map(),
  };
  /** Number of watched subtrees per root path length. */
  readonly #subtreeRootLengths = new Map<number, number>();

  get size(): number {
    const { node, children, names, subtree } = this.#byScope;
    return node.size + children.size + names.size + subtree.size;
  }

  get(scope: WatchScope, path: string): T | undefined {
    return this.#byScope[scope].get(path);
  }

  *values(): Iterable<T> {
    for (const targets of Object.values(this.#byScope)) yield* targets.values();
  }

  /** Yields the targets of a path and its ancestors. */
  *findAround(path: string): Iterable<T> {
    for (let at: string | undefined = path; at !== undefined; at = parentPath(at))
      for (const targets of Object.values(this.#byScope))
        if (targets.has(at)) yield targets.get(at)!;
  }

  add(target: T): void {
    this.#byScope[target.scope].set(target.path, target);
    this.#countSubtreeRoot(target, 1);
  }

  delete(target: T): void {
    if (this.#byScope[target.scope].delete(target.path)) this.#countSubtreeRoot(target, -1);
  }

  /**
   * Adds the event to the pending events of each watch channel that matches its path. A channel
   * that receives its first pending event is appended to `matchedChannels`.
   */
  route(event: TreeEvent, matchedChannels: T[]): void {
    const { path } = event;
    const { node, children, names } = this.#byScope;
    addPending(node.get(path), event, matchedChannels);
    const parent = children.size + names.size === 0 ? undefined : parentPath(path);
    if (parent !== undefined) this.#routeToParent(parent, event, matchedChannels);
    for (const length of this.#subtreeRootLengths.keys())
      if (isAncestorPrefix(path, length))
        addPending(this.get('subtree', path.slice(0, length)), event, matchedChannels);
  }

  #routeToParent(parent: string, event: TreeEvent, matchedChannels: T[]): void {
    addPending(this.get('children', parent), event, matchedChannels);
    const type = visibleEventType(event);
    if (type !== 'created' && type !== 'deleted') return;
    const target = this.get('names', parent);
    if (target !== undefined)
      addPending(target, { ...event, stat: event.stat, data: NO_DATA }, matchedChannels);
  }

  #countSubtreeRoot({ scope, path }: EventTarget, delta: 1 | -1): void {
    if (scope !== 'subtree') return;
    const count = (this.#subtreeRootLengths.get(path.length) ?? 0) + delta;
    if (count === 0) this.#subtreeRootLengths.delete(path.length);
    else this.#subtreeRootLengths.set(path.length, count);
  }
}

/**
 * Returns whether the first `length` characters of the path are the path itself or one of its
 * ancestors.
 */
function isAncestorPrefix(path: string, length: number): boolean {
  if (length >= path.length) return length === path.length;
  return length === 1 || path.charCodeAt(length) === SLASH;
}

function addPending<T extends EventTarget>(
  target: T | undefined,
  event: TreeEvent,
  matchedChannels: T[],
): void {
  if (target === undefined) return;
  if (target.pending !== undefined) return void target.pending.push(event);
  target.pending = [event];
  matchedChannels.push(target);
}

function takePending(target: EventTarget): readonly TreeEvent[] {
  const events = target.pending!;
  target.pending = undefined;
  return events;
}
