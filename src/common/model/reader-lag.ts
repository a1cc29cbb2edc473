/** How late the readers of instance lists see a change. `catalog/drain-wait.ts` acts on it. */

/**
 * How a reader stays up to date. Every read of instances declares one.
 *
 * - `stream`: it is notified of each change at once.
 * - `inspection`: it calls none of the instances later, like the web UI or Prometheus.
 */
export type Freshness = 'stream' | 'inspection' | Polling | Throttling;

interface LaggingReader {
  /** The protocol's name as operators know it, such as "Consul". */
  readonly protocol: string;
  readonly userAgent?: string | undefined;
}

/** A reader that sees a change at its next read. */
export interface Polling extends LaggingReader {
  readonly type: 'poll';
  /** Any object that is the same for all reads on one connection, and lives no longer than it. */
  readonly connection?: object | undefined;
  /**
   * Set if the client always caches. Returns its lag, including caches that no server can measure.
   * The interval is 0 at a first read, and undefined if it cannot be measured.
   */
  readonly estimateLagMs?: (intervalMs: number | undefined) => number;
}

/** A reader that waits for changes, which the server sends up to `lagMs` late. */
export interface Throttling extends LaggingReader {
  readonly type: 'throttled';
  readonly lagMs: number;
}

/**
 * The instances that a reader gets: only the cluster's own (`local`), those that a failover selects
 * (`default`), or those of other regions at its request (`named`).
 */
export const LAG_SCOPES = ['local', 'default', 'named'] as const;
export type LagScope = (typeof LAG_SCOPES)[number];

/** The record that members, agents, region links and `rollcall render` exchange. */
export interface Lag {
  /** The root of the namespace. A member replaces that of a client's report with the client's. */
  readonly root: string;
  /** Undefined for a reader of all services of the namespace. */
  readonly service: string | undefined;
  readonly scope: LagScope;
  /** The time after which the reader has seen a change. */
  readonly lagMs: number;
  /** The remaining life of this record. */
  readonly ttlMs: number;
  /** Describes the reader to an operator. */
  readonly reader: string;
  /** True if the reader always caches the list of instances, so a drain waits for its whole lag. */
  readonly isCaching?: boolean;
}

/** The lags in a member's status message. */
export interface SharedLags {
  /** The longest lags that the member knows of. A link rejects a status without them. */
  readonly readerLags?: readonly Omit<Lag, 'isCaching'>[] | undefined;
  /** The number of lags at the start of `readerLags` whose readers always cache. */
  readonly cachingLagCount?: number | undefined;
}

/** A reader whose lag exceeds the drain wait. If it keeps its list, it calls stopped servers. */
export interface CutOffReader {
  /** Describes the reader. Empty unless the caller may operate the service. */
  readonly reader: string;
  /** The time in milliseconds after which the reader has seen a change. */
  readonly lagMs: number;
  /** The time in milliseconds that a draining instance of the service waits. */
  readonly drainWaitMs: number;
}
