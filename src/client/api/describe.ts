/** What the SDK holds, in plain values for logs, tests and people, and how far it can be relied on at this moment. Types only. */
import type { BreakerState, InstanceHealth } from './balancing.js';

/** All that a client holds at this moment. */
export interface ClientDescription {
  readonly state: ClientState;
  readonly endpoints: readonly {
    readonly endpoint: string;
    /** `current`: in use. `standby`: connected, in reserve. `idle`: not connected. `failing`: could not be reached lately. */
    readonly use: 'current' | 'standby' | 'idle' | 'failing';
    readonly lastError: string | undefined;
  }[];
  /** The highest revision seen. */
  readonly revision: number;
  /** The history that this revision belongs to: it changes when the cluster is replaced or recovered. */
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
  /** Changes sent and not answered. */
  readonly pending: number;
}

/** A registration that this client keeps. */
export interface RegistrationDescription {
  readonly service: string;
  readonly id: string;
  readonly state: RegistrationState;
  readonly url: string;
  /** Why this address was chosen, for people. */
  readonly addressReason: string;
  readonly reason: string | undefined;
}

/** A view of a service that this client keeps. */
export interface DiscoveryDescription {
  readonly service: string;
  readonly state: DiscoveryState;
  readonly ageMs: number;
  readonly revision: number;
  readonly balancer: string;
  /** Breaker of the service as a whole. */
  readonly breaker: BreakerState;
  /** So few instances are healthy that all are used. */
  readonly isPanic: boolean;
  /** With `failover`: the id or role that is used now; otherwise empty. */
  readonly tier: string;
  /** The instances, with their health as seen by this client. */
  readonly instances: readonly (InstanceHealth & {
    readonly url: string;
    readonly state: string;
    /** It timed out or was restored from a backup. It may be called, but does not count as UP. */
    readonly suspect: boolean;
  })[];
}

/** A watch that this client keeps. */
export interface WatchDescription {
  readonly path: string;
  readonly scope: string;
  readonly revision: number;
  readonly isLive: boolean;
  /** Events that the reader has not read yet. */
  readonly buffered: number;
}

/** IDLE until the first call; DEGRADED: was READY and is looking for a member again. */
export type ClientState = 'IDLE' | 'CONNECTING' | 'READY' | 'DEGRADED' | 'CLOSED';

/** SUSPENDED: no answer lately, the session may be gone. LOST: it is, for good. */
export type SessionState = 'CONNECTED' | 'SUSPENDED' | 'LOST' | 'CLOSED';

/**
 * REPLACED: another registration took the id. DEREGISTERED: someone removed it. Both are final; the
 * SDK does not fight back. SUSPENDED: registered, but the cluster has not answered lately.
 */
export type RegistrationState =
  | 'REGISTERING'
  | 'REGISTERED'
  | 'SUSPENDED'
  | 'REPLACED'
  | 'DEREGISTERED'
  | 'FAILED'
  | 'CLOSED';

/** How far a view can be trusted. STALE keeps its list; CONFIRMED_EMPTY was read from a quorum. */
export type DiscoveryState = 'PENDING' | 'LIVE' | 'STALE' | 'CONFIRMED_EMPTY' | 'CLOSED';
