/**
 * The ZooKeeper watches of one connection, implemented on top of the service's watches, which are
 * called feeds here. A watch set by a read fires only for changes after the read's result. An
 * unused feed keeps running until the client's next request, because most clients set the same
 * watch again immediately.
 *
 * Invariant: a feed is running for every watch that is set or pending on a path.
 */
import { isInstancePath } from '../../../codec/instance.js';
import {
  type EventBatch,
  type TreeEvent,
  type EventType as TreeEventType,
  visibleEventType,
} from '../../../model/event.js';
import type { Revision } from '../../../model/ids.js';
import { parentPath } from '../../../model/path.js';
import type { Answer, Query } from '../../../server/query.js';
import type { Request, WatchScope, WatchStart } from '../../../server/service.js';
import type { SetWatchesRequest, WatcherType, ZooKeeperRequest } from '../jute/messages.js';
import type { EventType } from '../jute/opcodes.js';
import type { WatchEvent } from '../jute/replies.js';

export const DATA = 1;
export const CHILDREN = 2;
export const PERSISTENT = 4;
export const RECURSIVE = 8;
/** The kinds of watch that fire once and are then removed. */
export const ONE_SHOT = DATA | CHILDREN;

/** The scopes of the service watches (feeds) that ZooKeeper watches are built on. */
export const SCOPES = ['node', 'names', 'subtree'] as const satisfies readonly WatchScope[];
type FeedScope = (typeof SCOPES)[number];

/** The kinds of ZooKeeper watch that need each feed scope. */
const NEEDED_BY: Readonly<Record<FeedScope, number>> = {
  node: DATA | CHILDREN | PERSISTENT,
  names: CHILDREN | PERSISTENT,
  subtree: RECURSIVE,
};

/**
 * Returns a bit mask of the watch kinds that an event from a feed of this scope triggers, or 0 for
 * none.
 */
function kindsTold(scope: FeedScope, type: TreeEventType): number {
  // An override changes only the instance's data as clients see it, not its parent's child list.
  if (type === 'overridden' && scope === 'names') return 0;
  // Child watches fire for the node itself only when it is deleted, which removes its child list
  // too.
  if (scope === 'node' && type !== 'deleted') return DATA | PERSISTENT;
  return NEEDED_BY[scope];
}

const TOLD_AS: Readonly<Record<TreeEventType, EventType>> = {
  created: 'created',
  deleted: 'deleted',
  changed: 'dataChanged',
  overridden: 'dataChanged',
};

/**
 * The one-shot watches that a client removes locally when it receives each event type for their
 * path, whichever watch caused the event.
 */
const DROPPED_AT: Readonly<Record<EventType, number>> = {
  created: DATA,
  dataChanged: DATA,
  childrenChanged: CHILDREN,
  deleted: ONE_SHOT,
};

function countKinds(kinds: number): number {
  return (kinds & 1) + ((kinds >> 1) & 1) + ((kinds >> 2) & 1) + ((kinds >> 3) & 1);
}

