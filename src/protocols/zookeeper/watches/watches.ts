/**
 * What one connection watches, in ZooKeeper's terms, over watches of the service, called feeds here. A watch
 * that comes with a read is told what happens after the read's answer. A feed that nobody needs any more
 * goes on until the client speaks again: most set the same watch anew at once.
 *
 * Invariant: the feeds run that are needed by what is set at a place, or asked for.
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
/** Told once, then gone. */
export const ONE_SHOT = DATA | CHILDREN;

/** The service's watches that tell of what ZooKeeper's are about… */
export const SCOPES = ['node', 'names', 'subtree'] as const satisfies readonly WatchScope[];
type FeedScope = (typeof SCOPES)[number];

/** …and the kinds that need each. */
const NEEDED_BY: Readonly<Record<FeedScope, number>> = {
  node: DATA | CHILDREN | PERSISTENT,
  names: CHILDREN | PERSISTENT,
  subtree: RECURSIVE,
};

/** Of the kinds at the place that is watched; 0: nobody. */
function kindsTold(scope: FeedScope, type: TreeEventType): number {
  // The instance is where it was: only what is shown of it is another.
  if (type === 'overridden' && scope === 'names') return 0;
  // The list of children of a node that goes has gone as well.
  if (scope === 'node' && type !== 'deleted') return DATA | PERSISTENT;
  return NEEDED_BY[scope];
}

const TOLD_AS: Readonly<Record<TreeEventType, EventType>> = {
  created: 'created',
  deleted: 'deleted',
  changed: 'dataChanged',
  overridden: 'dataChanged',
};

/** One-time watches that a client itself drops when it is told this of their path, whatever watch told it. */
const DROPPED_AT: Readonly<Record<EventType, number>> = {
  created: DATA,
  dataChanged: DATA,
  childrenChanged: CHILDREN,
  deleted: ONE_SHOT,
};

function countKinds(kinds: number): number {
  return (kinds & 1) + ((kinds >> 1) & 1) + ((kinds >> 2) & 1) + ((kinds >> 3) & 1);
}

/** What a request sets when it succeeds; 0: nothing. */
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

/** What clients call them when they look for them, or take them away. */
export const KINDS_CALLED: Readonly<Record<WatcherType, number>> = {
  children: CHILDREN,
  data: DATA,
  any: ONE_SHOT | PERSISTENT | RECURSIVE,
  persistent: PERSISTENT,
  recursive: RECURSIVE,
};

interface Notice extends WatchEvent {
  /** Among those of its revision. Two of one place are the same, heard through two feeds. */
  readonly order: number;
}

/** A watch that is set when its read is answered. */
export interface Asked {
  readonly place: WatchedPath;
  readonly kind: number;
  /** The latest that it would have told: it may be newer than the answer. */
  missed: Notice | undefined;
  /** The service does not let this client watch there. */
  isRefused: boolean;
}

/** Ids of feeds by their scopes; 0: there is none. */
type Feeds = { [S in FeedScope]: number };

interface WatchedPath extends Feeds {
  readonly path: string;
  /** That are set. */
  kinds: number;
  readonly asked: Asked[];
}

interface Feed {
  readonly place: WatchedPath;
  readonly scope: FeedScope;
}

type Change = Pick<TreeEvent, 'type' | 'path' | 'revision' | 'ordinal'>;

/** Of one revision, whatever the tree has to tell comes first. */
const BEHIND_EVENTS = 2 ** 32;

export class Watches {
  readonly #places = new Map<string, WatchedPath>();
  readonly #feeds = new Map<number, Feed>();
  /** Places that may have feeds which nobody needs. */
  readonly #loose = new Set<WatchedPath>();
  #lastFeed = 0;
  #count = 0;
  #notices: Notice[] = [];
  /** While a client comes back: of each path that it names, the one-time watches that it has dropped since. */
  readonly #dropped = new Map<string, number>();

  /** Begins the feeds that it needs and that do not run. */
  ask(path: string, kind: number, requests: Request[], start: WatchStart['start'] = 'now'): Asked {
    const place = this.#needed(path, kind, start, requests);
    const asked: Asked = { place, kind, missed: undefined, isRefused: false };
    place.asked.push(asked);
    return asked;
  }

