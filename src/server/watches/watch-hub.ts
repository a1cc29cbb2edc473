/**
 * Who is told of what. Subscribers of the same path and scope share one channel, so each revision
 * makes one batch for all of them, which a door encodes once. A subscriber has no queue of its own:
 * when its connection is full, another watch of it lags, or enough others were told in this piece of work,
 * it notes where it stands and later reads on from the history, together with the connection's other watches.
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
  /** Watches of a service's instances, or of what is below. */
  readonly #ofService = new Tally();
  /** Watches of a subtree that holds all services of a namespace, by its path. */
  readonly #ofAllServices = new Tally();
  readonly #toldAtOnceMax: number;
  #visibility: Visibility;
  #catchUp: CatchUp;
  #count = 0;
  readonly #held = new Tally();
  /** Marked snapshots begun since the start: readers too slow, or history gone. */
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

  /** Whether anything went to a subscriber since the last call. */
  takePublished(): boolean {
    const had = this.#hasPublished;
    this.#hasPublished = false;
    return had;
  }

  /** Watches here that see instances of the service come and go. */
  subscribersOf(service: string): number {
    const wide = placesAbove(service).reduce((sum, path) => sum + this.#ofAllServices.of(path), 0);
    return wide + this.#ofService.of(service);
  }

  /** Who watches the service here, each once. */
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

  /** Begins a watch at what the member has applied; the reader's first deliveries are pushed at once. */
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

  /** All events of one revision, in order. */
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

  /** The connection takes: its lagging watches read on, a page for all. */
  catchUp(subscriber: Subscriber): void {
    this.#catchUp.goOn(subscriber);
  }

  /**
   * The state was replaced by a snapshot, and history with it: every watch lags, and is shown the new state
   * when its connection catches up.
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
   * One batch for all: only those who may not see all of it get another. Tells no more watches than there is
   * room for, and answers what is left of it.
   */
  #deliver(channel: Channel, batch: EventBatch, room: number): number {
    const isOpen = this.#visibility.isOpen(batch, channel);
    let left = room;
    for (const watch of channel.watches) {
      if (watch.position !== undefined) continue;
      const { subscriber } = watch;
      // A connection is told in the order of revisions (contract W10): its other watches come first.
      const isBehind = subscriber.isBlocked || subscriber.laggingCount > 0;
      if (isBehind || left === 0) {
        lag(watch, asRevision(batch.revision - 1));
        if (!isBehind) subscriber.readOn();
        continue;
      }
      left--;
      const shown = isOpen ? batch : this.#visibility.ofBatch(batch, watch);
      if (shown === undefined) continue;
      // Answers that are ready are older than this event, and leave before it.
      subscriber.release();
      subscriber.push({ type: 'events', watch: watch.id, batch: shown });
    }
    return left;
  }
}

/** From where all services of its namespace are seen. */
function placesAbove(service: string): readonly string[] {
  const services = parentPath(servicePath(service))!;
  return [services, parentPath(services)!];
}

function isOfAllServices({ path, scope }: Told): boolean {
  return scope === 'subtree' && (isServicesRoot(path) || parentPath(path) === undefined);
}

/** The service whose instances the watch sees, when it is one. */
export function serviceSeen({ path, scope }: Told): string | undefined {
  // Each registration watches its own node: that is nobody who looks at the service.
  const isOfService = scope !== 'node' && isServicesRoot(parentPath(path));
  return isOfService ? fullName(rootAbove(path), nameOf(path)) : undefined;
}

/** Batches of history looked at in one piece of work: a few milliseconds' worth. */
const BATCHES_PER_PAGE = 1024;
/** What an event or a node takes besides its path and data, about. */
const ITEM_BYTES = 128;

type Identities = readonly string[];

interface Page {
  readonly nodes: readonly TreeNode[];
  /** Where the next one begins; undefined: this was the last. */
  readonly next: string | undefined;
}

const NOTHING: Page = { nodes: [], next: undefined };

/**
 * A connection's lagging watches read on, all together: events from the history in one order of revisions
 * for all of them, then pages of the snapshots that are still to be shown. Whose place in the history is
 * gone is shown a marked snapshot (contract W7: never a silent drop). Nothing is pushed past what a full
 * connection may hold: a slow reader costs its position, not a queue.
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

  /** At once when nothing is in the way, else when the connection catches up. */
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
    // A scan that has shown nothing yet has missed nothing either.
    const reading = lagging.filter(({ scan }) => scan === undefined || scan.cursor !== undefined);
    if (reading.length > 0) this.#read(subscriber, reading);
    const { revision } = this.#tree;
    if (reading.some(({ position }) => position! < revision)) return;
    for (const watch of lagging) {
      if (watch.scan === undefined) caughtUp(watch);
      else if (subscriber.hasRoom) this.#showPage(watch);
    }
  }

  /** It starts over with a snapshot, marked unless it has not seen a whole one yet. */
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

  /** The next piece of history for all of them, from where the one furthest behind stands. */
  #read(subscriber: Subscriber, reading: readonly Watch[]): void {
    const after = Math.min(...reading.map(({ position }) => position!)) as Revision;
    if (after === this.#tree.revision) return;
    const page = this.#tree.since(after, () => true, BATCHES_PER_PAGE);
    assert(page !== 'compacted', 'whoever stands before the history starts over');
    const groups = groupByChannel(reading);
    // Answers may leave between events only while no watch is being shown a snapshot.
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
   * A page of a snapshot. Between pages come the changes to what is up to the cursor; what changes ahead of
   * it is found when the scan gets there.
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
    // To the end of the line: other watches are shown their next page first.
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

/** What a scan has passed already. */
function cutBehind(batch: EventBatch, cursor: string): EventBatch | undefined {
  const events = batch.events.filter(({ path }) => comparePaths(path, cursor) <= 0);
  if (events.length === batch.events.length) return batch;
  return events.length === 0 ? undefined : { revision: batch.revision, events };
}

/**
 * A page of what the reader may see. Few children come in the order of joining; a scan of many goes by
 * name, which costs the same each time.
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

/** Lists show the names of children whose data they hide; a watch of more than names tells nothing of them. */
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
 * Finds the channels that an event concerns, by name. Of the many ancestors that a path may have, only those are
 * looked up that are as long as the top of some watched subtree.
 */
class Routes<T extends Told> {
  readonly #byKey = new Map<string, T>();
  /** How many watched subtrees have a top whose path is so long. */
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

  /** Adds the event to what is pending of those that it concerns; lists who had nothing before. */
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

/** Whether so many leading characters are the path itself or one of its ancestors. */
function isTop(path: string, length: number): boolean {
  if (length >= path.length) return length === path.length;
  return length === 1 || path.charCodeAt(length) === SLASH;
}

function note<T extends Told>(told: T | undefined, event: TreeEvent, touched: T[]): void {
  if (told === undefined) return;
  if (told.pending.length === 0) touched.push(told);
  told.pending.push(event);
}
