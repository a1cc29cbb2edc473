/** Generated from proto/rollcall/v1/coordination.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';
import type { ErrorDetail } from './errors.js';
import type { Heartbeat } from './tree.js';

/**
 * Each stream is one place in a queue. The place belongs to the secret in the first message, so a
 * client keeps it by sending that message to any member before its lease ends.
 */
export type Coordination = {
  /** Waits for a lock, a permit or leadership, and holds it. Or holds an ephemeral node. */
  readonly Hold: Method<HoldRequest, HoldResponse>;
  /** Joins a group, and shares keys with its other participants. */
  readonly Participate: Method<ParticipateRequest, ParticipateResponse>;
  /**
   * Lists locks, semaphores, elections and groups with their holders and waiters, also those of
   * Consul's and ZooKeeper's clients. It omits those that the caller may not read.
   */
  readonly Queues: Method<QueuesRequest, QueuesResponse>;
};

export interface LeaseRequest {
  /**
   * In the first message: 16 to 64 random bytes. Use them for one place, and repeat them when you
   * reconnect.
   */
  readonly secret: Uint8Array;
  /**
   * In the first message: the time without a renewal after which the place is lost, from 2000 to
   * 600000. Default (0): 10000.
   */
  readonly timeoutMs: number;
  /** In the first message: describes the client to operators, in at most 256 bytes. */
  readonly label: string;
  /**
   * A number above all earlier ones, such as the client's monotonic clock in milliseconds. Send one
   * in the first message, and then five times per timeout.
   */
  readonly renewal: number;
  /** Gives the place up, with all its keys. Stop the work first. The stream then ends with OK. */
  readonly leave: boolean;
}

/**
 * Nothing that the client holds passes on until `duration_ms` after it *sent* this renewal, unless
 * an operator intervenes. The client must stop its work at that time, by its own monotonic clock.
 */
export interface Lease {
  readonly renewal: number;
  /** The timeout, less an allowance for clocks that run at different rates. */
  readonly durationMs: number;
}

export const HoldKind = {
  /** A lock. */
  UNSPECIFIED: 0,
  LOCK: 1,
  SEMAPHORE: 2,
  ELECTION: 3,
  /**
   * An ephemeral node at `path`, which waits for nothing. The stream fails with NODE_EXISTS if the
   * path is taken. Missing parents are created as persistent nodes, and `value` has no default.
   */
  NODE: 4,
} as const;

/** After the first message, only `lease` is read. */
export interface HoldRequest {
  /** The path of the lock, semaphore or election. Missing parents are created. */
  readonly path: string;
  /** The data of the client's node, such as a leader's address. Default: the label. */
  readonly value: Uint8Array;
  readonly lease: LeaseRequest | undefined;
  /** If not 0, the member sends a message at least this often. At least 250. */
  readonly heartbeatIntervalMs: number;
  readonly kind: number;
  /** For a semaphore: the number of permits, from 1 to 1000. */
  readonly limit: number;
  /** For a node: appends a sequence number to its name, as in `CreateRequest`. */
  readonly sequential: boolean;
}

/** Every message but a heartbeat has the whole state. */
export interface HoldResponse {
  readonly lease: Lease | undefined;
  /** The path of the client's node. */
  readonly node: string;
  /** Increases with each new holder. If it changes after a reconnection, the earlier place is lost. */
  readonly fencingToken: number;
  readonly isHolding: boolean;
  /** Shows only that the member runs. It does not extend the lease. */
  readonly heartbeat: Heartbeat | undefined;
  /** Set in the first message that is not a heartbeat. */
  readonly clusterEpoch: string;
}

/** After the first message, only `lease` and `keys` are read. */
export interface ParticipateRequest {
  /** The path of the group. Missing parents are created. */
  readonly path: string;
  /** What the other participants see, such as an address. Default: the label. */
  readonly value: Uint8Array;
  readonly lease: LeaseRequest | undefined;
  /** If not 0, the member sends a message at least this often. At least 250. */
  readonly heartbeatIntervalMs: number;
  readonly keys: ShareRequest | undefined;
}

export interface ParticipateResponse {
  /** Set in every message but a heartbeat. */
  readonly lease: Lease | undefined;
  /** The name of the participant's node. */
  readonly participant: string;
  /** Absent if only the lease has changed. */
  readonly keys: ShareResponse | undefined;
  /** Shows only that the member runs. It does not extend the lease. */
  readonly heartbeat: Heartbeat | undefined;
  /** Set in the first message that is not a heartbeat. */
  readonly clusterEpoch: string;
}

/** A participant's message about its keys. Every field is optional. */
export interface ShareRequest {
  /**
   * Replaces the keys that the participant is willing to own. A new stream starts without any, so
   * set it in the first message.
   */
  readonly offer: KeyOffer | undefined;
  /**
   * Keys that no longer run, and that the client will never run again with that token. Only this
   * releases a key while the session lives.
   */
  readonly stopped: readonly KeyToken[];
  /** Replaces the keys that are reported to operators as failing. It changes no owner. */
  readonly failing: KeyFailures | undefined;
  /** If nonzero, a number that `ShareResponse.applied` repeats. It must increase. */
  readonly sequence: number;
}

export interface KeyOffer {
  /**
   * At most 10000 keys of 1 to 255 bytes, and 1 MiB in all when percent-encoded. Offer none to hand
   * all keys over.
   */
  readonly keys: readonly string[];
}

export interface KeyToken {
  readonly key: string;
  /** Increases with each new owner of the key. */
  readonly fencingToken: number;
}

export interface KeyFailures {
  /** The first 100 are recorded. */
  readonly keys: readonly KeyFailure[];
}

