/**
 * The state machine of a `ServiceCache`: which instance list it serves, and how current that is.
 * No I/O. A `PreRestoreList` is updated in place, because a copy would cost as much as the merge.
 *
 * Invariants:
 *
 * - A non-empty list becomes empty only through committed leave events, or after confirmation by a
 *   linearizable read. A `revoked` list is not empty but unknown.
 * - A list from a member that has had no leader since it started never introduces a primary.
 */

import { isCompatibleEpoch } from '../../common/catalog/epoch-compare.js';
import type { InstanceChange } from '../../common/catalog/instance-changes.js';
import { isRestoredList } from '../../common/catalog/previous-list.js';
import { withoutUnconfirmedClaims } from '../../common/catalog/roles.js';
import { UNSET_SETTINGS } from '../../common/catalog/service-view.js';
import { unreachable } from '../../common/lib/assert.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import { RESTORED_SESSION_MS } from '../../common/model/limits.js';
import type * as api from '../types.js';
import type { CachedInstanceList } from './disk-cache.js';
import { PreRestoreList } from './pre-restore-list.js';

/**
 * After the cluster is restored from a backup, the client prefers its own earlier instance list for
 * a while. A list from the disk cache qualifies only up to this age, because its instances may
 * since have been replaced.
 */
const DISK_CACHE_MAX_AGE_MS = 600_000;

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
  | { readonly type: 'unconfirmed'; readonly emptiedAt: api.RevisionNumber }
  /** A linearizable read has confirmed that the service has no instances. */
  | { readonly type: 'confirmed' }
  /**
   * The cluster was restored from a backup, so the instance list that the client had before the
   * restore is merged with the watch's data until `untilMs`.
   */
  | {
      readonly type: 'restored';
      readonly preRestoreList: PreRestoreList;
      readonly untilMs: number;
    };

export interface CacheState {
  readonly source: CacheSource;
  /** The list of the source, as callers may have it. `reduceCacheState` derives it. */
  readonly list: api.InstanceList;
  /** The settings of the source. `reduceCacheState` derives them. */
  readonly settings: api.ServiceSettingsView;
  /** Time at which the list was last known to be current. */
  readonly currentAtMs: number;
  /** True if the watch has reported that there is no leader. Only a `live` event clears it. */
  readonly isStale: boolean;
  /** False until the list has been current, or `StaleListDelay` has expired. */
  readonly allowsStale: boolean;
  /** True once the watch has received a leader confirmation. */
  readonly hasSeenLeader: boolean;
  /** True once the disk cache or a member has supplied a list that a leader had confirmed. */
  readonly hasConfirmedSource: boolean;
  /** True while the watch's latest data is from a member that no leader has confirmed. */
  readonly isViewUnconfirmed: boolean;
  /** The latest list from any other source, including the disk cache. */
  readonly confirmedInstances: readonly Instance[];
  /** The permission error of the watch, until access is granted again. */
  readonly denial: RollcallError | undefined;
  readonly isClosed: boolean;
  /** The error that ended the watch, if it failed. */
  readonly failure: RollcallError | undefined;
}

interface SnapshotEvent {
  readonly type: 'snapshot';
  readonly isMemberUnconfirmed: boolean;
  /** True if the service has no instances at all, including those that the filter excludes. */
  readonly isEmptied: boolean;
  readonly epochAgeMs: number;
}

interface LoadedEvent {
  readonly type: 'loaded';
  readonly cachedList: CachedInstanceList;
  readonly ageMs: number;
}

export type CacheEvent =
  | SnapshotEvent
  | {
      readonly type: 'change';
      readonly isMemberUnconfirmed: boolean;
      readonly changes: readonly InstanceChange[];
    }
  | { readonly type: 'live' }
  | { readonly type: 'stale'; readonly ageMs: number }
  | { readonly type: 'denied'; readonly error: RollcallError }
  /** A denial after which the list must not be served. */
  | { readonly type: 'revoked'; readonly error: RollcallError }
  | { readonly type: 'closed'; readonly error: RollcallError | undefined }
  /** The disk cache has supplied a list. */
  | LoadedEvent
  /** A linearizable read has confirmed the watch's list, or replaced it. */
  | { readonly type: 'read' }
  /** The copies are gone, although that does not confirm that their region has no instances. */
  | { readonly type: 'import-expired' }
  /** The time for which the source `restored` takes precedence has passed. */
  | { readonly type: 'restore-expired' }
  /** `StaleListDelay` has expired. */
  | { readonly type: 'delay-expired' };

