/**
 * Delivers tree events to watches. Watches with the same path and scope share a channel, so each
 * revision produces one batch, which a protocol adapter encodes once. Subscribers have no queues.
 * If a connection is full, has another lagging watch, or the fan-out limit is reached, the watch
 * records its position and later catches up from the event history, together with the connection's
 * other watches.
 */

import { Tally } from '../../admission/fair-share.js';
import { isServicesRoot, servicePath } from '../../codec/instance.js';
import { assert } from '../../lib/assert.js';
import { type EventBatch, type TreeEvent, visibleEventType } from '../../model/event.js';
import { asRevision, type Revision } from '../../model/ids.js';
import { PAGE_BYTES_MAX, PAGE_NODES_MAX, WATCHES_TOLD_AT_ONCE_MAX } from '../../model/limits.js';
import { fullName, rootAbove } from '../../model/namespace.js';
import type { TreeNode } from '../../model/node.js';
import { comparePaths, nameOf, parentPath } from '../../model/path.js';
import { NO_DATA } from '../../state/row-store.js';
import type { Tree } from '../../state/state-machine.js';
import type { WatchScope, WatchStart } from '../service.js';
import { mayFollow, nodeFor, Visibility } from './acl-filter.js';
import {
  type Channel,
  caughtUp,
  lag,
  NEVER,
  type Subscriber,
  type Told,
  type Watch,
} from './watch.js';

export class WatchHub {
  readonly #channels = new Routes<Channel>();
  /** Number of watches on each service's instances or subtree. */
  readonly #ofService = new Tally();
  /** Number of subtree watches that cover all services of a namespace, by watched path. */
  readonly #ofAllServices = new Tally();
  readonly #toldAtOnceMax: number;
  #visibility: Visibility;
  #catchUp: CatchUp;
  #count = 0;
  readonly #held = new Tally();
  /** Number of resyncs since startup, caused by slow clients or compacted history. */
  resyncs = 0;
  #hasPublished = false;

  constructor(tree: Tree, toldAtOnceMax = WATCHES_TOLD_AT_ONCE_MAX) {
    this.#toldAtOnceMax = toldAtOnceMax;
    this.#visibility = new Visibility(tree);
    this.#catchUp = this.#createCatchUp(tree);
  }

  get count(): number {
    return this.#count;
  }

  heldBy(holder: string): number {
    return this.#held.of(holder);
  }

  /** Returns whether any event was published to a subscriber since the last call. */
  takePublished(): boolean {
    const had = this.#hasPublished;
    this.#hasPublished = false;
    return had;
  }

