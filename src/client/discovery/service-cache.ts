/**
 * Client-side cache of one service: its instance list, revision, settings, freshness state and age.
 * It keeps the last known instances through any loss of connection. It turns the watch, the disk
 * cache, quorum reads and timers into events for `reduceCacheState`, and publishes the result. Load
 * balancing is done elsewhere.
 *
 * A new cache stays PENDING until the cluster has supplied a current list, has denied it, or
 * `StaleListDelay` allows a stale one.
 */

import { isCompatibleEpoch, isSameCluster } from '../../common/catalog/epoch-compare.js';
import type { InstanceChange } from '../../common/catalog/instance-changes.js';
import { toPreselectedFilter } from '../../common/catalog/region-view.js';
import { ServiceNodes, type ServiceView } from '../../common/catalog/service-view.js';
import { unreachable } from '../../common/lib/assert.js';
import type { Cancel } from '../../common/lib/environment.js';
import { isRollcallError, type RollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import { REREGISTER_GRACE_MS } from '../../common/model/limits.js';
import { AuthErrorTracker } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import type { TreeWatch } from '../core/watch.js';
import type * as api from '../types.js';
import {
  type CacheEvent,
  type CacheState,
  createCacheState,
  getAgeMs,
  isCurrent,
  isFromCluster,
  mayBePartial,
  reduceCacheState,
  toDiscoveryState,
  toInstanceSet,
} from './cache-state.js';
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
  /**
   * If true, DENIED removes the list from memory and disk. Other errors keep it, and a new cache
   * then serves the saved list.
   */
  readonly dropsDeniedLists?: boolean | undefined;
}

