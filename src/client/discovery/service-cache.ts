/**
 * Client-side cache of one service: its instance list, revision, settings, freshness state and age.
 * It keeps the last known instances through any loss of connection. `reduceCacheState` decides
 * which source the list comes from. Load balancing is done elsewhere.
 *
 * A new cache stays PENDING until the cluster has supplied a current list, has denied it, or
 * `StaleListDelay` allows a stale one. A list from a member that has had no leader since it started
 * never introduces a primary.
 */

import { isCompatibleEpoch, isSameCluster } from '../../common/catalog/epoch-compare.js';
import type { InstanceChange } from '../../common/catalog/instance-changes.js';
import { toPreselectedFilter, withFailover } from '../../common/catalog/region-view.js';
import { withoutUnconfirmedClaims } from '../../common/catalog/roles.js';
import { isRoutable, isStandby } from '../../common/catalog/routing.js';
import {
  ServiceNodes,
  type ServiceView,
  UNSET_SETTINGS,
} from '../../common/catalog/service-view.js';
import { unreachable } from '../../common/lib/assert.js';
import { memoizeWeak } from '../../common/lib/collections/group-by.js';
import type { Cancel } from '../../common/lib/environment.js';
import { isRollcallError, type RollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import { hasReason } from '../../common/model/instance-status.js';
import { RESTORED_SESSION_MS } from '../../common/model/limits.js';
import { compareByCreation } from '../../common/model/node.js';
import { AuthErrorTracker } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import type { TreeWatch } from '../core/watch.js';
import type * as api from '../types.js';
import type { DiscoveryState, RevisionNumber } from '../types.js';
import type { CachedInstanceList, CacheHandle, InstanceListCache } from './disk-cache.js';
import { QuorumRead } from './quorum-read.js';
import { StaleListDelay, type StaleListDelayDeps } from './stale-list-delay.js';

export interface ServiceCacheDeps extends StaleListDelayDeps {
  /** Watches the node at `path` and all of its descendants. */
  watch(path: string, signal: AbortSignal | undefined): TreeWatch;
  /** Reads the service's instances with a linearizable read. */
  read(service: string): Promise<api.InstanceList>;
  readonly log: api.ClientLogger;
  /** The disk cache for last known instances, if one is configured. */
  readonly diskCache?: InstanceListCache | undefined;
}

/** Internal listener of the cache. It is notified before the subscribers of `snapshots`. */
export interface ServiceCacheListener {
  onSettings(settings: api.ServiceSettingsView): void;
  /** Called when the instance list has changed. */
  onInstances(): void;
  onEnd(): void;
}

/**
 * After the cluster is restored from a backup, the client prefers its own earlier instance list for
 * a while. A list from the disk cache qualifies only up to this age, because its instances may
 * since have been replaced.
 */
const DISK_CACHE_MAX_AGE_MS = 600_000;
/**
 * After the client switches to a replacement cluster, time allowed for live servers to re-register.
 * Only then is an empty instance list confirmed with a quorum read.
 */
const REREGISTER_GRACE_MS = 3_000;

const NO_LIST: api.InstanceList = { instances: [], revision: 0 };

export class ServiceCache {
  /**
   * The published instance list and state. It updates when either changes, and closes with the
   * cache.
   */
  readonly snapshots: ObservableValue<api.InstanceSet>;
  readonly #service: string;
  readonly #needsProtocolData: boolean;
  readonly #needsChanges: boolean;
  readonly #deps: ServiceCacheDeps;
  readonly #listener: ServiceCacheListener;
  /** The service's nodes as received from the watch. */
  readonly #nodes: ServiceNodes;
  readonly #view: ServiceView;
  readonly #watch: TreeWatch;
  /** The quorum read that confirms that the service has no instances. */
  readonly #emptyCheck: QuorumRead<api.InstanceList>;
  readonly #diskCacheHandle: CacheHandle | undefined;
  #settings: api.ServiceSettingsView = UNSET_SETTINGS;
  /**
   * The settings at the time of the last published snapshot. Subscribers may depend on them, so a
   * change publishes a new snapshot.
   */
  #publishedSettings = this.#settings;
  #cacheState: CacheState = INITIAL_CACHE_STATE;
  /** The list of the latest snapshot, even if that snapshot was withheld. */
  #lastList = NO_LIST;
  /** True once the disk cache or a member has supplied a list that a leader had confirmed. */
  #hasConfirmedSource = false;
  /** True while the watch's latest data is from a member that no leader has confirmed. */
  #isViewUnconfirmed = false;
  /** The latest list from any other source, including the disk cache. */
  #confirmedInstances: readonly Instance[] = [];
  /** Returns the same array for the same lists, because its identity signals a change. */
  readonly #withoutUnconfirmedClaims = memoizeWeak((confirmed: readonly Instance[]) =>
    memoizeWeak((instances: readonly Instance[]) => withoutUnconfirmedClaims(instances, confirmed)),
  );
  readonly #staleListDelay: StaleListDelay;
  /** Time at which the list was last known to be current. */
  #currentAtMs: number;
  /** The error that ended the watch, if it failed. */
  failure: RollcallError | undefined;
  readonly #authErrors: AuthErrorTracker;

  constructor(
    deps: ServiceCacheDeps,
    options: api.DiscoverOptions & { readonly service: string },
    listener: ServiceCacheListener,
  ) {
    const { service, filter, signal } = options;
    this.#service = service;
    this.#needsProtocolData = options.withProtocolData === true;
    this.#needsChanges = options.withChanges === true;
    this.#deps = deps;
    this.#listener = listener;
    this.#authErrors = new AuthErrorTracker(deps.log, { service });
    this.#nodes = new ServiceNodes(service, toPreselectedFilter(filter));
    this.#view = this.#nodes.view;
    this.#currentAtMs = deps.time.nowMs();
    this.#emptyCheck = new QuorumRead({
      time: deps.time,
      read: () => deps.read(service),
      onError: (error) => filter?.region && this.#onRegionReadError(error),
      onResult: (list) => this.#onRead(list),
      isNeeded: () => this.#needsEmptyCheck,
    });
    this.snapshots = new ObservableValue(this.#recordSnapshot());
    this.#diskCacheHandle = deps.diskCache?.open({
      service,
      filter,
      getSnapshot: () => this.#getListForDiskCache(),
    });
    this.#diskCacheHandle
      ?.load()
      .then((cachedList) => cachedList && this.#onDiskCacheLoaded(cachedList));
    this.#staleListDelay = new StaleListDelay(deps, () => this.#publishWithheldList());
    this.#watch = deps.watch(this.#nodes.path, signal);
    this.#watch.deliverTo({
      onEvent: (event) => this.#onEvent(event),
      onDenied: (error) => this.#onDenied(error),
      onEnd: (error) => this.#onEnd(error),
    });
  }

  get instances(): readonly Instance[] {
    return this.snapshots.value.instances;
  }

  get revision(): number {
    return this.#isWithheld ? 0 : this.#sourceList.revision;
  }

  get settings(): api.ServiceSettingsView | undefined {
    return this.#cacheState.source.type === 'none' || this.#isWithheld ? undefined : this.#settings;
  }

  get state(): api.DiscoveryState {
    if (this.#isCurrent) this.#watch.checkStaleness();
    return this.#isWithheld ? 'PENDING' : toDiscoveryState(this.#cacheState);
  }

  get ageMs(): number {
    if (this.#isCurrent) this.#watch.checkStaleness();
    return this.#isCurrent ? 0 : Math.max(0, this.#deps.time.nowMs() - this.#currentAtMs);
  }

  async close(): Promise<void> {
    await this.#watch.close();
    this.#onEnd(undefined);
  }

  get #isCurrent(): boolean {
    const state = toDiscoveryState(this.#cacheState);
    return state === 'LIVE' || state === 'CONFIRMED_EMPTY';
  }

  get #mayBePartial(): boolean {
    return this.#isFromCluster && !this.#hasConfirmedSource && !this.#cacheState.hasSeenLeader;
  }

  get #isWithheld(): boolean {
    return this.#staleListDelay.isActive && toDiscoveryState(this.#cacheState) === 'STALE';
  }

  #publishWithheldList(): void {
    if (toDiscoveryState(this.#cacheState) !== 'STALE') return;
    this.#publishedSettings = this.#settings;
    this.#listener.onInstances();
    this.snapshots.set(this.#recordSnapshot());
  }

  #dispatch(event: CacheEvent): void {
    this.#cacheState = reduceCacheState(this.#cacheState, event);
    if (this.#isCurrent || this.#cacheState.isClosed) this.#staleListDelay.stop();
  }

  /** Handles a permission error. The cached list is kept and becomes STALE as it ages. */
  #onDenied(error: RollcallError): void {
    if (this.#authErrors.lastError !== undefined || this.#cacheState.isClosed) return;
    this.#staleListDelay.expire();
    this.#authErrors.recordIfAuthError(error);
    this.snapshots.set(this.#recordSnapshot());
  }

  #onEvent(event: api.WatchEvent): void {
    // Any event but `stale` proves that access is granted. `stale` only means that there is no
    // leader.
    if (event.type !== 'stale') this.#authErrors.clear();
    switch (event.type) {
      case 'snapshot':
        this.#onSnapshot(event);
        return;
      case 'change':
        this.#onChanges(event.changes, event.revision);
        return;
      case 'live':
        this.#view.confirm(event.revision);
        this.#isViewUnconfirmed = false;
        this.#dispatch({ type: 'live' });
        this.#dropDiskList();
        this.#publish();
        return;
      case 'stale':
        if (this.#isCurrent) this.#currentAtMs = this.#deps.time.nowMs() - event.ageMs;
        this.#dispatch({ type: 'stale' });
        this.#staleListDelay.onStale(event.ageMs);
        this.#publish();
        return;
      default:
        unreachable(event);
    }
  }

  #onDiskCacheLoaded(cachedList: CachedInstanceList): void {
    const wasPartial = this.#mayBePartial;
    if (wasPartial) this.#confirmedInstances = cachedList.instances;
    this.#hasConfirmedSource = true;
    this.#dispatch({ type: 'saved', cachedList, isBehind: this.#isBehind(cachedList) });
    if (wasPartial && this.#isFromCluster && !this.#isWithheld) this.#publishWithheldList();
    if (this.#cacheState.isClosed || this.#cacheState.source.type !== 'saved') return;
    const { time } = this.#deps;
    this.#currentAtMs = time.nowMs() - Math.max(0, time.wallMs() - cachedList.currentAt);
    this.#applySettings(cachedList.settings);
    const snapshot = this.#recordSnapshot();
    // The connection may already know of an outage, which ends the wait.
    if (this.#isWithheld) return this.#watch.checkStaleness();
    this.#listener.onInstances();
    this.snapshots.set(snapshot);
  }

  /**
   * Handles a watch snapshot. If it has no instances but the previous list had some, the previous
   * list stays published until a quorum read confirms that the service is empty.
   */
  #onSnapshot(event: api.WatchEvent & { readonly type: 'snapshot' }): void {
    const { clusterEpoch } = this.#sourceList;
    this.#isViewUnconfirmed = this.#watch.isMemberUnconfirmed;
    this.#hasConfirmedSource ||= !this.#isViewUnconfirmed;
    const isDifferentCluster = !isSameCluster(clusterEpoch, event.clusterEpoch);
    const isEmptied = this.#nodes.replace(event);
    const isRestoreActive = this.#detectRestore(clusterEpoch, event.epochAgeMs);
    this.#refreshSettings();
    if (isRestoreActive) return this.#publish();
    if (this.#cacheState.source.type === 'saved') this.#dropDiskListIfCaughtUp();
    else
      this.#dispatch({
        type: 'watched',
        emptiedAt: isEmptied ? this.#emptiedAtRevision : undefined,
      });
    if (isDifferentCluster && this.#cacheState.source.type === 'unconfirmed')
      this.#emptyCheck.start(REREGISTER_GRACE_MS);
    this.#publish();
  }

  /**
   * Detects that the cluster was recently restored from a backup or from a lagging member. Returns
   * true while the client's earlier instance list takes precedence over the restored data.
   * `previousEpoch` is the cluster epoch of the published list.
   */
  #detectRestore(previousEpoch: string | undefined, epochAgeMs = 0): boolean {
    const isSameEpoch = isCompatibleEpoch(previousEpoch, this.#view.clusterEpoch);
    const { source } = this.#cacheState;
    if (source.type === 'restored') {
      if (isSameEpoch) return true;
      source.preRestoreList.stop();
    }
    const isRestored =
      !isSameEpoch &&
      (isSameCluster(previousEpoch, this.#view.clusterEpoch) ||
        this.#view.instances.some((it) => hasReason(it, 'restored')));
    const isCacheTooOld = source.type === 'saved' && this.ageMs > DISK_CACHE_MAX_AGE_MS;
    if (!isRestored || isCacheTooOld || this.#lastList.instances.length === 0) return false;
    // Servers have been registering again since the cluster resumed, even if this client was away.
    const remainingMs = RESTORED_SESSION_MS - epochAgeMs;
    if (remainingMs <= 0) return false;
    const cancelExpiry = this.#deps.time.after(remainingMs, () => {
      this.#switchToWatch();
      this.#publish();
    });
    const preRestoreList = new PreRestoreList(this.#lastList.instances, cancelExpiry);
    this.#dispatch({ type: 'restored', preRestoreList });
    return true;
  }

  /**
   * The revision at which the watch reported no instances, while the client still publishes its
   * previous non-empty list pending a quorum read. Otherwise undefined.
   */
  get #emptiedAtRevision(): api.RevisionNumber | undefined {
    const isEmpty = this.#view.instances.length === 0;
    return isEmpty && this.#lastList.instances.length > 0 ? this.#view.revision : undefined;
  }

  /**
   * Returns true if the watch has not yet reached the revision of the disk-cached instance list,
   * typically because the member has just started.
   */
  #isBehind({ revision, clusterEpoch }: CachedInstanceList): boolean {
    return (
      isCompatibleEpoch(this.#view.clusterEpoch, clusterEpoch) && this.#view.revision < revision
    );
  }

  #dropDiskListIfCaughtUp(): boolean {
    const { source } = this.#cacheState;
    const isCaughtUp = source.type === 'saved' && !this.#isBehind(source.cachedList);
    if (isCaughtUp) this.#dropDiskList();
    return isCaughtUp;
  }

  #dropDiskList(): void {
    if (this.#cacheState.source.type !== 'saved') return;
    this.#switchToWatch();
    this.#applySettings(this.#nodes.settings);
  }

  /** Switches the source of the published list to the watch. */
  #switchToWatch(): void {
    this.#dispatch({ type: 'watched', emptiedAt: this.#emptiedAtRevision });
  }

  #onChanges(changes: readonly api.TreeChange[], revision: api.RevisionNumber): void {
    const { settings } = this.#nodes;
    const wasAltered = this.#hasAlteredClaims;
    this.#isViewUnconfirmed ||= this.#watch.isMemberUnconfirmed;
    const instanceChanges = this.#nodes.apply(changes, revision);
    if (this.#nodes.settings !== settings) this.#refreshSettings();
    if (!this.#dropDiskListIfCaughtUp()) {
      const { source } = this.#cacheState;
      const isUnchanged =
        instanceChanges.length === 0 && this.#settings === this.#publishedSettings;
      if (isUnchanged || source.type === 'saved') return;
      if (source.type === 'restored') source.preRestoreList.applyChanges(instanceChanges);
      // The changes apply to the published list only if that is the watch's.
      const isFromWatch = source.type === 'view' || source.type === 'confirmed';
      if (isFromWatch && this.#needsChanges && !wasAltered && !this.#hasAlteredClaims)
        return this.#publish(instanceChanges);
    }
    this.#publish();
  }

  /**
   * Applies the settings from the watch, unless the disk-cached list and its settings are still in
   * use.
   */
  #refreshSettings(): void {
    if (this.#cacheState.source.type !== 'saved') this.#applySettings(this.#nodes.settings);
  }

  #applySettings(settings: api.ServiceSettingsView): void {
    this.#settings = settings;
    this.#listener.onSettings(settings);
    this.#diskCacheHandle?.markDirty();
  }

  /**
   * Handles the result of the quorum read that checks whether the service really has no instances.
   * The result is ignored if the watch has reported instances in the meantime. Returns false to
   * read again.
   */
  #onRead(list: api.InstanceList): boolean {
    if (this.#cacheState.isClosed || !this.#isEmpty) return true;
    const { instances, revision, clusterEpoch } = list;
    const { revision: viewRevision } = this.#view;
    if (!isCompatibleEpoch(clusterEpoch, this.#view.clusterEpoch)) return false;
    const { source } = this.#cacheState;
    const isOlder = source.type === 'unconfirmed' && revision < source.emptiedAt;
    // A read has no protocol data, and the watch would not deliver its instances again.
    const mustAwaitWatch = revision < viewRevision || this.#needsProtocolData;
    if (isOlder || (instances.length > 0 && mustAwaitWatch)) return false;
    if (revision >= viewRevision) this.#view.replaceWith(list);
    this.#dispatch({ type: 'read', isEmpty: this.#view.instances.length === 0 });
    this.#publish();
    return true;
  }

  /** A watch of an unknown region or an expired import is merely empty, so only a read detects it. */
  #onRegionReadError(error: unknown): void {
    if (isRollcallError(error, 'INVALID_ARGUMENT')) return this.#watch.cancel(error);
    const isUnconfirmed = this.#cacheState.source.type === 'unconfirmed';
    if (!isUnconfirmed || !isRollcallError(error, 'NO_INSTANCE')) return;
    // The copies are gone, although that does not confirm that their region has no instances.
    this.#dispatch({ type: 'watched', emptiedAt: undefined });
    this.#publish();
  }

  #publish(changes?: readonly InstanceChange[]): void {
    if (!this.#isFromCluster || this.#cacheState.isClosed) return;
    if (!this.#isEmpty) this.#dispatch({ type: 'non-empty' });
    if (this.#isCurrent) this.#currentAtMs = this.#deps.time.nowMs();
    const { instances, state: publishedState, error } = this.snapshots.value;
    const snapshot = this.#recordSnapshot();
    if (this.#isWithheld) return this.#checkIfEmpty();
    if (instances !== snapshot.instances) this.#listener.onInstances();
    const isUnchanged = instances === snapshot.instances && error === snapshot.error;
    const hasSameSettings = this.#settings === this.#publishedSettings;
    this.#publishedSettings = this.#settings;
    if (!isUnchanged || !hasSameSettings || publishedState !== snapshot.state)
      this.snapshots.set(changes === undefined ? snapshot : { ...snapshot, changes });
    this.#diskCacheHandle?.markDirty();
    this.#checkIfEmpty();
  }

  #checkIfEmpty(): void {
    if (this.#needsEmptyCheck) this.#emptyCheck.start();
  }

  /** Without a leader the read would fail, and add load to a cluster that is recovering. */
  get #needsEmptyCheck(): boolean {
    const { source, isStale } = this.#cacheState;
    return this.#isEmpty && source.type !== 'confirmed' && !isStale;
  }

  get #isFromCluster(): boolean {
    const { type } = this.#cacheState.source;
    return type !== 'none' && type !== 'saved';
  }

  get #isEmpty(): boolean {
    return this.#cacheState.source.type !== 'restored' && this.#view.instances.length === 0;
  }

  /** The instance list from the current source, regardless of its freshness. */
  get #sourceList(): api.InstanceList {
    const { source } = this.#cacheState;
    if (source.type === 'saved') return source.cachedList;
    if (source.type === 'restored') {
      const { revision, clusterEpoch, instances } = this.#view;
      return { revision, clusterEpoch, instances: source.preRestoreList.mergeWith(instances) };
    }
    return source.type === 'unconfirmed' ? this.#lastList : this.#view;
  }

  get #isListConfirmed(): boolean {
    return !this.#isViewUnconfirmed || !this.#isFromCluster;
  }

  /** The instances of the current source, as callers and the disk cache may have them. */
  get #usableInstances(): readonly Instance[] {
    const { instances } = this.#sourceList;
    if (this.#isListConfirmed) return instances;
    return this.#withoutUnconfirmedClaims(this.#confirmedInstances)(instances);
  }

  get #hasAlteredClaims(): boolean {
    return !this.#isListConfirmed && this.#usableInstances !== this.#sourceList.instances;
  }

  #recordSnapshot(): api.InstanceSet {
    const { revision, clusterEpoch } = this.#sourceList;
    const instances = this.#usableInstances;
    if (this.#isListConfirmed) this.#confirmedInstances = instances;
    this.#lastList = { instances, revision, clusterEpoch };
    const { lastError } = this.#authErrors;
    const state = toDiscoveryState(this.#cacheState);
    return {
      instances,
      revision,
      clusterEpoch,
      state,
      ...(lastError && { error: lastError }),
      ...(this.#mayBePartial && { mayBePartial: true }),
    };
  }

  /**
   * Returns the list to write to the disk cache. Returns undefined for an unconfirmed empty or
   * restored list, so that the file keeps its previous contents.
   */
  #getListForDiskCache(): CachedInstanceList | undefined {
    const { type } = this.#cacheState.source;
    const isEmpty = this.#view.instances.length === 0 && type !== 'confirmed';
    const isUnconfirmed = isEmpty || type === 'restored' || this.#mayBePartial;
    if (!this.#isFromCluster || isUnconfirmed) return undefined;
    const { revision, clusterEpoch } = this.#view;
    const instances = this.#usableInstances;
    // The file format requires an integer. Round down, so that the list never appears newer than it
    // is.
    const currentAt = Math.floor(this.#deps.time.wallMs() - this.ageMs);
    return { instances, revision, clusterEpoch, currentAt, settings: this.#settings };
  }

  #onEnd(error: RollcallError | undefined): void {
    const { source, isClosed } = this.#cacheState;
    if (isClosed) return;
    this.failure = error;
    const service = this.#service;
    if (error !== undefined)
      this.#deps.log.error({ service, error }, 'service discovery watch failed');
    this.#diskCacheHandle?.end();
    this.#dispatch({ type: 'closed' });
    this.#emptyCheck.stop();
    if (source.type === 'restored') source.preRestoreList.stop();
    this.snapshots.close(this.#recordSnapshot());
    this.#listener.onEnd();
  }
}

/** The source of the published instance list. */
export type CacheSource =
  /** No data has been loaded yet, from either a member or the disk cache. */
  | { readonly type: 'none' }
  /**
   * The instance list comes from the disk cache. It is used until a member reaches its revision or
   * is in contact with a leader, because a member that has just started may be behind.
   */
  | { readonly type: 'saved'; readonly cachedList: CachedInstanceList }
  /** The instance list comes from the live watch on a member. */
  | { readonly type: 'view' }
  /**
   * The watch has reported no instances since revision `emptiedAt`. The previous list stays
   * published until a quorum read confirms that the service is empty.
   */
  | { readonly type: 'unconfirmed'; readonly emptiedAt: RevisionNumber }
  /** A linearizable read has confirmed that the service has no instances. */
  | { readonly type: 'confirmed' }
  /**
   * The cluster was restored from a backup, so the instance list that the client had before the
   * restore is merged with the watch's data for a while.
   */
  | { readonly type: 'restored'; readonly preRestoreList: PreRestoreList };

export interface CacheState {
  readonly source: CacheSource;
  /** True if the watch has reported that there is no leader. Only a `live` event clears it. */
  readonly isStale: boolean;
  /** True once the watch has received a leader confirmation. */
  readonly hasSeenLeader: boolean;
  readonly isClosed: boolean;
}

export type CacheEvent =
  /**
   * The disk cache was loaded. `isBehind` is true if the member has not reached the cached list's
   * revision.
   */
  | { readonly type: 'saved'; readonly cachedList: CachedInstanceList; readonly isBehind: boolean }
  /**
   * Switches the source of the instance list to the watch. `emptiedAt` is set if the watch reports
   * no instances while some are still published, and gives that revision.
   */
  | { readonly type: 'watched'; readonly emptiedAt: RevisionNumber | undefined }
  /** The list has at least one instance, either registered or retained from before a restore. */
  | { readonly type: 'non-empty' }
  /** A linearizable read has completed. */
  | { readonly type: 'read'; readonly isEmpty: boolean }
  | { readonly type: 'restored'; readonly preRestoreList: PreRestoreList }
  | { readonly type: 'live' | 'stale' | 'closed' };

const WATCH_SOURCE: CacheSource = { type: 'view' };

export const INITIAL_CACHE_STATE: CacheState = {
  source: { type: 'none' },
  isStale: false,
  hasSeenLeader: false,
  isClosed: false,
};

/**
 * Returns the next cache state. Invariant: a non-empty list becomes empty only through committed
 * leave events or after confirmation by a linearizable read.
 */
export function reduceCacheState(state: CacheState, event: CacheEvent): CacheState {
  const { source } = state;
  if (state.isClosed) return state;
  switch (event.type) {
    case 'saved':
      return isDiskListObsolete(state, event.isBehind)
        ? state
        : { ...state, source: { type: 'saved', cachedList: event.cachedList } };
    case 'watched':
      return { ...state, source: getWatchSource(event.emptiedAt) };
    case 'non-empty':
      return source.type === 'restored' ? state : { ...state, source: WATCH_SOURCE };
    case 'read':
      if (source.type === 'saved') return state;
      return { ...state, source: event.isEmpty ? { type: 'confirmed' } : WATCH_SOURCE };
    case 'restored':
      return { ...state, source: { type: 'restored', preRestoreList: event.preRestoreList } };
    case 'live':
      return { ...state, isStale: false, hasSeenLeader: true };
    case 'stale':
      return { ...state, isStale: true };
    case 'closed':
      return { ...state, isClosed: true };
    default:
      return unreachable(event);
  }
}

/**
 * Returns true if the disk-cached list arrived too late: a member that has caught up with it, or
 * has a leader, responded first.
 */
function isDiskListObsolete({ source, hasSeenLeader }: CacheState, isBehind: boolean): boolean {
  if (hasSeenLeader || source.type === 'confirmed') return true;
  return source.type !== 'none' && !isBehind;
}

function getWatchSource(emptiedAt: RevisionNumber | undefined): CacheSource {
  return emptiedAt === undefined ? WATCH_SOURCE : { type: 'unconfirmed', emptiedAt };
}

export function toDiscoveryState({ source, isStale, isClosed }: CacheState): DiscoveryState {
  if (isClosed) return 'CLOSED';
  if (source.type === 'none') return 'PENDING';
  if (isStale || source.type === 'saved' || source.type === 'unconfirmed') return 'STALE';
  return source.type === 'confirmed' ? 'CONFIRMED_EMPTY' : 'LIVE';
}

/**
 * The instance list that a client had before its cluster was restored from a backup. In the restored
 * cluster's first minute it is preferred to the backup, which is older.
 * Invariant: instances that have re-registered use
 * their new data, explicitly deregistered ones are removed, and instances known only from the
 * backup are hidden.
 */
export class PreRestoreList {
  /** Pre-restore instances that have neither re-registered nor been deregistered since. */
  readonly #unconfirmed: Map<string, Instance>;
  readonly #cancel: Cancel;
  #lastCatalogList: readonly Instance[] | undefined;
  #list: readonly Instance[] = [];

  /** `cancelExpiry` cancels the timer that makes the catalog authoritative. */
  constructor(instances: readonly Instance[], cancelExpiry: Cancel) {
    this.#unconfirmed = new Map(instances.map((instance) => [instance.id, instance]));
    this.#cancel = cancelExpiry;
  }

  /**
   * Merges the pre-restore list with the current catalog instances, in registration order. Returns
   * the same array while the input is unchanged.
   */
  mergeWith(catalogList: readonly Instance[]): readonly Instance[] {
    if (catalogList === this.#lastCatalogList) return this.#list;
    this.#lastCatalogList = catalogList;
    const listed = catalogList.filter((it) => !hasReason(it, 'restored'));
    const current = listed.filter((it) => !hasReason(it, 'stale_copy'));
    this.#replaceWith(current);
    // Stale copies may be from the backup, so they must not take the traffic from this list.
    const hidesStaleCopies =
      !current.some(isRoutable) &&
      [...this.#unconfirmed.values()].some((it) => isRoutable(it) && !isStandby(it));
    const accepted = hidesStaleCopies ? current : listed;
    if (accepted.length > current.length) this.#replaceWith(accepted);
    this.#list = [...this.#unconfirmed.values(), ...accepted].sort(compareByCreation);
    return this.#list;
  }

  /** Removes the pre-restore instances that these instances of the catalog supersede. */
  #replaceWith(instances: readonly Instance[]): void {
    const urls = new Set(instances.map(({ url }) => url));
    for (const { id } of instances) this.#unconfirmed.delete(id);
    for (const { id, url } of this.#unconfirmed.values())
      if (urls.has(url)) this.#unconfirmed.delete(id);
    this.#followSelectedRegion(instances);
  }

  /** Once the catalog has an endpoint, its region applies, so that two never receive traffic. */
  #followSelectedRegion(confirmed: readonly Instance[]): void {
    const endpoint = confirmed.find(isRoutable);
    if (endpoint === undefined) return;
    for (const [id, instance] of this.#unconfirmed)
      if (instance.region !== undefined) this.#unconfirmed.delete(id);
      else this.#unconfirmed.set(id, withFailover(instance, endpoint.annotations?.failover));
  }

  /**
   * Removes explicitly deregistered instances. Must be called before the updated list is published.
   */
  applyChanges(changes: readonly InstanceChange[]): void {
    for (const change of changes)
      if (change.type === 'leave' && change.reason !== 'restored')
        this.#unconfirmed.delete(change.instance.id);
  }

  stop(): void {
    this.#cancel();
  }
}