  /** Returns the number of watches on this member that see the service's instances. */
  subscribersOf(service: string): number {
    const wide = placesAbove(service).reduce((sum, path) => sum + this.#ofAllServices.of(path), 0);
    return wide + this.#ofService.of(service);
  }

  /** Returns the distinct subscribers on this member that watch the service. */
  watchersOf(service: string): ReadonlySet<Subscriber> {
    const path = servicePath(service);
    const own = (['children', 'names', 'subtree'] as const).map((scope) => [scope, path] as const);
    const wide = placesAbove(service).map((above) => ['subtree', above] as const);
    const found = new Set<Subscriber>();
    for (const [scope, at] of [...own, ...wide])
      for (const { subscriber } of this.#channels.get(scope, at)?.watches ?? [])
        if (!subscriber.isInternal) found.add(subscriber);
    return found;
  }

  /**
   * Starts a watch at the applied revision. The first page of a snapshot is pushed immediately if
   * possible.
   */
  start(subscriber: Subscriber, request: WatchStart): void {
    this.stop(subscriber, request.watch);
    const channel = this.#channel(request);
    const nothing = { position: undefined, scan: undefined };
    const { holder } = subscriber.speaker;
    const watch: Watch = { subscriber, id: request.watch, channel, holder, ...nothing };
    channel.watches.add(watch);
    subscriber.watches.set(watch.id, watch);
    this.#counted(watch, 1);
    const { start } = request;
    if (start === 'snapshot' || start === 'foreign') this.#catchUp.beginSnapshot(watch, start);
    else if (start !== 'now') lag(watch, start);
  }

  stop(subscriber: Subscriber, id: number): void {
    const watch = subscriber.watches.get(id);
    if (watch === undefined) return;
    subscriber.watches.delete(id);
    caughtUp(watch);
    const { channel } = watch;
    this.#counted(watch, -1);
    channel.watches.delete(watch);
    if (channel.watches.size === 0) this.#channels.delete(channel);
  }

  stopAll(subscriber: Subscriber): void {
    for (const id of [...subscriber.watches.keys()]) this.stop(subscriber, id);
  }

  /** Publishes all events of one revision, in order. */
  publish(events: readonly TreeEvent[]): void {
    this.#visibility.note(events);
    if (this.#channels.size === 0 || events.length === 0) return;
    const touched: Channel[] = [];
    for (const event of events) this.#channels.route(event, touched);
    let room = this.#toldAtOnceMax;
    for (const channel of touched) {
      const batch = { revision: events[0]!.revision, events: channel.pending };
      channel.pending = [];
      this.#hasPublished = true;
      room = this.#deliver(channel, batch, room);
    }
  }

  /**
   * Sends the next page to a subscriber's lagging watches. Called when its connection has capacity.
   */
  catchUp(subscriber: Subscriber): void {
    this.#catchUp.goOn(subscriber);
  }

  /**
   * Switches to a new tree after a checkpoint replaced the state and its event history. Every watch
   * is marked as lagging and resyncs when its connection catches up.
   */
  replaceTree(tree: Tree): void {
    this.#visibility = new Visibility(tree);
    this.#catchUp = this.#createCatchUp(tree);
    for (const channel of this.#channels.values())
      for (const watch of channel.watches) lag(watch, NEVER);
  }

  #createCatchUp(tree: Tree): CatchUp {
    return new CatchUp(tree, this.#visibility, () => void this.resyncs++);
  }

  #channel({ path, scope }: WatchStart): Channel {
    const known = this.#channels.get(scope, path);
    if (known !== undefined) return known;
    const key = channelKey(scope, path);
    const channel: Channel = { key, path, scope, watches: new Set(), pending: [] };
    this.#channels.add(channel);
    return channel;
  }

  #counted({ channel, subscriber, holder }: Watch, difference: 1 | -1): void {
    this.#count += difference;
    this.#held.add(holder, difference);
    if (subscriber.isInternal) return;
    const service = serviceSeen(channel);
    if (isOfAllServices(channel)) this.#ofAllServices.add(channel.path, difference);
    if (service !== undefined || isOfAllServices(channel)) subscriber.rollWatchCount += difference;
    if (service !== undefined) this.#ofService.add(service, difference);
  }

  /**
   * Delivers one shared batch to a channel's watches; only those with restricted access get a
   * filtered copy. Notifies at most `budget` watches and returns the remaining budget.
   */
  #deliver(channel: Channel, batch: EventBatch, room: number): number {
    const isOpen = this.#visibility.isOpen(batch, channel);
    let left = room;
    for (const watch of channel.watches) {
      if (watch.position !== undefined) continue;
      const { subscriber } = watch;
      // A connection must receive events in revision order (contract W10), so its lagging watches
      // come first.
      const isBehind = subscriber.isBlocked || subscriber.laggingCount > 0;
      if (isBehind || left === 0) {
        lag(watch, asRevision(batch.revision - 1));
        if (!isBehind) subscriber.readOn();
        continue;
      }
      left--;
      const shown = isOpen ? batch : this.#visibility.ofBatch(batch, watch);
      if (shown === undefined) continue;
      // Responses that are ready are older than this event, so send them first.
      subscriber.release();
      subscriber.push({ type: 'events', watch: watch.id, batch: shown });
    }
    return left;
  }
}

/** Returns the paths whose subtree contains all services of this service's namespace. */
function placesAbove(service: string): readonly string[] {
  const services = parentPath(servicePath(service))!;
  return [services, parentPath(services)!];
}

function isOfAllServices({ path, scope }: Told): boolean {
  return scope === 'subtree' && (isServicesRoot(path) || parentPath(path) === undefined);
}

/**
 * Returns the service whose instances a watch covers, or undefined if it is not a watch of one
 * service.
 */
export function serviceSeen({ path, scope }: Told): string | undefined {
  // Exclude single-node watches: a registration that watches its own node is not a subscriber of
  // the service.
  const isOfService = scope !== 'node' && isServicesRoot(parentPath(path));
  return isOfService ? fullName(rootAbove(path), nameOf(path)) : undefined;
}

/** Number of history batches scanned per page, which takes a few milliseconds. */
const BATCHES_PER_PAGE = 1024;
/** Approximate size of an event or node, excluding its path and data. */
const ITEM_BYTES = 128;

type Identities = readonly string[];

interface Page {
  readonly nodes: readonly TreeNode[];
  /** Cursor for the next page, or undefined if this is the last one. */
  readonly next: string | undefined;
}

const NOTHING: Page = { nodes: [], next: undefined };

/**
 * Catches up a connection's lagging watches together: first events from the history, in revision
 * order across all watches, then pending snapshot pages. A watch whose position was compacted gets
 * a resync snapshot (contract W7: events are never dropped silently). It respects backpressure, so
 * a slow client costs only a position, not a queue.
 */
class CatchUp {
  readonly #tree: Tree;
  readonly #visibility: Visibility;
  readonly #resynced: () => void;