/** The service as the watch has delivered it, including the event that is being reduced. */
export interface WatchedService {
  readonly view: api.InstanceList;
  readonly settings: api.ServiceSettingsView;
}

const WATCH_SOURCE: CacheSource = { type: 'view' };

export function createCacheState(nowMs: number): CacheState {
  return {
    source: { type: 'none' },
    list: { instances: [], revision: 0, clusterEpoch: '' },
    settings: UNSET_SETTINGS,
    currentAtMs: nowMs,
    isStale: false,
    allowsStale: false,
    hasSeenLeader: false,
    hasConfirmedSource: false,
    isViewUnconfirmed: false,
    confirmedInstances: [],
    denial: undefined,
    isClosed: false,
    failure: undefined,
  };
}

/** Returns the state after an event. */
export function reduceCacheState(
  state: CacheState,
  event: CacheEvent,
  watched: WatchedService,
  nowMs: number,
): CacheState {
  if (state.isClosed) return state;
  const next = { ...state, ...getUpdate(state, event, watched.view, nowMs) };
  if (next.source.type === 'none') return next;
  const { instances, revision, clusterEpoch } = getSourceList(next, watched.view);
  const isConfirmed = !next.isViewUnconfirmed || next.source.type === 'saved';
  if (isConfirmed) next.confirmedInstances = instances;
  const usable = isConfirmed ? instances : withConfirmedClaims(next.confirmedInstances)(instances);
  next.list = { instances: usable, revision, clusterEpoch };
  next.settings = next.source.type === 'saved' ? next.source.cachedList.settings : watched.settings;
  if (isCurrent(next)) {
    next.currentAtMs = nowMs;
    next.allowsStale = true;
  }
  return next;
}

/** Returns the same array for the same lists, because its identity signals a change. */
const withConfirmedClaims = memoizeWeak((confirmed: readonly Instance[]) =>
  memoizeWeak((instances: readonly Instance[]) => withoutUnconfirmedClaims(instances, confirmed)),
);

/** Returns the fields that an event sets. Any data from the watch proves that access is granted. */
function getUpdate(
  state: CacheState,
  event: CacheEvent,
  view: api.InstanceList,
  nowMs: number,
): Partial<CacheState> {
  const { source } = state;
  switch (event.type) {
    case 'snapshot':
      return {
        source: getSourceAfterSnapshot(state, event, view, nowMs),
        isViewUnconfirmed: event.isMemberUnconfirmed,
        hasConfirmedSource: state.hasConfirmedSource || !event.isMemberUnconfirmed,
        denial: undefined,
      };
    case 'change':
      if (source.type === 'restored') source.preRestoreList.applyChanges(event.changes);
      return {
        source: getSourceAfterChange(state, view),
        isViewUnconfirmed: state.isViewUnconfirmed || event.isMemberUnconfirmed,
        denial: undefined,
      };
    case 'live':
      return {
        source: source.type === 'saved' ? getWatchSource(state, view) : source,
        isStale: false,
        hasSeenLeader: true,
        isViewUnconfirmed: false,
        denial: undefined,
      };
    case 'stale':
      return { isStale: true, ...(isCurrent(state) && { currentAtMs: nowMs - event.ageMs }) };
    case 'denied':
      return { denial: event.error };
    case 'revoked':
      return { ...createCacheState(nowMs), isStale: true, allowsStale: true, denial: event.error };
    case 'closed':
      return { isClosed: true, failure: event.error };
    case 'loaded':
      return {
        hasConfirmedSource: true,
        ...(mayBePartial(state) && { confirmedInstances: event.cachedList.instances }),
        ...(needsDiskList(state, event, view) && {
          source: { type: 'saved', cachedList: event.cachedList },
          currentAtMs: nowMs - event.ageMs,
        }),
      };
    case 'read':
      if (source.type === 'saved') return {};
      return { source: view.instances.length === 0 ? { type: 'confirmed' } : WATCH_SOURCE };
    case 'import-expired':
      return source.type === 'unconfirmed' ? { source: WATCH_SOURCE } : {};
    case 'restore-expired':
      return { source: getWatchSource(state, view) };
    case 'delay-expired':
      return { allowsStale: true };
    default:
      return unreachable(event);
  }
}

