/**
 * Cache of web UI views. One build of a view is shared by all users who request it with the same
 * permissions. A view is built only while it is requested, at most twice a second, and rarely
 * enough that all builds together use a small share of one CPU.
 */

import { createHash } from 'node:crypto';
import { UsageCounter, withinFairShare } from '../../../common/admission/fair-share.js';
import { SERVICES_ROOT, servicePath } from '../../../common/codec/instance.js';
import type { Cancel } from '../../../common/lib/environment.js';
import { overloadedError } from '../../../common/model/errors.js';
import { ROOT } from '../../../common/model/path.js';
import type { ViewMetadata, Views } from '../../../common/model/ui-views.js';
import { measureText, responseCache } from '../../api/cache/response-cache.js';
import {
  UI_CACHED_VIEWS_MAX,
  UI_CPU_SHARE_MAX,
  UI_REFRESH_INTERVAL_MS,
  UI_VIEW_IDLE_MS,
} from '../limits.js';
import { buildClusterView } from './cluster-view.js';
import {
  getAccessVersion,
  ViewDataCache,
  ViewDataSource,
  type ViewDeps,
  type Viewer,
} from './data-source.js';
import { buildEventsView } from './events-view.js';
import { buildHostsView, buildHostView } from './host-views.js';
import { buildOverview } from './overview.js';
import type { Query } from './query-params.js';
import { buildQueuesView, buildQueueView } from './queue-views.js';
import { buildSearchView } from './search-view.js';
import { buildServiceView } from './service-detail-view.js';
import { buildServicesView } from './service-list-view.js';
import { buildNodeView } from './tree-node-view.js';
import { buildViewMetadata } from './view-metadata.js';

type ViewBuilder = (source: ViewDataSource, query: Query) => Promise<object>;

const VIEW_BUILDERS: { readonly [Name in keyof Views]: ViewBuilder } = {
  overview: buildOverview,
  services: buildServicesView,
  service: buildServiceView,
  hosts: buildHostsView,
  host: buildHostView,
  locks: buildQueuesView,
  lock: buildQueueView,
  tree: buildNodeView,
  events: buildEventsView,
  cluster: buildClusterView,
  find: buildSearchView,
  docs: async () => ({}),
};

export type ViewName = keyof typeof VIEW_BUILDERS;

export const VIEW_NAMES = Object.keys(VIEW_BUILDERS) as readonly ViewName[];

export function isViewName(name: string): name is ViewName {
  return VIEW_NAMES.includes(name as ViewName);
}

export interface ViewRequest {
  readonly name: ViewName;
  readonly query: Query;
  readonly viewer: Viewer;
  /** The quota key that the cached view counts against (see `admission/fair-share.ts`). */
  readonly quotaKey: string;
}

export interface BuiltView {
  /** The view, serialized as JSON. */
  readonly text: string;
  /** The view's ETag. It stays the same as long as only the time and revision change. */
  readonly tag: string;
}

/** Receives each changed build of a view, or a single error that ends the subscription. */
export interface ViewSubscriber {
  onView(builtView: BuiltView): void;
  fail(error: unknown): void;
}

export class ViewCache {
  readonly #deps: ViewDeps;
  readonly #entries = new Map<string, CachedView>();
  readonly #dataCaches = new Map<string, ViewDataCache>();
  /** The number of cached views created by each quota key. */
  readonly #countByQuotaKey = new UsageCounter();
  #stopSweeping: Cancel | undefined;

  constructor(deps: ViewDeps) {
    this.#deps = deps;
  }

  get(request: ViewRequest): Promise<BuiltView> {
    return this.#getEntry(request).get();
  }

  /** Subscribes to a view. Returns a function that unsubscribes. */
  subscribe(request: ViewRequest, subscriber: ViewSubscriber): () => void {
    return this.#getEntry(request).subscribe(subscriber);
  }