  constructor(tree: Tree, visibility: Visibility, resynced: () => void) {
    this.#tree = tree;
    this.#visibility = visibility;
    this.#resynced = resynced;
  }

  /**
   * Starts a snapshot for a watch. The first page is sent immediately if possible, otherwise during
   * catch-up.
   */
  beginSnapshot(watch: Watch, why: 'snapshot' | 'foreign'): void {
    const isForeign = why === 'foreign';
    watch.scan = { cursor: undefined, resync: isForeign, isForeign, restarted: false };
    lag(watch, this.#tree.revision);
    const { subscriber } = watch;
    if (!subscriber.isBlocked && subscriber.laggingCount === 1 && subscriber.hasRoom)
      this.#showPage(watch);
  }

  goOn(subscriber: Subscriber): void {
    const lagging = [...subscriber.watches.values()].filter(
      ({ position }) => position !== undefined,
    );
    for (const watch of lagging)
      if (watch.position! < this.#tree.compactRevision) this.#resync(watch);
    // A snapshot that has sent no page yet has no events to replay.
    const reading = lagging.filter(({ scan }) => scan === undefined || scan.cursor !== undefined);
    if (reading.length > 0) this.#read(subscriber, reading);
    const { revision } = this.#tree;
    if (reading.some(({ position }) => position! < revision)) return;
    for (const watch of lagging) {
      if (watch.scan === undefined) caughtUp(watch);
      else if (subscriber.hasRoom) this.#showPage(watch);
    }
  }

  /**
   * Restarts a watch with a snapshot, which is flagged as a resync unless the watch was still in
   * its initial snapshot.
   */
  #resync(watch: Watch): void {
    const { scan } = watch;
    const isUnshown = scan !== undefined && scan.cursor === undefined;
    lag(watch, this.#tree.revision);
    if (isUnshown) return;
    if (scan === undefined) this.#resynced();
    watch.scan = {
      cursor: undefined,
      resync: scan?.resync ?? true,
      isForeign: scan?.isForeign ?? false,
      restarted: scan !== undefined,
    };
  }

  /**
   * Replays the next page of event history for the watches, starting at the lowest position among
   * them.
   */
  #read(subscriber: Subscriber, reading: readonly Watch[]): void {
    const after = Math.min(...reading.map(({ position }) => position!)) as Revision;
    if (after === this.#tree.revision) return;
    const page = this.#tree.since(after, () => true, BATCHES_PER_PAGE);
    assert(page !== 'compacted', 'watches behind the compact revision must have been resynced');
    const groups = groupByChannel(reading);
    // Responses may be interleaved with events only while no watch is receiving a snapshot.
    const isInOrder =
      reading.length === subscriber.laggingCount && reading.every(({ scan }) => scan === undefined);
    let { through } = page;
    for (const batch of page.batches) {
      if (isInOrder) subscriber.releaseOlder(batch.revision);
      if (isInOrder && subscriber.beginsBefore(batch.revision)) {
        through = asRevision(batch.revision - 1);
        break;
      }
      this.#replay(batch, groups);
      if (subscriber.hasRoom) continue;
      through = batch.revision;
      break;
    }
    for (const watch of reading) if (watch.position! < through) watch.position = through;
  }

  #replay(batch: EventBatch, groups: Routes<Group>): void {
    const touched: Group[] = [];
    for (const event of batch.events) groups.route(event, touched);
    for (const group of touched) {
      const isAll = group.scope !== 'names' && group.pending.length === batch.events.length;
      const mine = isAll ? batch : { revision: batch.revision, events: group.pending };
      group.pending = [];
      for (const watch of group.watches)
        if (watch.position! < batch.revision) this.#push(watch, mine);
    }
  }

  #push(watch: Watch, batch: EventBatch): void {
    const { subscriber, id, scan } = watch;
    const behind = scan?.cursor === undefined ? batch : cutBehind(batch, scan.cursor);
    const shown = behind && this.#visibility.ofBatch(behind, watch);
    if (shown === undefined) return;
    const page = { type: 'events', watch: id, batch: shown } as const;
    subscriber.pushPage(page, bytesOf(shown.events));
  }