  /** Set at once, and told what happened after `start`. */
  resume(path: string, kind: number, start: WatchStart['start'], requests: Request[]): void {
    const place = this.#needed(path, kind, start, requests);
    this.#set(place, place.kinds | kind);
  }

  /** It has the watches that it names already, and drops them at whatever it is told from now on. */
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

  /** The read was answered, and sets its watch or does not. */
  answered(asked: Asked, isSet: boolean, revision: Revision): void {
    const { place, kind, missed } = asked;
    place.asked.splice(place.asked.indexOf(asked), 1);
    if (!isSet) this.#loose.add(place);
    else if (missed === undefined || missed.zxid <= revision) this.#set(place, place.kinds | kind);
    else this.#tell(missed, place, kind);
  }

  /** The service has refused a feed. */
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

  /** The data of these nodes is another now, though the tree is the same. */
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

  /** What is to be told by now, in order. */
  takeNotices(): readonly WatchEvent[] {
    const notices = this.#notices;
    if (notices.length === 0) return notices;
    this.#notices = [];
    if (notices.length === 1) return notices;
    notices.sort((a, b) => a.zxid - b.zxid || a.order - b.order);
    return notices.filter((notice, i) => i === 0 || !isSame(notice, notices[i - 1]!));
  }

  /** As clients count them. */
  get count(): number {
    return this.#count;
  }

  /** The kinds that are set there. */
  kindsAt(path: string): number {
    return this.#places.get(path)?.kinds ?? 0;
  }

  remove(path: string, kinds: number): void {
    const place = this.#places.get(path);
    if (place === undefined) return;
    this.#set(place, place.kinds & ~kinds);
    this.#loose.add(place);
  }

  /** Where any are set. */
  *paths(): Iterable<string> {
    for (const { path, kinds } of this.#places.values()) if (kinds !== 0) yield path;
  }

  /** To be called when what the client has said last is understood. */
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

/** Each with a watch of the service or two: a few milliseconds of work. */
const PIECE_MAX = 500;

/** The answer as clients are shown it. */
type Show = (path: string, answer: Answer) => Answer;

interface Resumed {
  readonly path: string;
  readonly kind: number;
  /** It waits for a node to be created. */
  readonly isAbsent: boolean;
  /** An operator's word over an instance changes what is shown of it, and is not in the node's record. */
  readonly isOfInstance?: boolean;
}

/**
 * A client that comes back names the watches it had and what it has seen. What has changed since is told at once, by
 * the record of each node; the others are set again, in pieces that the service takes.
 */
export class Resuming {
  readonly #watches: Watches;
  readonly #seen: number;
  readonly #start: WatchStart['start'];
  readonly #all: readonly Resumed[];
  /** How many of them are judged. */
  #judged = 0;
  #asked: Asked[] = [];

  /** `start`: what it has seen, or 'now' when the history does not reach back so far. */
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

  /** Begins the watches of the next piece; what to ask of its nodes. */
  next(requests: Request[]): Query {
    const piece = this.#all.slice(this.#judged, this.#judged + PIECE_MAX);
    this.#asked = piece.map(({ path, kind, isOfInstance }) => {
      return this.#watches.ask(path, kind, requests, isOfInstance ? this.#start : 'now');
    });
    return { type: 'several', queries: piece.map(({ path }) => ({ type: 'stat', path })) };
  }

  /** The nodes of the piece as they are now; gives what is to be told of them. */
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

/** undefined: it is as the client knows it. */
function changeSince(
  { kind, isAbsent }: Resumed,
  answer: Answer | undefined,
  seen: number,
): EventType | undefined {
  // It may not be read any more: the client finds out when it reads.
  if (answer?.type !== 'stat') return kind === CHILDREN ? 'childrenChanged' : 'dataChanged';
  const { stat } = answer;
  if (isAbsent) return stat === undefined ? undefined : 'created';
  if (stat === undefined) return 'deleted';
  if (kind === CHILDREN) return stat.childrenRevision > seen ? 'childrenChanged' : undefined;
  return stat.modifyRevision > seen ? 'dataChanged' : undefined;
}