  close(): void {
    this.#stopSweeping?.();
    for (const entry of this.#entries.values()) entry.close();
    this.#entries.clear();
  }

  #getEntry(request: ViewRequest): CachedView {
    const { name, query, viewer, quotaKey } = request;
    const viewerKey = JSON.stringify([viewer.isLocalClient, viewer.principal]);
    const key = JSON.stringify([viewerKey, name, Object.entries(query).sort()]);
    const existingEntry = this.#entries.get(key);
    if (existingEntry !== undefined) return existingEntry;
    if (!this.#hasCapacity(quotaKey)) this.#sweep();
    if (!this.#hasCapacity(quotaKey))
      throw overloadedError(
        'this member has reached its limit of distinct views: retry, or try another member',
      );
    const dataCache = this.#dataCaches.getOrInsertComputed(
      viewerKey,
      () => new ViewDataCache(this.#deps.context.deps),
    );
    const getPauseFactor = () => this.#entries.size / UI_CPU_SHARE_MAX;
    const entry = new CachedView({ deps: this.#deps, request, dataCache, getPauseFactor });
    this.#entries.set(key, entry);
    this.#countByQuotaKey.add(quotaKey, 1);
    const { deps } = this.#deps.context;
    this.#stopSweeping ??= deps.every(UI_VIEW_IDLE_MS, () => this.#sweep());
    return entry;
  }

  #hasCapacity(quotaKey: string): boolean {
    const used = this.#entries.size;
    const usage = {
      limit: UI_CACHED_VIEWS_MAX,
      used,
      usedByClient: this.#countByQuotaKey.get(quotaKey),
    };
    return withinFairShare(usage, () => false);
  }

  #sweep(): void {
    for (const [key, entry] of this.#entries) {
      if (!entry.isIdle) continue;
      this.#entries.delete(key);
      this.#countByQuotaKey.add(entry.quotaKey, -1);
    }
    const dataCachesInUse = new Set([...this.#entries.values()].map(({ dataCache }) => dataCache));
    for (const [viewerKey, dataCache] of this.#dataCaches)
      if (!dataCachesInUse.has(dataCache)) this.#dataCaches.delete(viewerKey);
    if (this.#entries.size > 0) return;
    this.#stopSweeping?.();
    this.#stopSweeping = undefined;
  }
}

interface CachedViewOptions {
  readonly deps: ViewDeps;
  readonly request: ViewRequest;
  readonly dataCache: ViewDataCache;
  /**
   * Returns the factor by which a build's CPU time is multiplied to get the pause before the next
   * build.
   */
  readonly getPauseFactor: () => number;
}

/**
 * How often a view is rebuilt even without writes, since call statistics and the status of other
 * members still change.
 */
const REFRESH_INTERVAL_MS = 2_000;

class CachedView {
  readonly dataCache: ViewDataCache;
  readonly quotaKey: string;
  readonly #options: CachedViewOptions;
  readonly #subscribers = new Set<ViewSubscriber>();
  #pendingBuild: Promise<BuiltView> | undefined;
  /**
   * ETag of the view that was last pushed to all subscribers. It can be older than the latest
   * build, which a non-streaming request may have triggered.
   */
  #publishedTag = '';
  #builtAtMs = Number.NEGATIVE_INFINITY;
  #pauseMs = UI_REFRESH_INTERVAL_MS;
  /**
   * Process CPU time during the previous build. The cost estimate is the minimum of the last two
   * samples, because a sample can include JIT compilation and unrelated work.
   */
  #previousCpuMs = 0;
  /** The fingerprint of the inputs of the last build. */
  #inputFingerprint = '';
  /** The access rules and ACLs with which the last build began. */
  #accessVersion: object | undefined;
  #cancelTimer: Cancel | undefined;

  constructor(options: CachedViewOptions) {
    this.#options = options;
    this.dataCache = options.dataCache;
    this.quotaKey = options.request.quotaKey;
  }

  get isIdle(): boolean {
    return this.#subscribers.size === 0 && this.#ageMs > UI_VIEW_IDLE_MS;
  }

  get #ageMs(): number {
    return this.#options.deps.context.deps.nowMs() - this.#builtAtMs;
  }

  get(): Promise<BuiltView> {
    if (this.#accessVersion !== getAccessVersion(this.#options.deps.context.service.access)) {
      // A build that is in progress may also show too much.
      const rebuild = () => this.#rebuild();
      return this.#pendingBuild?.then(rebuild, rebuild) ?? rebuild();
    }
    return this.#ageMs >= this.#pauseMs ? this.#rebuild() : this.#getLatest();
  }

  #getLatest(): Promise<BuiltView> {
    const cached = responseCache.get<BuiltView>(this, 'view');
    return cached === undefined ? this.#rebuild() : Promise.resolve(cached);
  }

  subscribe(subscriber: ViewSubscriber): () => void {
    this.#subscribers.add(subscriber);
    const unsubscribe = (): void => {
      this.#subscribers.delete(subscriber);
      if (this.#subscribers.size === 0) this.close();
    };
    this.get().then(
      (builtView) => {
        if (!this.#subscribers.has(subscriber)) return;
        subscriber.onView(builtView);
        if (this.#subscribers.size === 1) this.#publishedTag = builtView.tag;
        if (this.#cancelTimer === undefined) this.#scheduleRefresh();
      },
      (error) => {
        unsubscribe();
        subscriber.fail(error);
      },
    );
    return unsubscribe;
  }

  close(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  /**
   * Schedules the next refresh of the view. Any existing timer is cancelled first, because a
   * subscriber that arrived during the build may have started one.
   */
  #scheduleRefresh(): void {
    this.close();
    if (this.#subscribers.size === 0) return;
    const { deps } = this.#options.deps.context;
    this.#cancelTimer = deps.after(this.#pauseMs, () => void this.#refresh());
  }

  async #refresh(): Promise<void> {
    const needsRebuild =
      this.#computeFingerprint() !== this.#inputFingerprint || this.#ageMs >= REFRESH_INTERVAL_MS;
    try {
      const builtView = await (needsRebuild ? this.#rebuild() : this.#getLatest());
      if (builtView.tag !== this.#publishedTag)
        for (const subscriber of this.#subscribers) subscriber.onView(builtView);
      this.#publishedTag = builtView.tag;
    } catch (error) {
      for (const subscriber of this.#subscribers) subscriber.fail(error);
      this.#subscribers.clear();
    }
    this.#scheduleRefresh();
  }

  /** Returns a fingerprint of the inputs whose changes a view must show immediately. */
  #computeFingerprint(): string {
    const { service } = this.#options.deps.context;
    const { self, leader, hasQuorum } = service.status();
    const reports = service
      .members()
      .map(({ reachable, status }) => [reachable, status.role, status.term, status.hasQuorum]);
    return JSON.stringify([
      self.appliedIndex,
      leader,
      hasQuorum,
      reports,
      this.dataCache.updateCount,
    ]);
  }

  /** Rebuilds the view, or returns the build that is already in progress. */
  #rebuild(): Promise<BuiltView> {
    if (this.#pendingBuild !== undefined) return this.#pendingBuild;
    responseCache.delete(this, 'view');
    this.#pendingBuild = this.#build().finally(() => {
      this.#pendingBuild = undefined;
    });
    return this.#pendingBuild;
  }

  async #build(): Promise<BuiltView> {
    const { deps, request, dataCache, getPauseFactor } = this.#options;
    this.#builtAtMs = deps.context.deps.nowMs();
    const cpuBefore = process.cpuUsage();
    this.#inputFingerprint = this.#computeFingerprint();
    this.#accessVersion = getAccessVersion(deps.context.service.access);
    const source = new ViewDataSource(deps, request.viewer, dataCache);
    const view = await VIEW_BUILDERS[request.name](source, request.query);
    const builtView = serializeView(buildViewMetadata(source, getSubjectPath(request)), view);
    const cpuMs = cpuTimeSinceMs(cpuBefore);
    const costMs = Math.min(cpuMs, this.#previousCpuMs);
    this.#previousCpuMs = cpuMs;
    this.#pauseMs = Math.max(UI_REFRESH_INTERVAL_MS, costMs * getPauseFactor());
    // The size includes that of the server-sent event, which lives as long as the view.
    responseCache.set(this, 'view', builtView, 2 * measureText(builtView.text));
    return builtView;
  }
}

function getSubjectPath({ name, query }: ViewRequest): string {
  if (name === 'tree') return query.path ?? ROOT;
  return name === 'service' ? servicePath(query.name ?? '') : SERVICES_ROOT;
}

/**
 * Returns the CPU time, in milliseconds, that the process has used since `cpuBefore`. It
 * overestimates the cost of building a view, because it includes other work done while the build
 * was waiting.
 */
function cpuTimeSinceMs(cpuBefore: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(cpuBefore);
  return (user + system) / 1_000;
}

function serializeView(frame: ViewMetadata, view: object): BuiltView {
  const viewJson = JSON.stringify(view);
  const stableFrameJson = JSON.stringify({ ...frame, time: 0, revision: 0 });
  const tag = createHash('sha1').update(stableFrameJson).update(viewJson).digest('base64url');
  const separator = viewJson === '{}' ? '' : ',';
  return { text: `{"frame":${JSON.stringify(frame)}${separator}${viewJson.slice(1)}`, tag };
}