  /**
   * Sends one page of a snapshot. Between pages, events are sent for the nodes up to the cursor;
   * changes beyond it are picked up when the scan gets there.
   */
  #showPage(watch: Watch): void {
    const { subscriber, id, channel } = watch;
    const { cursor, resync, isForeign, restarted } = watch.scan!;
    const { nodes, next } = readPage(this.#tree, channel, cursor, subscriber.speaker);
    const { revision } = this.#tree;
    const complete = next === undefined;
    const shown = { nodes, revision, complete, resync, isForeign, restarted };
    subscriber.pushPage({ type: 'snapshot', watch: id, ...shown }, bytesOf(nodes));
    watch.scan = complete ? undefined : { cursor: next, resync, isForeign, restarted: false };
    if (complete) return caughtUp(watch);
    lag(watch, revision);
    // Move the watch to the end of the map, so that snapshot pages are sent round-robin.
    subscriber.watches.delete(id);
    subscriber.watches.set(id, watch);
  }
}

interface Group extends Told {
  readonly watches: Watch[];
}

function groupByChannel(watches: readonly Watch[]): Routes<Group> {
  const groups = new Routes<Group>();
  for (const watch of watches) {
    const { key, path, scope } = watch.channel;
    const group = groups.get(scope, path);
    if (group === undefined) groups.add({ key, path, scope, watches: [watch], pending: [] });
    else group.watches.push(watch);
  }
  return groups;
}

function bytesOf(items: readonly { readonly path: string; readonly data: Uint8Array }[]): number {
  let bytes = ITEM_BYTES;
  for (const { path, data } of items) bytes += ITEM_BYTES + path.length + data.length;
  return bytes;
}

/** Returns the events for paths that the snapshot scan has already passed. */
function cutBehind(batch: EventBatch, cursor: string): EventBatch | undefined {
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
  after: string | undefined,
  { identities, session }: Subscriber['speaker'],
): Page {
  const { path, scope } = channel;
  const withData = scope !== 'names';
  const limits = { limit: PAGE_NODES_MAX, bytesMax: PAGE_BYTES_MAX, identities, withData };
  if (scope === 'node') {
    const node = tree.get(path);
    const { rights } = tree;
    if (node !== undefined && rights.mode === 'enforce' && mayFollow(rights, identities, channel)) {
      const nodes = tree.isListedFor(path, identities) ? [nodeFor(session, node)] : [];
      return { nodes, next: undefined };
    }
    return visible(tree, identities, node && { nodes: [node], more: false });
  }
  if (scope === 'subtree')
    return visible(tree, identities, tree.subtree(path, { ...limits, after }));
  const readers = scope === 'names' ? undefined : identities;
  const isSmall = (tree.get(path)?.stat.childCount ?? 0) <= PAGE_NODES_MAX;
  if (after === undefined && isSmall) {
    const all = tree.children(path, { ...limits, order: 'creation' });
    if (all === 'denied' || all?.more !== true) return visible(tree, readers, all);
  }
  const name = after === undefined ? undefined : nameOf(after);
  return visible(tree, readers, tree.children(path, { ...limits, after: name }));
}

/**
 * Drops the nodes that the client may not read. A listing reveals their names, but a watch that
 * includes data must not report them.
 */
function visible(
  tree: Tree,
  identities: Identities | undefined,
  page: { readonly nodes: readonly TreeNode[]; readonly more: boolean } | 'denied' | undefined,
): Page {
  if (page === undefined || page === 'denied') return NOTHING;
  const isSeen = ({ path }: TreeNode) => identities === undefined || tree.mayRead(path, identities);
  const nodes = page.nodes.filter(isSeen);
  return { nodes, next: page.more ? page.nodes.at(-1)!.path : undefined };
}

function channelKey(scope: WatchScope, path: string): string {
  return `${scope}:${path}`;
}

const SLASH = 0x2f;

/**
 * Finds the watch channels that an event matches, by path lookup. To avoid checking every ancestor,
 * it looks up only the prefixes whose length equals that of some watched subtree root.
 */
class Routes<T extends Told> {
  readonly #byKey = new Map<string, T>();
  /** Number of watched subtrees per root path length. */
  readonly #tops = new Map<number, number>();

