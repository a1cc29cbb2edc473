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
  /** The lag that the protocol's clients have even if they poll more often. */
  readonly minLagMs?: number;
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
}
