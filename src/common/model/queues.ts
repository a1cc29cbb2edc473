/**
 * Locks, semaphores, elections and groups as operators see them. Each is a *queue*. Times are Unix
 * milliseconds by the leader's clock, and a text that is unknown is empty.
 */
import type { KeyFailure } from './group-nodes.js';
import type { QueueKind } from './wait-queue.js';

/** A key is *unserved* once it has had no running owner for this long. A handover takes far less. */
export const KEY_UNSERVED_MS = 60_000;

/** A client's place in a queue. */
export interface Contender {
  /** The path of its node. */
  readonly node: string;
  /**
   * The creation revision of its node, which is a holder's fencing token.
   * @internal
   */
  readonly createRevision?: number;
  /** `delayed`: a Consul session has ended, and its lock-delay still blocks the lock. */
  readonly state: 'holding' | 'leading' | 'waiting' | 'joined' | 'delayed';
  /** True for a reader of a read-write lock. */
  readonly isShared: boolean;
  /** The number of permits that it has declared for a semaphore, otherwise 0. */
  readonly limit: number;
  readonly session: number;
  readonly host: string;
  /** The label of its client. */
  readonly client: string;
  /** The first 1,024 bytes of its value. Rollcall's own locks and permits have none. */
  readonly value: string;
  /** When it joined the queue. For a Consul key, when that was last written. */
  readonly since: number;
  /** The number of keys that a participant owns. */
  readonly keyCount: number;
  /** The participant's first 100 keys whose function has not returned 10 s after it had to stop. */
  readonly stuckKeys: readonly string[];
  /** The participant's first 100 keys whose function throws. */
  readonly failingKeys: readonly KeyFailure[];
}

/** The last run of a periodic job. */
export interface LastRun {
  /** A run is `interrupted` by a crash, a shutdown or a lost lock. */
  readonly state: 'running' | 'succeeded' | 'failed' | 'interrupted';
  readonly host: string;
  readonly client: string;
  readonly startedAt: number;
  /** 0 while the job runs, and if it could not record its end. */
  readonly endedAt: number;
  /** The code or name of the error of a failed run. */
  readonly error: string;
}

/** A key of a group. */
export interface KeyStatus {
  readonly key: string;
  /** A key has a running owner only in the state `owned`. */
  readonly state: 'owned' | 'stuck' | 'failing' | 'unowned';
  /** The ID of the participant that owns it, which is the name of that participant's node. */
  readonly owner: string;
  /** The host of that participant. */
  readonly host: string;
  /** 0 if the key has no owner. */
  readonly fencingToken: number;
  /** When an `owned` key got its owner. Any other has had no running owner since then at least. */
  readonly since: number;
  /** True if it has had no running owner for a minute. */
  readonly isUnserved: boolean;
  /** The last error of a failing key. */
  readonly error: string;
}

/** The numbers of a group's keys. */
export interface KeyCounts {
  readonly total: number;
  readonly stuck: number;
  readonly failing: number;
  readonly unowned: number;
  /** The stuck, failing and unowned keys that have had no running owner for a minute. */
  readonly unserved: number;
  /** The earliest `since` of a stuck, failing or unowned key, or 0 if there is none. */
  readonly since: number;
  /** True if a participant may have more stuck or failing keys than are recorded for it. */
  readonly isLowerBound: boolean;
}

/** A lock, a semaphore, an election or a group. */
export interface Queue {
  readonly path: string;
  readonly kind: QueueKind;
  /** The number of permits of a semaphore, or 0 if its nodes do not declare one. */
  readonly limit: number;
  /** The number of holders, leaders or participants. */
  readonly holderCount: number;
  readonly waiterCount: number;
  /** The holders, and then the waiters, each in the order of joining. */
  readonly contenders: readonly Contender[];
  readonly lastRun?: LastRun | undefined;
  /** Set for a group, unless an ACL hides its keys. */
  readonly keyCounts?: KeyCounts | undefined;
  /** The requested keys. An exact match comes first, and then those without a running owner. */
  readonly keys: readonly KeyStatus[];
  /** The number of keys that match the request, whether or not `keys` has them all. */
  readonly matchingKeys: number;
  /**
   * For a request with `keyView`: all keys of a small group, or a few of each owner.
   * @internal
   */
  readonly sampledKeys?: readonly KeyStatus[];
}

/** Selects queues, and how much of each is returned. */
export interface QueueFilter {
  /** The subtree to search. Default: the whole tree. */
  readonly path?: string | undefined;
  /** If true, selects only the queue at `path` itself. */
  readonly isExact?: boolean | undefined;
  /** Selects the groups that have this key, and only this key of each. */
  readonly key?: string | undefined;
  /**
   * Selects the queues with this text, in any case, in their path, in a contender's host, client or
   * value, or in a key. Of a group's keys, it selects those that have the text.
   */
  readonly find?: string | undefined;
  /** If true, selects only the groups with a key that has had no running owner for a minute. */
  readonly hasUnservedKeys?: boolean | undefined;
  /** The most contenders to return for each queue. Default (0): all. */
  readonly contenderLimit?: number | undefined;
  /** The most keys to return for each group, up to 20,000 and 2 MiB. Default: 0. */
  readonly keyLimit?: number | undefined;
}

/** The queues that match a filter. */
export interface QueueList {
  /** Sorted by path. */
  readonly queues: readonly Queue[];
  /** True if the client's roles let it read only a part of the subtree. */
  readonly isPartial: boolean;
}

/** A queue on a page of a list. The contenders of a long one continue on the next page. */
export interface QueuePart extends Queue {
  /** False if the contenders begin with the first, and replace those of any earlier page. */
  readonly isContinued: boolean;
}

/** The end of a page: its last queue and, if that has more contenders, the node of the last one. */
export interface QueueCursor {
  readonly path: string;
  readonly node: string;
}

export interface QueuesRequest extends QueueFilter {
  readonly path: string;
  readonly after: QueueCursor | undefined;
  /**
   * Selects the keys of this owner that have this text in lower case or, if both are empty, those
   * without a running owner. It is for a group's page, and so selects no queues.
   */
  readonly keyView?: { readonly owner: string; readonly text: string };
}

/** A page may be empty although others follow. */
export interface QueuePage extends QueueList {
  readonly queues: readonly QueuePart[];
  readonly next: QueueCursor | undefined;
}

/** Adds a page to the queues of the earlier pages. */
export function appendQueues(queues: Queue[], page: readonly QueuePart[]): void {
  for (const { isContinued, ...queue } of page) {
    const earlier = queues.at(-1)?.path === queue.path ? queues.pop()!.contenders : [];
    queues.push(isContinued ? { ...queue, contenders: [...earlier, ...queue.contenders] } : queue);
  }
}

export function isHolder({ state }: Pick<Contender, 'state'>): boolean {
  return state !== 'waiting' && state !== 'delayed';
}