/** Returns the kind of watch that a request sets if it succeeds, or 0 for none. */
export function kindSetBy(request: ZooKeeperRequest): number {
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
export const KINDS_CALLED: Readonly<Record<WatcherType, number>> = {
  children: CHILDREN,
  data: DATA,
  any: ONE_SHOT | PERSISTENT | RECURSIVE,
  persistent: PERSISTENT,
  recursive: RECURSIVE,
};

interface Notice extends WatchEvent {
  /**
   * The event's position within its revision. Two events with the same position are duplicates from
   * different feeds.
   */
  readonly order: number;
}

/** A watch that is set once its read has been answered. */
export interface Asked {
  readonly place: WatchedPath;
  readonly kind: number;
  /**
   * The latest event that would have fired the watch while it was pending. It may be newer than the
   * read's result.
   */
  missed: Notice | undefined;
  /** Whether the service denied this client a watch on the path. */
  isRefused: boolean;
}

/** The feed ID for each scope, or 0 if there is none. */
type Feeds = { [S in FeedScope]: number };

interface WatchedPath extends Feeds {
  readonly path: string;
  /** A bit mask of the watch kinds that are set on the path. */
  kinds: number;
  readonly asked: Asked[];
}

interface Feed {
  readonly place: WatchedPath;
  readonly scope: FeedScope;
}

type Change = Pick<TreeEvent, 'type' | 'path' | 'revision' | 'ordinal'>;

/**
 * The ordinal base for synthetic events, so that they sort after the tree's own events of the same
 * revision.
 */
const BEHIND_EVENTS = 2 ** 32;

export class Watches {
  readonly #places = new Map<string, WatchedPath>();
  readonly #feeds = new Map<number, Feed>();
  /** Paths whose feeds may no longer be needed. */
  readonly #loose = new Set<WatchedPath>();
  #lastFeed = 0;
  #count = 0;
  #notices: Notice[] = [];
  /**
   * During setWatches: for each listed path, the one-shot watches that the client has dropped since
   * it sent the request.
   */
  readonly #dropped = new Map<string, number>();

  /** Adds a pending watch, and starts the feeds it needs that are not running yet. */
  ask(path: string, kind: number, requests: Request[], start: WatchStart['start'] = 'now'): Asked {
    const place = this.#needed(path, kind, start, requests);
    const asked: Asked = { place, kind, missed: undefined, isRefused: false };
    place.asked.push(asked);
    return asked;
  }

  /** Sets a watch immediately, and replays the events after `start`. */
  resume(path: string, kind: number, start: WatchStart['start'], requests: Request[]): void {
    const place = this.#needed(path, kind, start, requests);
    this.#set(place, place.kinds | kind);
  }

  /**
   * Starts tracking a setWatches request. The client already has the listed watches, and drops them
   * on any matching event from now on.
   */
  beginReturn(paths: readonly string[]): void {
    this.#dropped.clear();
    for (const path of paths) this.#dropped.set(path, 0);
  }

  endReturn(): void {
    this.#dropped.clear();
  }

  wasDropped({ place, kind }: Asked): boolean {
    return ((this.#dropped.get(place.path) ?? 0) & kind) !== 0;
  }

  /**
   * Resolves a pending watch once its read has been answered. `isSet` is whether the read sets the
   * watch.
   */
  answered(asked: Asked, isSet: boolean, revision: Revision): void {
    const { place, kind, missed } = asked;
    place.asked.splice(place.asked.indexOf(asked), 1);
    if (!isSet) this.#loose.add(place);
    else if (missed === undefined || missed.zxid <= revision) this.#set(place, place.kinds | kind);
    else this.#tell(missed, place, kind);
  }

  /** Handles the service's rejection of a feed. */
  refused(id: number): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    const { place, scope } = feed;
    this.#end(id, feed);
    for (const asked of place.asked)
      if ((asked.kind & NEEDED_BY[scope]) !== 0) asked.isRefused = true;
  }

  heard(id: number, { events }: EventBatch): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    for (const event of events) {
      const type = visibleEventType(event);
      if (type !== undefined) this.#hear(feed, type === event.type ? event : { ...event, type });
    }
  }

  /**
   * Fires the watches on nodes whose data has changed as clients see it, although the tree itself
   * has not.
   */
  shownAnew(paths: readonly string[], revision: Revision): void {
    for (const [i, path] of paths.entries()) {
      const change = { type: 'changed', path, revision, ordinal: BEHIND_EVENTS + i } as const;
      const own = this.#places.get(path);
      if (own !== undefined) this.#hear({ place: own, scope: 'node' }, change);
      for (let at: string | undefined = path; at !== undefined; at = parentPath(at)) {
        const place = this.#places.get(at);
        if (place !== undefined) this.#hear({ place, scope: 'subtree' }, change);
      }
    }
  }

  /** Returns and clears the queued watch events, in order and without duplicates. */
  takeNotices(): readonly WatchEvent[] {
    const notices = this.#notices;
    if (notices.length === 0) return notices;
    this.#notices = [];
    if (notices.length === 1) return notices;
    notices.sort((a, b) => a.zxid - b.zxid || a.order - b.order);
    return notices.filter((notice, i) => i === 0 || !isSame(notice, notices[i - 1]!));
  }

  /** The number of watches, as ZooKeeper clients count them. */
  get count(): number {
    return this.#count;
  }

  /** Returns a bit mask of the watch kinds that are set on the path. */
  kindsAt(path: string): number {
    return this.#places.get(path)?.kinds ?? 0;
  }

  remove(path: string, kinds: number): void {
    const place = this.#places.get(path);
    if (place === undefined) return;
    this.#set(place, place.kinds & ~kinds);
    this.#loose.add(place);
  }

  /** Yields the paths on which any watch is set. */
  *paths(): Iterable<string> {
    for (const { path, kinds } of this.#places.values()) if (kinds !== 0) yield path;
  }

  /**
   * Stops the feeds that no watch needs any more. Call it after the client's latest requests have
   * been decoded.
   */
  endLoose(requests: Request[]): void {
    if (this.#loose.size === 0) return;
    for (const place of this.#loose) this.#tighten(place, requests);
    this.#loose.clear();
  }

  #needed(
    path: string,
    kind: number,
    start: WatchStart['start'],
    requests: Request[],
  ): WatchedPath {
    const place = this.#place(path);
    for (const scope of SCOPES) {
      if ((NEEDED_BY[scope] & kind) === 0 || place[scope] !== 0) continue;
      const watch = ++this.#lastFeed;
      place[scope] = watch;
      this.#feeds.set(watch, { place, scope });
      requests.push({ type: 'watch', id: -watch, timeoutMs: 0, watch, path, scope, start });
    }
    return place;
  }

  #place(path: string): WatchedPath {
    const known = this.#places.get(path);
    if (known !== undefined) return known;
    const place: WatchedPath = { path, kinds: 0, asked: [], node: 0, names: 0, subtree: 0 };
    this.#places.set(path, place);
    return place;
  }

  #hear({ place, scope }: Feed, event: Change): void {
    const kinds = kindsTold(scope, event.type);
    if ((place.kinds & kinds) === 0 && place.asked.length === 0) return;
    const notice = noticeOf(scope, event);
    for (const asked of place.asked) if ((asked.kind & kinds) !== 0) asked.missed = notice;
    if ((place.kinds & kinds) !== 0) this.#tell(notice, place, kinds);
  }

  #tell(notice: Notice, place: WatchedPath, kinds: number): void {
    this.#notices.push(notice);
    const { path, type } = notice;
    const dropped = this.#dropped.get(path);
    if (dropped !== undefined) this.#dropped.set(path, dropped | DROPPED_AT[type]);
    this.#set(place, place.kinds & ~(kinds & ONE_SHOT));
    this.#loose.add(place);
  }

  #set(place: WatchedPath, kinds: number): void {
    this.#count += countKinds(kinds) - countKinds(place.kinds);
    place.kinds = kinds;
  }

  #tighten(place: WatchedPath, requests: Request[]): void {
    let kinds = place.kinds;
    for (const asked of place.asked) kinds |= asked.kind;
    for (const scope of SCOPES) {
      const watch = place[scope];
      if (watch === 0 || (NEEDED_BY[scope] & kinds) !== 0) continue;
      this.#end(watch, { place, scope });
      requests.push({ type: 'unwatch', watch });
    }
    if (kinds === 0) this.#places.delete(place.path);
  }

  #end(id: number, { place, scope }: Feed): void {
    this.#feeds.delete(id);
    place[scope] = 0;
  }
}