  get size(): number {
    return this.#byKey.size;
  }

  get(scope: WatchScope, path: string): T | undefined {
    return this.#byKey.get(channelKey(scope, path));
  }

  values(): Iterable<T> {
    return this.#byKey.values();
  }

  add(told: T): void {
    this.#byKey.set(told.key, told);
    this.#countTop(told, 1);
  }

  delete(told: T): void {
    if (this.#byKey.delete(told.key)) this.#countTop(told, -1);
  }

  /**
   * Adds the event to the pending events of each matching channel. Channels that had none are
   * appended to `touched`.
   */
  route(event: TreeEvent, touched: T[]): void {
    const { path } = event;
    const parent = parentPath(path);
    note(this.get('node', path), event, touched);
    if (parent !== undefined) this.#routeToParent(parent, event, touched);
    for (const length of this.#tops.keys())
      if (isTop(path, length)) note(this.get('subtree', path.slice(0, length)), event, touched);
  }

  #routeToParent(parent: string, event: TreeEvent, touched: T[]): void {
    note(this.get('children', parent), event, touched);
    const type = visibleEventType(event);
    if (type !== 'created' && type !== 'deleted') return;
    const told = this.get('names', parent);
    if (told !== undefined) note(told, { ...event, stat: event.stat, data: NO_DATA }, touched);
  }

  #countTop({ scope, path }: Told, difference: 1 | -1): void {
    if (scope !== 'subtree') return;
    const count = (this.#tops.get(path.length) ?? 0) + difference;
    if (count === 0) this.#tops.delete(path.length);
    else this.#tops.set(path.length, count);
  }
}

/**
 * Returns whether the first `length` characters of the path are the path itself or one of its
 * ancestors.
 */
function isTop(path: string, length: number): boolean {
  if (length >= path.length) return length === path.length;
  return length === 1 || path.charCodeAt(length) === SLASH;
}

function note<T extends Told>(told: T | undefined, event: TreeEvent, touched: T[]): void {
  if (told === undefined) return;
  if (told.pending.length === 0) touched.push(told);
  told.pending.push(event);
}
