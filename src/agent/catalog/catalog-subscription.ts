/**
 * The shared view of all services. It has its own file in the disk cache, because a list that was
 * assembled from the files of single services would report the others as gone.
 */

import {
  type CachedInstanceList,
  type CacheHandle,
  WHOLE_CATALOG,
} from '../../client/discovery/disk-cache.js';
import { StaleListDelay } from '../../client/discovery/stale-list-delay.js';
import type { WatchEvent } from '../../client/index.js';
import type { CatalogState } from '../../common/catalog/catalog-reader.js';
import { decodeInstances } from '../../common/catalog/instance-filter.js';
import { UNSET_SETTINGS } from '../../common/catalog/service-view.js';
import { SERVICES_ROOT } from '../../common/codec/instance.js';
import type { RollcallError } from '../../common/model/errors.js';
import { parentPath } from '../../common/model/path.js';
import { CatalogCacheEntry } from '../../protocols/api/cache/cache-entries.js';
import type { AgentContext } from '../context.js';
import { createClosedError, SharedView } from './shared-view.js';

/** Whether a leader confirms the watch's entry now. If not, the last one that it did confirm. */
type Freshness =
  | { readonly type: 'current' }
  | { readonly type: 'stale'; readonly sinceMs: number; readonly confirmed?: CatalogCacheEntry };

interface Resources {
  readonly watch: Disposable;
  readonly staleListDelay: StaleListDelay;
  readonly cacheHandle: CacheHandle | undefined;
}

export class CatalogSubscription extends SharedView<CatalogState> {
  readonly #client: AgentContext['client'];
  /** Set between `subscribe` and `unsubscribe`. */
  #resources: Resources | undefined;
  /** The catalog as the watch has delivered it, from its first snapshot on. */
  #entry: CatalogCacheEntry | undefined;
  #freshness: Freshness = { type: 'stale', sinceMs: this.time.nowMs() };

  constructor({ client, time }: Pick<AgentContext, 'client' | 'time'>, region?: string) {
    super(time, 'the list of all services', region);
    this.#client = client;
  }

  get staleMs(): number | undefined {
    if (this.#freshness.type === 'current') return undefined;
    return Math.round(this.time.nowMs() - this.#freshness.sinceMs);
  }

  protected subscribe(): void {
    const { time } = this;
    this.unsubscribe();
    this.state = undefined;
    this.#entry = undefined;
    this.#freshness = { type: 'stale', sinceMs: time.nowMs() };
    const cacheHandle = this.#client.diskCache?.open({
      service: WHOLE_CATALOG,
      filter: { region: this.region },
      getSnapshot: () => this.#getListForDiskCache(),
    });
    const staleListDelay = new StaleListDelay(
      { time, getUnconfirmedMs: () => this.#client.getUnconfirmedMs() },
      () => void this.#loadFromDisk(cacheHandle),
    );
    const options = { scope: 'subtree', withProtocolData: true } as const;
    const watch = this.#client.watch(SERVICES_ROOT, options).subscribe(
      (event) => this.#onEvent(event),
      (error) => this.end(error ?? createClosedError()),
    );
    this.#resources = { watch, staleListDelay, cacheHandle };
  }

  protected unsubscribe(): void {
    this.#resources?.watch[Symbol.dispose]();
    this.#resources?.staleListDelay.stop();
    this.#resources?.cacheHandle?.end();
    this.#resources = undefined;
  }

  protected override end(error: RollcallError): void {
    this.#markStale(0);
    super.end(error);
  }

  #markStale(ageMs: number): void {
    if (this.#freshness.type === 'stale') return;
    const sinceMs = this.time.nowMs() - ageMs;
    this.#freshness = { type: 'stale', sinceMs, ...(this.#entry && { confirmed: this.#entry }) };
  }

  /** Serves the saved catalog, unless the cluster responds first. */
  async #loadFromDisk(handle: CacheHandle | undefined): Promise<void> {
    if (this.isLoaded) return;
    const list = await handle?.load();
    if (list === undefined || this.isLoaded || handle !== this.#resources?.cacheHandle) return;
    const ageMs = Math.max(0, this.time.wallMs() - list.currentAt);
    this.#freshness = { type: 'stale', sinceMs: this.time.nowMs() - ageMs };
    this.state = toState(list, this.region);
    this.notify();
  }

  #getListForDiskCache(): CachedInstanceList | undefined {
    const entry = this.#freshness.type === 'current' ? this.#entry : this.#freshness.confirmed;
    if (entry === undefined) return undefined;
    const { services, revision, clusterEpoch } = entry.getState();
    return {
      instances: [...services.values()].flat(),
      revision,
      clusterEpoch,
      currentAt: Math.floor(this.time.wallMs() - (this.staleMs ?? 0)),
      settings: UNSET_SETTINGS,
      settingsByService: entry.getPolicySettings(),
    };
  }

  #onEvent(event: WatchEvent): void {
    if (event.type === 'snapshot') this.#entry = toEntry(event, this.region);
    else if (event.type === 'change') this.#entry?.apply(event.changes, event.revision);
    else if (event.type === 'live') this.#freshness = { type: 'current' };
    else this.#markStale(event.ageMs);
    if (event.type === 'stale') this.#resources?.staleListDelay.onStale(event.ageMs);
    // A member without a leader may lack any number of services.
    if (this.#freshness.type === 'current') {
      this.state = this.#entry?.getState();
      this.#resources?.cacheHandle?.markDirty();
    }
    this.notify();
  }
}

function toEntry(
  snapshot: WatchEvent & { readonly type: 'snapshot' },
  region: string | undefined,
): CatalogCacheEntry {
  const { nodes, revision, clusterEpoch = '' } = snapshot;
  const isService = (path: string | undefined) => parentPath(path ?? '') === SERVICES_ROOT;
  const entry = new CatalogCacheEntry(clusterEpoch, region);
  entry.replace({
    instances: decodeInstances(nodes.filter(({ path }) => isService(parentPath(path)))),
    services: nodes.filter(({ path }) => isService(path)),
    service: undefined,
    childrenRevision: revision,
    revision,
  });
  return entry;
}

function toState(list: CachedInstanceList, region: string | undefined): CatalogState {
  const { instances, revision, clusterEpoch = '', settingsByService = [] } = list;
  const entry = new CatalogCacheEntry(clusterEpoch, region);
  entry.replace({
    instances,
    services: [],
    service: undefined,
    childrenRevision: revision,
    revision,
  });
  for (const [service, settings] of settingsByService) entry.setSettings(service, settings);
  return entry.getState();
}