function getSourceAfterSnapshot(
  state: CacheState,
  { isEmptied, epochAgeMs }: SnapshotEvent,
  view: api.InstanceList,
  nowMs: number,
): CacheSource {
  const { source, list } = state;
  const isSameEpoch = isCompatibleEpoch(list.clusterEpoch, view.clusterEpoch);
  if (source.type === 'restored' && isSameEpoch) return source;
  // Servers have been registering again since the cluster resumed, even if this client was away.
  const untilMs = nowMs + RESTORED_SESSION_MS - epochAgeMs;
  if (!isSameEpoch && untilMs > nowMs && prefersOwnList(state, view, nowMs))
    return { type: 'restored', preRestoreList: new PreRestoreList(list.instances), untilMs };
  if (source.type === 'saved') return getSourceAfterChange(state, view);
  return isEmptied ? getWatchSource(state, view) : WATCH_SOURCE;
}

/**
 * Returns whether the view's new epoch results from a restore, from a backup or from a lagging
 * member, and the client has an earlier list that can take precedence over it.
 */
function prefersOwnList(state: CacheState, view: api.InstanceList, nowMs: number): boolean {
  const { source, list } = state;
  const isTooOld = source.type === 'saved' && getAgeMs(state, nowMs) > DISK_CACHE_MAX_AGE_MS;
  if (isTooOld || list.instances.length === 0) return false;
  return isRestoredList(list.clusterEpoch, view);
}

function getSourceAfterChange(state: CacheState, view: api.InstanceList): CacheSource {
  const { source } = state;
  if (source.type === 'saved')
    return isBehind(view, source.cachedList) ? source : getWatchSource(state, view);
  return source.type === 'restored' || view.instances.length === 0 ? source : WATCH_SOURCE;
}

/** Switches to the watch. If that would empty the list, a quorum read must confirm it first. */
function getWatchSource({ list }: CacheState, view: api.InstanceList): CacheSource {
  const isEmptied = view.instances.length === 0 && list.instances.length > 0;
  return isEmptied ? { type: 'unconfirmed', emptiedAt: view.revision } : WATCH_SOURCE;
}

/** Returns false if a member that has caught up with the list, or has a leader, responded first. */
function needsDiskList(
  { source, hasSeenLeader }: CacheState,
  { cachedList }: LoadedEvent,
  view: api.InstanceList,
): boolean {
  if (hasSeenLeader || source.type === 'confirmed') return false;
  return source.type === 'none' || isBehind(view, cachedList);
}

/** Returns whether the watch has yet to reach the list's revision, as on a member that just started. */
function isBehind(view: api.InstanceList, { revision, clusterEpoch }: CachedInstanceList): boolean {
  return isCompatibleEpoch(view.clusterEpoch, clusterEpoch) && view.revision < revision;
}

function getSourceList({ source, list }: CacheState, view: api.InstanceList): api.InstanceList {
  if (source.type === 'saved') return source.cachedList;
  if (source.type !== 'restored') return source.type === 'unconfirmed' ? list : view;
  const { revision, clusterEpoch, instances } = view;
  return { revision, clusterEpoch, instances: source.preRestoreList.mergeWith(instances) };
}

/** A stale list is withheld, as PENDING, until it is allowed. */
export function toDiscoveryState(state: CacheState): api.DiscoveryState {
  const { type } = state.source;
  if (state.isClosed) return 'CLOSED';
  if (isCurrent(state)) return type === 'confirmed' ? 'CONFIRMED_EMPTY' : 'LIVE';
  return type !== 'none' && state.allowsStale ? 'STALE' : 'PENDING';
}

export function toInstanceSet(state: CacheState): api.InstanceSet {
  const { instances, revision, clusterEpoch } = state.list;
  return {
    instances,
    revision,
    clusterEpoch,
    state: toDiscoveryState(state),
    ...(state.denial && { error: state.denial }),
    ...(mayBePartial(state) && { mayBePartial: true }),
  };
}

export function isCurrent(state: CacheState): boolean {
  const { source, isStale, isClosed } = state;
  return isFromCluster(state) && source.type !== 'unconfirmed' && !isStale && !isClosed;
}

export function isFromCluster({ source }: CacheState): boolean {
  return source.type !== 'none' && source.type !== 'saved';
}

export function mayBePartial(state: CacheState): boolean {
  return isFromCluster(state) && !state.hasConfirmedSource && !state.hasSeenLeader;
}

export function getAgeMs(state: CacheState, nowMs: number): number {
  return isCurrent(state) ? 0 : Math.max(0, nowMs - state.currentAtMs);
}