/** Internal listener of the cache. It is notified before the subscribers of `snapshots`. */
export interface ServiceCacheListener {
  onSettings(settings: api.ServiceSettingsView): void;
  /** Called when the instance list has changed. */
  onInstances(): void;
  onEnd(): void;
}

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
  readonly #staleListDelay: StaleListDelay;
  readonly #authErrors: AuthErrorTracker;
  #cancelRestoreTimer: Cancel | undefined;
  /** True once a denial has removed the list. A file that was being read then is outdated too. */
  #wasRevoked = false;
  #isLoadingFromDisk = false;
  /** A refusal of the token that arrived during that load. It must not hide the saved list. */
  #deferredRefusal: RollcallError | undefined;
  /** Only `#dispatch` changes it. */
  #state: CacheState;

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
    this.#state = createCacheState(deps.time.nowMs());
    this.#emptyCheck = new QuorumRead({
      time: deps.time,
      read: () => deps.read(service),
      onError: (error) => filter?.region && this.#onRegionReadError(error),
      onResult: (list) => this.#onRead(list),
      isNeeded: () => this.#needsEmptyCheck,
    });
    this.snapshots = new ObservableValue(toInstanceSet(this.#state));
    this.#diskCacheHandle = deps.diskCache?.open({
      service,
      filter,
      getSnapshot: () => this.#getListForDiskCache(),
    });
    if (this.#diskCacheHandle) void this.#loadFromDisk(this.#diskCacheHandle);
    this.#staleListDelay = new StaleListDelay(deps, () =>
      this.#dispatch({ type: 'delay-expired' }),
    );
    this.#watch = deps.watch(this.#nodes.path, signal);
    this.#watch.outlastsRefusal = deps.dropsDeniedLists === true;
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
    if (this.state === 'PENDING') return 0;
    const { source, list } = this.#state;
    // Changes that concern no listed instance advance only the view.
    const isOwnList = source.type === 'saved' || source.type === 'unconfirmed';
    return isOwnList ? list.revision : this.#view.revision;
  }

  get settings(): api.ServiceSettingsView | undefined {
    const { source, settings } = this.#state;
    return source.type === 'none' || this.state === 'PENDING' ? undefined : settings;
  }

  get state(): api.DiscoveryState {
    return toDiscoveryState(this.#state);
  }

  get ageMs(): number {
    return getAgeMs(this.#state, this.#deps.time.nowMs());
  }

  /** The error that ended the watch, if it failed. */
  get failure(): RollcallError | undefined {
    return this.#state.failure;
  }

  /**
   * Makes the list STALE if its confirmation is overdue. After a process pause, other code may run
   * before the timer that does so.
   */
  checkStaleness(): void {
    if (isCurrent(this.#state)) this.#watch.checkStaleness();
  }

  async close(): Promise<void> {
    await this.#watch.close();
    this.#onEnd(undefined);
  }

  /** Applies an event, publishes the result, and starts the I/O that the new state needs. */
  #dispatch(event: CacheEvent, changes?: readonly InstanceChange[]): void {
    const previous = this.#state;
    if (previous.isClosed) return;
    const nowMs = this.#deps.time.nowMs();
    const state = reduceCacheState(previous, event, this.#nodes, nowMs);
    this.#state = state;
    this.#updateTimers(previous, nowMs);
    const isNewCluster =
      event.type === 'snapshot' &&
      !isSameCluster(previous.list.clusterEpoch, this.#view.clusterEpoch);
    if (isNewCluster && state.source.type === 'unconfirmed')
      this.#emptyCheck.start(REREGISTER_GRACE_MS);
    const hasNewSettings = state.settings !== previous.settings;
    if (hasNewSettings) this.#listener.onSettings(state.settings);
    this.#publish(hasNewSettings, changes);
    if (!isFromCluster(state) || this.#state.isClosed) return;
    this.#diskCacheHandle?.markDirty();
    if (this.#needsEmptyCheck) this.#emptyCheck.start();
  }

  #updateTimers(previous: CacheState, nowMs: number): void {
    const { source, allowsStale, isClosed } = this.#state;
    if (allowsStale || isClosed) this.#staleListDelay.stop();
    if (source !== previous.source || isClosed) this.#cancelRestoreTimer?.();
    if (source !== previous.source && source.type === 'restored')
      this.#cancelRestoreTimer = this.#deps.time.after(source.untilMs - nowMs, () =>
        this.#dispatch({ type: 'restore-expired' }),
      );
    if (isClosed) this.#emptyCheck.stop();
  }

  /**
   * Publishes the state, unless subscribers would see no difference. They may depend on the
   * settings, so new ones count as a difference. `changes` lead to the watch's list.
   */
  #publish(hasNewSettings: boolean, changes: readonly InstanceChange[] | undefined): void {
    const published = this.snapshots.value;
    const snapshot = toInstanceSet(this.#state);
    if (snapshot.state === 'CLOSED') return this.snapshots.close(snapshot);
    const isWithheld = snapshot.state === 'PENDING' && this.#state.source.type !== 'none';
    if (isWithheld) return;
    if (snapshot.instances !== published.instances) this.#listener.onInstances();
    else if (!hasNewSettings && hasSameStatus(snapshot, published)) return;
    const hasChanges = changes !== undefined && this.#isListFromWatch;
    this.snapshots.set(hasChanges ? { ...snapshot, changes } : snapshot);
  }

  #onEvent(event: api.WatchEvent): void {
    // Any event but `stale` proves that access is granted. `stale` only means that there is no
    // leader.
    if (event.type !== 'stale') {
      this.#authErrors.clear();
      this.#deferredRefusal = undefined;
    }
    switch (event.type) {
      case 'snapshot':
        return this.#onSnapshot(event);
      case 'change':
        return this.#onChanges(event.changes, event.revision);
      case 'live':
        this.#view.confirm(event.revision);
        return this.#dispatch(event);
      case 'stale':
        this.#dispatch(event);
        return this.#staleListDelay.onStale(event.ageMs);
      default:
        unreachable(event);
    }
  }

  #onSnapshot(event: api.WatchEvent & { readonly type: 'snapshot' }): void {
    const { epochAgeMs = 0 } = event;
    const { isMemberUnconfirmed } = this.#watch;
    const isEmptied = this.#nodes.replace(event);
    this.#dispatch({ type: 'snapshot', isMemberUnconfirmed, isEmptied, epochAgeMs });
  }

  #onChanges(treeChanges: readonly api.TreeChange[], revision: api.RevisionNumber): void {
    const reportsChanges = this.#needsChanges && this.#isListFromWatch;
    const changes = this.#nodes.apply(treeChanges, revision);
    const isUnchanged = changes.length === 0 && this.#nodes.settings === this.#state.settings;
    if (isUnchanged && isCurrent(this.#state) && this.#state.denial === undefined) return;
    const { isMemberUnconfirmed } = this.#watch;
    const event = { type: 'change', isMemberUnconfirmed, changes } as const;
    this.#dispatch(event, reportsChanges ? changes : undefined);
  }

  /** The watch's changes describe the list only if it is the watch's, without alterations. */
  get #isListFromWatch(): boolean {
    return isFromCluster(this.#state) && this.#state.list.instances === this.#view.instances;
  }

  /** Handles a permission error. Unless it revokes the list, that becomes STALE as it ages. */
  #onDenied(error: RollcallError): void {
    const isDeferred = this.#isLoadingFromDisk && error.code === 'UNAUTHENTICATED';
    this.#deferredRefusal = isDeferred ? error : undefined;
    if (isDeferred) return;
    if (this.#authErrors.lastError?.code === error.code || this.#state.isClosed) return;
    if (!this.#authErrors.recordIfAuthError(error)) return;
    if (error.code === 'DENIED' && this.#deps.dropsDeniedLists) return this.#revoke(error);
    this.#staleListDelay.expire();
    this.#dispatch({ type: 'denied', error });
  }

  #revoke(error: RollcallError): void {
    this.#wasRevoked = true;
    this.#watch.assembler.requireResync();
    this.#diskCacheHandle?.remove();
    this.#dispatch({ type: 'revoked', error });
  }

  async #loadFromDisk(handle: CacheHandle): Promise<void> {
    this.#isLoadingFromDisk = true;
    const cachedList = await handle.load();
    this.#isLoadingFromDisk = false;
    if (cachedList) this.#onDiskCacheLoaded(cachedList);
    if (this.#deferredRefusal) this.#onDenied(this.#deferredRefusal);
  }

  #onDiskCacheLoaded(cachedList: CachedInstanceList): void {
    if (this.#wasRevoked) return;
    const ageMs = Math.max(0, this.#deps.time.wallMs() - cachedList.currentAt);
    this.#dispatch({ type: 'loaded', cachedList, ageMs });
    // The connection may already know of an outage, which ends the wait.
    if (this.state === 'PENDING' && this.#state.source.type === 'saved')
      this.#watch.checkStaleness();
  }

  /**
   * Handles the result of the quorum read that checks whether the service really has no instances.
   * The result is ignored if the watch has reported instances in the meantime. Returns false to
   * read again.
   */
  #onRead(list: api.InstanceList): boolean {
    if (this.#state.isClosed || !this.#isEmpty) return true;
    const { instances, revision, clusterEpoch } = list;
    const { revision: viewRevision } = this.#view;
    if (!isCompatibleEpoch(clusterEpoch, this.#view.clusterEpoch)) return false;
    const { source } = this.#state;
    const isOlder = source.type === 'unconfirmed' && revision < source.emptiedAt;
    // A read has no protocol data, and the watch would not deliver its instances again.
    const mustAwaitWatch = revision < viewRevision || this.#needsProtocolData;
    if (isOlder || (instances.length > 0 && mustAwaitWatch)) return false;
    if (revision >= viewRevision) this.#view.replaceWith(list);
    this.#dispatch({ type: 'read' });
    return true;
  }

  /** A watch of an unknown region or an expired import is merely empty, so only a read detects it. */
  #onRegionReadError(error: unknown): void {
    if (isRollcallError(error, 'INVALID_ARGUMENT')) this.#watch.cancel(error);
    else if (isRollcallError(error, 'NO_INSTANCE')) this.#dispatch({ type: 'import-expired' });
  }

  /** Without a leader the read would fail, and add load to a cluster that is recovering. */
  get #needsEmptyCheck(): boolean {
    const { source, isStale } = this.#state;
    return this.#isEmpty && source.type !== 'confirmed' && !isStale;
  }

  get #isEmpty(): boolean {
    return this.#state.source.type !== 'restored' && this.#view.instances.length === 0;
  }

  /**
   * Returns the list to write to the disk cache. Returns undefined for an unconfirmed empty or
   * restored list, so that the file keeps its previous contents.
   */
  #getListForDiskCache(): CachedInstanceList | undefined {
    const { source, list, settings } = this.#state;
    const isEmpty = this.#view.instances.length === 0 && source.type !== 'confirmed';
    const isUnconfirmed = isEmpty || source.type === 'restored' || mayBePartial(this.#state);
    if (!isFromCluster(this.#state) || isUnconfirmed) return undefined;
    const { revision, clusterEpoch } = this.#view;
    this.checkStaleness();
    // The file format requires an integer. Round down, so that the list never appears newer than it
    // is.
    const currentAt = Math.floor(this.#deps.time.wallMs() - this.ageMs);
    return { instances: list.instances, revision, clusterEpoch, currentAt, settings };
  }

  #onEnd(error: RollcallError | undefined): void {
    if (this.#state.isClosed) return;
    const service = this.#service;
    if (error !== undefined)
      this.#deps.log.error({ service, error }, 'service discovery watch failed');
    this.#diskCacheHandle?.end();
    this.#dispatch({ type: 'closed', error });
    this.#listener.onEnd();
  }
}

function hasSameStatus(a: api.InstanceSet, b: api.InstanceSet): boolean {
  return a.state === b.state && a.error === b.error && a.mayBePartial === b.mayBePartial;
}
