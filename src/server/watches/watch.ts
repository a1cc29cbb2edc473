/**
 * Watches, whom they tell and what they are about. A watch is live (told of every event as it happens) or lags behind
 * a position. Invariant: `laggingCount` of a subscriber is the number of its watches that have a position.
 */
import type { TreeEvent } from '../../model/event.js';
import { asRevision, type Revision, type SessionId } from '../../model/ids.js';
import type { Delivery, ReadRequest, WatchScope, WatchStart } from '../service.js';

/** What watches need of the connection that they belong to. */
export interface Subscriber {
  readonly speaker: {
    readonly identities: readonly string[];
    /** The same for all that may see the same. */
    readonly identityKey: string;
    /** To whom what he has is counted. */
    readonly holder: string;
    readonly session: SessionId;
  };
  /** By the names that the client gave them; the next to be shown a page comes first. */
  readonly watches: Map<number, Watch>;
  /** Of these, how many see instances come and go. Kept by the watch hub. */
  rollWatchCount: number;
  /** See `AttachOptions`. */
  readonly isInternal?: boolean;
  /** Takes nothing now. */
  readonly isBlocked: boolean;
  readonly laggingCount: number;
  /** Takes more pages in this turn. */
  readonly hasRoom: boolean;
  watchLags(): void;
  watchCaughtUp(): void;
  /** There is something for it in the history, in the next turns. */
  readOn(): void;
  push(delivery: Delivery): void;
  pushPage(page: Delivery, bytes: number): void;
  /** Lets go the answers that wait before what comes next, all or those older than a revision. */
  release(): void;
  releaseOlder(revision: Revision): void;
  /** Its next request is a watch that must begin before anything of this revision is told. */
  beginsBefore(revision: Revision): boolean;
}

/** Somebody who is told of what happens to a node, to its children, or in its subtree. */
export interface Told {
  readonly key: string;
  readonly path: string;
  readonly scope: WatchScope;
  /** Events of the revision being told. */
  pending: TreeEvent[];
}

/** Watches of the same path and scope. */
export interface Channel extends Told {
  readonly watches: Set<Watch>;
}

export interface Watch {
  readonly subscriber: Subscriber;
  /** Its name on the connection. */
  readonly id: number;
  readonly channel: Channel;
  /** To whom it is counted: who began it. */
  readonly holder: string;
  /** Set while it lags: everything up to here has been delivered. */
  position: Revision | undefined;
  /** Set while it is shown a snapshot, page by page: of what is up to `cursor` it knows all. */
  scan: Scan | undefined;
}

export interface Scan {
  /** undefined: nothing of it was shown yet. */
  readonly cursor: string | undefined;
  readonly resync: boolean;
  /** Marked because the reader came from another history. */
  readonly isForeign: boolean;
  /** Pages of an earlier scan were shown, and are void. */
  readonly restarted: boolean;
}

/** Before everything that any history holds. */
export const NEVER = asRevision(0);

/** From here on it reads from the history, behind `position`. */
export function lag(watch: Watch, position: Revision): void {
  if (watch.position === undefined) watch.subscriber.watchLags();
  watch.position = position;
}

export function caughtUp(watch: Watch): void {
  if (watch.position !== undefined) watch.subscriber.watchCaughtUp();
  watch.position = undefined;
}

/** A watch that goes on from an earlier revision need not wait until others have caught up: all read on together. */
export function isResumed(
  work: ReadRequest | WatchStart,
): work is WatchStart & { readonly start: Revision } {
  return work.type === 'watch' && typeof work.start === 'number';
}