function noticeOf(scope: FeedScope, { type, path, revision, ordinal }: Change): Notice {
  const isOfParent = scope === 'names';
  return {
    type: isOfParent ? 'childrenChanged' : TOLD_AS[type],
    path: isOfParent ? parentPath(path)! : path,
    zxid: revision,
    order: isOfParent ? 2 * ordinal + 1 : 2 * ordinal,
  };
}

function isSame(a: Notice, b: Notice): boolean {
  return a.zxid === b.zxid && a.order === b.order;
}

/**
 * Maximum number of watches restored in one step. Each needs one or two feeds, so a step takes a
 * few milliseconds.
 */
const PIECE_MAX = 500;

/** Adjusts a read result to what ZooKeeper clients see. */
type Show = (path: string, answer: Answer) => Answer;

interface Resumed {
  readonly path: string;
  readonly kind: number;
  /** Whether the watch is waiting for the node to be created. */
  readonly isAbsent: boolean;
  /**
   * Whether the node is an instance. An operator's override changes its visible data without
   * changing the node's stat.
   */
  readonly isOfInstance?: boolean;
}

/**
 * Restores the one-shot watches of a reconnecting client (setWatches). Each node's stat is compared
 * with the client's last seen zxid: a watch on a changed node fires immediately, and the others are
 * set again. The work is done in chunks.
 */