export interface KeyFailure {
  readonly key: string;
  /** The first 256 bytes are recorded. */
  readonly error: string;
}

export interface ShareResponse {
  /**
   * True in the first response of a stream, which names all of the participant's keys. A key and
   * token that it does not name is lost.
   */
  readonly isComplete: boolean;
  /**
   * Keys to run. A token that the client has already started is not started again: it keeps
   * running, or the client confirms again that it has stopped.
   */
  readonly start: readonly KeyToken[];
  /** Keys to stop and then to confirm in `stopped`, even if they never ran. Their next owners wait. */
  readonly stop: readonly KeyToken[];
  /** Like `stop`, but an operator has deleted their nodes, so their next owners do not wait. */
  readonly lost: readonly KeyToken[];
  /**
   * If nonzero, the offer and the confirmations up to this `sequence` are stored, and all stops that
   * follow from a shorter list have been sent.
   */
  readonly applied: number;
  /**
   * Why the member cannot write the participant's nodes, such as a quota. It keeps trying, and sends
   * a response without an error when it succeeds.
   */
  readonly error: ErrorDetail | undefined;
}

export interface QueuesRequest {
  /** The subtree to search. Default: the whole tree. */
  readonly path: string;
  readonly consistency: number;
  readonly minRevision: number;
  /** Pagination cursor: the `next_after` of the previous response. */
  readonly after: string;
  /** If true, selects only the queue at `path` itself. */
  readonly isExact: boolean;
  /** If set, selects the groups that have this key, and only this key of each. */
  readonly key: string;
  /**
   * If set, selects the queues with this text, in any case, in their path, in a contender's host,
   * client or value, or in a key. Of a group's keys, it selects those that have the text.
   */
  readonly find: string;
  /** If true, selects only the groups with a key that has had no running owner for a minute. */
  readonly hasUnservedKeys: boolean;
  /** The most contenders to return for each queue. Default (0): all. */
  readonly contenderLimit: number;
  /** The most keys to return for each group, up to 20000 and 2 MiB. Default: 0. */
  readonly keyLimit: number;
}

export interface QueuesResponse {
  /**
   * Sorted by path. The last queue of a page may be the first of the next. A page may be empty
   * although others follow.
   */
  readonly queues: readonly Queue[];
  readonly revision: number;
  /** Cursor for the next page, or empty on the last page. */
  readonly nextAfter: string;
  /** True if the caller's roles let it read only a part of the subtree. */
  readonly isPartial: boolean;
}

/** A lock, a semaphore, an election or a group. Times are Unix milliseconds by the leader's clock. */
export interface Queue {
  readonly path: string;
  /** "lock", "semaphore", "election" or "group". */
  readonly kind: string;
  /** The number of permits of a semaphore, or 0 if its nodes do not declare one. */
  readonly limit: number;
  /** The number of holders, leaders or participants. */
  readonly holderCount: number;
  readonly waiterCount: number;
  /** The holders, and then the waiters, each in the order of joining. */
  readonly contenders: readonly Contender[];
  /** True if `contenders` follow those of the previous page. Otherwise they replace them. */
  readonly isContinued: boolean;
  /** Set for the lock of a periodic job. */
  readonly lastRun: LastRun | undefined;
  /** Set for a group, unless an ACL hides its keys. */
  readonly keyCounts: KeyCounts | undefined;
  /** The requested keys. An exact match comes first, and then those without a running owner. */
  readonly keys: readonly KeyStatus[];
  /** The number of keys that match the request, whether or not `keys` has them all. */
  readonly matchingKeys: number;
}

/** A client's place in a queue. */
export interface Contender {
  /** The path of its node. */
  readonly node: string;
  /**
   * "holding", "leading", "waiting" or "joined". Or "delayed" if a Consul session has ended, and
   * its lock-delay still blocks the lock.
   */
  readonly state: string;
  /** True for a reader of a read-write lock. */
  readonly isShared: boolean;
  /** The number of permits that it has declared for a semaphore, otherwise 0. */
  readonly limit: number;
  readonly session: number;
  readonly host: string;
  /** The label of its client. Without the permission `operate /`, it is known only from the node. */
  readonly client: string;
  /** The first 1024 bytes of its value. Rollcall's own locks and permits have none. */
  readonly value: string;
  /** When it joined the queue. For a Consul key, when that was last written. */
  readonly since: number;
  /** The number of keys that a participant owns. */
  readonly keyCount: number;
  /** The participant's first 100 keys that have not stopped 10 s after they had to. */
  readonly stuckKeys: readonly string[];
  /** The participant's first 100 keys whose work keeps failing. */
  readonly failingKeys: readonly KeyFailure[];
}

export interface LastRun {
  /** "running", "succeeded", "failed", or "interrupted" by a crash, a shutdown or a lost lock. */
  readonly state: string;
  readonly host: string;
  readonly client: string;
  readonly startedAt: number;
  /** 0 while the job runs, and if it could not record its end. */
  readonly endedAt: number;
  /** The code or name of the error of a failed run. */
  readonly error: string;
}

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

export interface KeyStatus {
  readonly key: string;
  /** "owned", or else "stuck", "failing" or "unowned", in which it has no running owner. */
  readonly state: string;
  /** The ID of the participant that owns it, which is the name of that participant's node. */
  readonly owner: string;
  /** The host of that participant. */
  readonly host: string;
  /** 0 if the key has no owner. */
  readonly fencingToken: number;
  /** When an owned key got its owner. Any other has had no running owner since then at least. */
  readonly since: number;
  /** True if it has had no running owner for a minute. */
  readonly isUnserved: boolean;
  /** The last error of a failing key. */
  readonly error: string;
}
