/**
 * The catalog interface for protocol adapters whose clients poll: read a service at a revision, get
 * the changes since, and wait for the next change. Implementations are backed by a member's tree or
 * by saved instance lists.
 */
import type { Instance } from '../model/instance.js';
import type { Freshness } from '../model/reader-lag.js';
import type { VersionPolicy } from '../model/split.js';
import type { InstanceChange } from './instance-changes.js';
import type { SettingsView } from './service-view.js';

/**
 * A snapshot of one service's instances and settings, limited to what the requesting client may
 * read. Invariant: it reflects all changes up to `revision`, so the instances of an ended session
 * are never partly removed.
 */
export interface ServiceState {
  /**
   * The instances in registration order. The array keeps its identity until the instances or the
   * settings change.
   */
  readonly instances: readonly Instance[];
  readonly settings: SettingsView;
  readonly revision: number;
  /**
   * The revision of the service's last change, at least 1. A client passes it back to wait for the
   * next change.
   */
  readonly lastChangeRevision: number;
  /**
   * Identifies the cluster epoch (the history that revisions belong to). It changes when the
   * cluster is restored from a backup.
   */
  readonly clusterEpoch: string;
  /**
   * The time since the state was last known to be current. It is set while an agent's state is stale,
   * and while the copies of the region that the lookup names are unconfirmed.
   */
  readonly staleMs?: number;
  /**
   * Set if ACLs hide anything from the client. It identifies the hidden instances, because a change
   * of a role can change the list without changing `lastChangeRevision`.
   */
  readonly hiddenKey?: string;
  /**
   * Returns the changes after a revision, in order. Returns undefined if the revision is too old or
   * from another cluster epoch; the caller must then use the full instance list.
   */
  since(revision: number): readonly InstanceChange[] | undefined;
}

/** A consistent snapshot, at one revision, of all services that the requesting client may read. */
export interface CatalogState {
  /** The services that have instances, sorted by name. Each list is in registration order. */
  readonly services: ReadonlyMap<string, readonly Instance[]>;
  /**
   * The traffic splits, by service name. Whenever a split changes, the `services` map is also
   * replaced, so callers can detect any change by comparing that map's identity.
   */
  readonly versionPolicies: ReadonlyMap<string, VersionPolicy>;
  readonly revision: number;
  /** The revision of the last change to any instance or service settings, at least 1. */
  readonly lastChangeRevision: number;
  readonly clusterEpoch: string;
  /** Identifies the client if it may read only a part of the catalog. */
  readonly readerKey?: string;
  /** See `ServiceState.staleMs`. */
  readonly staleMs?: number;
}

export interface CatalogReadOptions {
  /** If true, a client that may read none of the services gets an empty catalog, not DENIED. */
  readonly allowsEmpty?: boolean;
}

export interface CatalogWaitOptions extends CatalogReadOptions {
  /**
   * The `lastChangeRevision` that the client already has. A value above the current one comes from
   * another cluster or epoch, and the wait returns immediately.
   */
  readonly after: number;
  readonly waitMs: number;
  /** Aborts the wait. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * A principal with the region that its lookup names, as in `InstanceFilter.region`. The lookup can
 * then fail with the errors of `RegionReader.resolve`.
 */
export type InRegion<Principal> = Principal & { readonly region?: string | undefined };

export interface CatalogReader<Principal> {
  /**
   * Returns a service's current state. It never substitutes an empty list for missing data: it
   * rejects with a RollcallError while nothing is known, as just after a start, or if the client
   * may not read the service. Without a leader, it returns the last known state.
   */
  read(
    service: string,
    principal: InRegion<Principal>,
    freshness: Freshness,
  ): Promise<ServiceState>;
  /**
   * Resolves with the service's state when it changes, or with the unchanged state when the wait
   * times out. A reader that waits has the freshness `stream`.
   */
  waitForChange(
    service: string,
    principal: InRegion<Principal>,
    wait: CatalogWaitOptions,
  ): Promise<ServiceState>;
  /**
   * Returns every service that the client may read, for protocols that fetch the whole catalog at
   * once.
   */
  readAll(
    principal: InRegion<Principal>,
    freshness: Freshness,
    options?: CatalogReadOptions,
  ): Promise<CatalogState>;
  waitForAnyChange(principal: InRegion<Principal>, wait: CatalogWaitOptions): Promise<CatalogState>;
}