export class Resuming {
  readonly #watches: Watches;
  readonly #seen: number;
  readonly #start: WatchStart['start'];
  readonly #all: readonly Resumed[];
  /** The number of watches processed so far. */
  #judged = 0;
  #asked: Asked[] = [];

  /**
   * `start` is the client's last seen revision, or 'now' if the event history does not reach back
   * that far.
   */
  constructor(
    { relativeZxid, data, exist, child }: SetWatchesRequest,
    watches: Watches,
    start: WatchStart['start'],
  ) {
    this.#watches = watches;
    this.#start = start;
    this.#seen = relativeZxid;
    this.#all = [
      ...data.map((path) => {
        return { path, kind: DATA, isAbsent: false, isOfInstance: isInstancePath(path) };
      }),
      ...exist.map((path) => ({ path, kind: DATA, isAbsent: true })),
      ...child.map((path) => ({ path, kind: CHILDREN, isAbsent: false })),
    ];
    watches.beginReturn(this.#all.map(({ path }) => path));
  }

  get isDone(): boolean {
    return this.#judged === this.#all.length;
  }

  /** Starts the watches of the next chunk, and returns the query for their nodes' stats. */
  next(requests: Request[]): Query {
    const piece = this.#all.slice(this.#judged, this.#judged + PIECE_MAX);
    this.#asked = piece.map(({ path, kind, isOfInstance }) => {
      return this.#watches.ask(path, kind, requests, isOfInstance ? this.#start : 'now');
    });
    return { type: 'several', queries: piece.map(({ path }) => ({ type: 'stat', path })) };
  }

  /**
   * Compares the current stats of the chunk's nodes with what the client has seen, and returns the
   * events to send.
   */
  judge(answers: readonly Answer[], revision: Revision, show: Show): readonly WatchEvent[] {
    const events: WatchEvent[] = [];
    for (const [i, asked] of this.#asked.entries()) {
      const resumed = this.#all[this.#judged++]!;
      const answer = asked.isRefused ? undefined : show(resumed.path, answers[i]!);
      const isAnother = resumed.isOfInstance && this.#mayBeAnother(asked, revision);
      const type =
        changeSince(resumed, answer, this.#seen) ?? (isAnother ? 'dataChanged' : undefined);
      const isKept = type === undefined && !this.#watches.wasDropped(asked);
      this.#watches.answered(asked, isKept, revision);
      if (type !== undefined) events.push({ type, path: resumed.path, zxid: revision });
    }
    if (this.isDone) this.#watches.endReturn();
    return events;
  }

  #mayBeAnother({ missed }: Asked, revision: Revision): boolean {
    return this.#start === 'now' || (missed !== undefined && missed.zxid <= revision);
  }
}

/**
 * Returns the event for a node that changed after the client's last seen zxid, or undefined if it
 * is unchanged.
 */
function changeSince(
  { kind, isAbsent }: Resumed,
  answer: Answer | undefined,
  seen: number,
): EventType | undefined {
  // The node may no longer be readable. Fire the watch, so that the client finds out when it reads.
  if (answer?.type !== 'stat') return kind === CHILDREN ? 'childrenChanged' : 'dataChanged';
  const { stat } = answer;
  if (isAbsent) return stat === undefined ? undefined : 'created';
  if (stat === undefined) return 'deleted';
  if (kind === CHILDREN) return stat.childrenRevision > seen ? 'childrenChanged' : undefined;
  return stat.modifyRevision > seen ? 'dataChanged' : undefined;
}
