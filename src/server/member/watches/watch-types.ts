/**
 * Types for watches, their channels and their subscribers. A watch is either live (it receives each
 * event as it is applied) or lagging at a position in the event history. Invariant: a subscriber's
 * `laggingCount` equals the number of its watches that have a position.
 */
import type { TreeEvent } from '../../../common/model/event.js';
import { asRevision, type Revision, type SessionId } from '../../../common/model/id-types.js';
import type { Delivery, ReadRequest, WatchScope, WatchStart } from '../member-api.js';

/** The interface that watches need from their client connection. */
export interface Subscriber {
  readonly binding: {
    readonly identities: readonly string[];
    /** Cache key that is equal for all subscribers with the same permissions. */
    readonly identityKey: string;
    /** The quota key against which this client's watches are counted. */
    readonly quotaKey: string;
    readonly session: SessionId;
  };
  /**
   * The watches by client-chosen ID, ordered so that the next to receive a snapshot page comes
   * first.
   */
  readonly watches: Map<number, Watch>;
  /** Number of this connection's watches that cover service instances. Maintained by `WatchHub`. */
  instanceWatchCount: number;
  /** True while the connection is under backpressure and accepts no deliveries. */
  readonly isBlocked: boolean;
  readonly laggingCount: number;
  /**
   * True if the connection can accept more pages of snapshot or replayed events in this event-loop
   * iteration.
   */
  readonly hasCapacity: boolean;
  onWatchLagging(): void;
  onWatchCaughtUp(): void;
  /** Schedules a catch-up from the event history in the next event-loop iterations. */
  scheduleCatchUp(): void;
  push(delivery: Delivery): void;
  pushPage(page: Delivery, bytes: number): void;
  /**
   * Queues all completed request responses for sending, so that they precede the next watch event.
   */
  release(): void;
  /**
   * Queues for sending the completed request responses that reflect a revision older than the given
   * one.
   */
  releaseOlder(revision: Revision): void;
  /**
   * Returns whether the connection's next pending request is a watch that must start before any
   * event of this revision is delivered.
   */
  hasWatchStartingBefore(revision: Revision): boolean;
}

/** A recipient of the events for a node, its children or its subtree. */
export interface EventTarget {
  readonly path: string;
  readonly scope: WatchScope;
  /** The events collected for the revision that is being delivered, if it has any. */
  pending: TreeEvent[] | undefined;
}

/** The group of all watches with the same path and scope. */
export interface Channel extends EventTarget {
  /**
   * An array until a second watch is added. Every registration watches its own node, and a set of
   * one watch takes three times the memory.
   */
  watches: readonly [] | readonly [Watch] | Set<Watch>;
}

export interface Watch {
  readonly subscriber: Subscriber;
  /** The watch ID, unique on its connection. */
  readonly id: number;
  readonly channel: Channel;
  /** Quota key of the client at the time it started the watch. */
  readonly quotaKey: string;
  readonly skipsEvents: boolean;
  /** True if the watch gets a resync or ends when ACLs change what its client may read. */
  readonly followsAcls: boolean;
  /** True if the client's roles exempt it from ACLs. */
  bypassesAcls: boolean;
  /** Set while the watch lags: all events up to this revision have been delivered. */
  position: Revision | undefined;
  /**
   * Progress of the snapshot that the watch is receiving page by page, or undefined if there is
   * none. The client is up to date for all paths up to the scan's cursor.
   */
  scan: SnapshotScan | undefined;
}

export interface SnapshotScan {
  /** Path of the last node scanned, or undefined if no page has been sent yet. */
  readonly cursor: string | undefined;
  readonly resync: boolean;
  /** True if this is a resync because the client's revision is from another cluster epoch. */
  readonly isEpochChanged: boolean;
  /** True if pages of an earlier scan were sent and must be discarded. */
  readonly restarted: boolean;
}

/** A position before any retained event, which forces a resync. */
export const BEFORE_ALL_HISTORY = asRevision(0);

/** Marks a watch as lagging, so that it continues from the event history after `position`. */
export function markLagging(watch: Watch, position: Revision): void {
  if (watch.position === undefined) watch.subscriber.onWatchLagging();
  watch.position = position;
}

export function markCaughtUp(watch: Watch): void {
  if (watch.position !== undefined) watch.subscriber.onWatchCaughtUp();
  watch.position = undefined;
}

/**
 * Returns whether a request resumes a watch from a revision. Such a watch need not wait for other
 * lagging watches, because they all catch up together.
 */
export function isResumedWatch(
  request: ReadRequest | WatchStart,
): request is WatchStart & { readonly start: Revision } {
  return request.type === 'watch' && typeof request.start === 'number';
}

export function addToChannel(watch: Watch): void {
  const { channel } = watch;
  const { watches } = channel;
  if (watches instanceof Set) watches.add(watch);
  else channel.watches = watches.length === 0 ? [watch] : new Set([...watches, watch]);
}

/** Returns the number of watches that remain in the channel. */
export function removeFromChannel(watch: Watch): number {
  const { channel } = watch;
  if (!(channel.watches instanceof Set)) {
    channel.watches = [];
    return 0;
  }
  channel.watches.delete(watch);
  return channel.watches.size;
}
