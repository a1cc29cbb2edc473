/**
 * The shared view of all services. It has its own file in the disk cache, because a list that was
 * assembled from the files of single services would report the others as gone.
 */

import { CatalogCacheEntry } from '../../api/cache/cache-entries.js';
import type { CatalogState } from '../../catalog/catalog-reader.js';
import { decodeInstances } from '../../catalog/instance-filter.js';
import { UNSET_SETTINGS } from '../../catalog/service-view.js';
import {
  type CachedInstanceList,
  type CacheHandle,
  WHOLE_CATALOG,
} from '../../client/discovery/disk-cache.js';
import { StaleListDelay } from '../../client/discovery/stale-list-delay.js';
import type { WatchEvent } from '../../client/index.js';
import { SERVICES_ROOT } from '../../codec/instance.js';
import type { RollcallError } from '../../model/errors.js';
import { parentPath } from '../../model/path.js';
import type { AgentContext } from '../context.js';
import { createClosedError, SharedView } from './shared-view.js';

export class CatalogSubscription extends SharedView<CatalogState> {
  readonly #client: AgentContext['client'];
  #watch: Disposable | undefined;
  #cacheHandle: CacheHandle | undefined;
  #staleListDelay: StaleListDelay | undefined;
  /** The latest entry that a leader has confirmed. */
  #confirmedEntry: CatalogCacheEntry | undefined;
  #entry: CatalogCacheEntry | undefined;
  /** The time at which the state was last known to be current. Undefined while it is. */
  #currentAtMs: number | undefined;

  constructor({ client, time }: Pick<AgentContext, 'client' | 'time'>, region?: string) {
    super(time, 'the list of all services', region);
    this.#client = client;
  }

  get staleMs(): number | undefined {
    if (this.#currentAtMs === undefined) return undefined;
    return Math.round(this.time.nowMs() - this.#currentAtMs);
  }

  protected subscribe(): void {
    this.unsubscribe();
    this.#confirmedEntry = undefined;
    this.state = undefined;
    this.#entry = undefined;
    this.#currentAtMs = this.time.nowMs();
    void this.#loadFromDisk();
    const options = { scope: 'subtree', withProtocolData: true } as const;
    this.#watch = this.#client.watch(SERVICES_ROOT, options).subscribe(
      (event) => this.#onEvent(event),
      (error) => this.end(error ?? createClosedError()),
    );
  }

  protected unsubscribe(): void {
    this.#watch?.[Symbol.dispose]();
    this.#staleListDelay?.stop();
    this.#cacheHandle?.end();
    this.#cacheHandle = undefined;
  }

  protected override end(error: RollcallError): void {
    this.#currentAtMs ??= this.time.nowMs();
    super.end(error);
  }

  /** Serves the saved catalog once a stale list may be used, unless the cluster responds first. */
  async #loadFromDisk(): Promise<void> {
    const { time } = this;
    const getSnapshot = () => this.#getListForDiskCache();
    const handle = this.#client.diskCache?.open({
      service: WHOLE_CATALOG,
      filter: { region: this.region },
      getSnapshot,
    });
    this.#cacheHandle = handle;
    const getUnconfirmedMs = () => this.#client.getUnconfirmedMs();
    await new Promise<void>((resolve) => {
      this.#staleListDelay = new StaleListDelay({ time, getUnconfirmedMs }, resolve);
    });
    if (this.state !== undefined) return;
    const list = await handle?.load();
    if (list === undefined || this.state !== undefined || handle !== this.#cacheHandle) return;
    this.#currentAtMs = time.nowMs() - Math.max(0, time.wallMs() - list.currentAt);
    this.state = toState(list, this.region);
    this.notify();
  }

  #getListForDiskCache(): CachedInstanceList | undefined {
    if (this.#confirmedEntry === undefined) return undefined;
    const { services, revision, clusterEpoch } = this.#confirmedEntry.getState();
    return {
      instances: [...services.values()].flat(),
      revision,
      clusterEpoch,
      currentAt: Math.floor(this.time.wallMs() - (this.staleMs ?? 0)),
      settings: UNSET_SETTINGS,
      settingsByService: this.#confirmedEntry.getPolicySettings(),
    };
  }

  #onEvent(event: WatchEvent): void {
    if (event.type === 'snapshot') this.#entry = toEntry(event, this.region);
    else if (event.type === 'change') this.#entry?.apply(event.changes, event.revision);
    else if (event.type === 'live') this.#currentAtMs = undefined;
    else this.#currentAtMs ??= this.time.nowMs() - event.ageMs;
    if (event.type === 'stale') this.#staleListDelay?.onStale(event.ageMs);
    // A member without a leader may lack any number of services.
    if (this.#currentAtMs === undefined) {
      this.state = this.#entry?.getState();
      this.#confirmedEntry = this.#entry;
      this.#cacheHandle?.markDirty();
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
