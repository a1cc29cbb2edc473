/**
 * Public types for the SDK's states and for its `describe()` methods, which return plain-data
 * snapshots for logs, tests and debugging.
 */
import type { BreakerState, ObservedHealth } from './balancing.js';

/** Snapshot of a client's endpoints, sessions, registrations, discovery views and watches. */
export interface ClientDescription {
  readonly state: ClientState;
  readonly endpoints: readonly {
    readonly endpoint: string;
    /**
     * How the endpoint is used: `current` (active), `idle` (not
     * connected) or `failing` (recently unreachable).
     */
    readonly use: 'current' | 'idle' | 'failing';
    readonly lastError: string | undefined;
  }[];
  /** The highest revision that this client has seen. */
  readonly revision: number;
  /** The cluster epoch of `revision`. It changes when the cluster is replaced or recovered. */
  readonly clusterEpoch: string;
  readonly sessions: readonly SessionDescription[];
  readonly registrations: readonly RegistrationDescription[];
  readonly discoveries: readonly DiscoveryDescription[];
  readonly watches: readonly WatchDescription[];
}

/** A session that this client keeps alive. */
export interface SessionDescription {
  readonly id: number;
  readonly state: SessionState;
  readonly timeoutMs: number;
  readonly graceMs: number;
  /** Time since the cluster last confirmed the session. */
  readonly ageMs: number;
  /** Number of writes that were sent and are still awaiting a response. */
  readonly pending: number;
}

/** Snapshot of a registration that this client maintains. */
export interface RegistrationDescription {
  readonly service: string;
  readonly id: string;
  readonly state: RegistrationState;
  readonly url: string;
  /** Human-readable explanation of why this address was chosen. */
  readonly addressReason: string;
  readonly reason: string | undefined;
}

/** Snapshot of this client's cached instance list and load-balancer state for one service. */
export interface DiscoveryDescription {
  readonly service: string;
  readonly state: DiscoveryState;
  readonly ageMs: number;
  readonly revision: number;
  readonly policy: string;
  /** State of the circuit breaker for the whole service. */
  readonly breaker: BreakerState;
  /** True in panic mode: no instance is healthy, so all are used. */
  readonly isPanic: boolean;
  /**
   * The active failover tier (an instance ID or role), or empty if `failover` is not configured.
   */
  readonly tier: string;
  /** The instances, with their health as seen by this client. */
  readonly instances: readonly (ObservedHealth & {
    readonly url: string;
    readonly state: string;
    /**
     * True if the instance timed out or was restored from a backup. It may be called, but does not
     * count as UP.
     */
    readonly suspect: boolean;
  })[];
}

/** Snapshot of one of this client's open watches. */
export interface WatchDescription {
  readonly path: string;
  readonly scope: string;
  readonly revision: number;
  readonly isLive: boolean;
  /** Number of buffered events that the consumer has not read yet. */
  readonly buffered: number;
}

/**
 * Connection state of a client. It is IDLE until the first call, and DEGRADED while it reconnects
 * after having been READY.
 */
export type ClientState = 'IDLE' | 'CONNECTING' | 'READY' | 'DEGRADED' | 'CLOSED';

/**
 * State of a session. SUSPENDED means that the cluster has not responded recently and the session
 * may have expired. LOST is final.
 */
export type SessionState = 'CONNECTED' | 'SUSPENDED' | 'LOST' | 'CLOSED';

/**
 * State of a registration.
 *
 * - REGISTERING: not registered yet, or the registration may have expired. The SDK keeps trying.
 * - SUSPENDED: registered, but the cluster has not responded recently.
 * - REPLACED: another registration took over the ID. The SDK registers again once the ID is free.
 * - DEREGISTERED: an operator or another client removed the instance. This is final.
 */
export type RegistrationState =
  'REGISTERING' | 'REGISTERED' | 'SUSPENDED' | 'REPLACED' | 'DEREGISTERED' | 'FAILED' | 'CLOSED';

/**
 * Freshness of a client's cached instance list. While STALE, the client keeps its last known list.
 * CONFIRMED_EMPTY means that a quorum read found no instances.
 */
export type DiscoveryState = 'PENDING' | 'LIVE' | 'STALE' | 'CONFIRMED_EMPTY' | 'CLOSED';
