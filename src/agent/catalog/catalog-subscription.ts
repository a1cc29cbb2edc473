/**
 * The shared view of all services. It has its own file in the disk cache, because a list that was
 * assembled from the files of single services would report the others as gone.
 */

import type { TreeWatch } from '../../client/core/watch.js';
import {
  type CachedInstanceList,
  type CacheHandle,
  WHOLE_CATALOG,
} from '../../client/discovery/disk-cache.js';
import { StaleListDelay } from '../../client/discovery/stale-list-delay.js';
import type { WatchEvent } from '../../client/index.js';
import type { CatalogState } from '../../common/catalog/catalog-reader.js';
import { UNSET_SETTINGS } from '../../common/catalog/service-view.js';
import { decodeInstance, SERVICES_ROOT } from '../../common/codec/instance.js';
import { Fifo } from '../../common/lib/collections/queue.js';
import type { Cancel } from '../../common/lib/environment.js';
import { runInSlices, type Steps } from '../../common/lib/time/time-slicing.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import type { TreeNode } from '../../common/model/node.js';
import { parentPath } from '../../common/model/path.js';
import { CatalogCacheEntry } from '../../protocols/api/cache/cache-entries.js';
import { createFaultHandler, type FaultHandler } from '../../protocols/api/fault-isolation.js';
import type { AgentContext } from '../context.js';
import { createClosedError, SharedView } from './shared-view.js';

/**
 * A change is saved after this time for each instance of the catalog. The whole file is rewritten, so
 * this keeps its cost near 1% of a core at any size.
 */
const SAVE_DELAY_MS_PER_INSTANCE = 2;

/** Interval at which the first snapshot is measured while it arrives. */
const MEASURE_INTERVAL_MS = 100;
/** Measured memory of a snapshot's node besides its data. */
const NODE_OVERHEAD_BYTES = 512;

/** Whether a leader confirms the watch's entry now. If not, the last one that it did confirm. */
type Freshness =
  | { readonly type: 'current' }
  | { readonly type: 'stale'; readonly sinceMs: number; readonly confirmed?: CatalogCacheEntry };

interface Resources {
  readonly watch: TreeWatch;
  readonly staleListDelay: StaleListDelay;
  readonly cacheHandle: CacheHandle | undefined;
  readonly stopMeasuring: Cancel;
  /** The unfinished updates, in order. Events wait here while a snapshot is being loaded. */
  readonly updates: Fifo<Steps>;
}

export class CatalogSubscription extends SharedView<CatalogState> {
  readonly #client: AgentContext['client'];
  readonly #onFault: FaultHandler;
  /** Set between `subscribe` and `unsubscribe`. */
  #resources: Resources | undefined;
  /** The catalog as the watch has delivered it, from its first snapshot on. */
  #entry: CatalogCacheEntry | undefined;
  #freshness: Freshness = { type: 'stale', sinceMs: this.time.nowMs() };
  /** The state that is served while stale. A member without a leader may lack any number of services. */
  #staleState: CatalogState | undefined;
  #cancelSave: Cancel | undefined;

  constructor(
    { client, time, logger }: Pick<AgentContext, 'client' | 'time' | 'logger'>,
    region?: string,
  ) {
    super({ client, time }, 'the list of all services', region);
    this.#client = client;
    this.#onFault = createFaultHandler(logger);
  }

  /** The current state is built on demand, because that copies the map of all services. */
  protected get state(): CatalogState | undefined {
    return this.#freshness.type === 'current' ? this.#entry?.getState() : this.#staleState;
  }

  /** Reads wait for the events that have arrived, however long a large catalog takes to load. */
  override get isReady(): boolean {
    return !this.#resources?.updates.length && super.isReady;
  }

  get staleMs(): number | undefined {
    if (this.#freshness.type === 'current') return undefined;
    return Math.round(this.time.nowMs() - this.#freshness.sinceMs);
  }

  protected subscribe(): void {
    const { time } = this;
    this.unsubscribe();
    this.#staleState = undefined;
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
    const watch = this.#client.watch(SERVICES_ROOT, options) as TreeWatch;
    const stopMeasuring = time.every(MEASURE_INTERVAL_MS, () => this.#measureSnapshot(watch));
    this.#resources = { watch, staleListDelay, cacheHandle, stopMeasuring, updates: new Fifo() };
    watch.outlastsRefusal = true;
    watch.deliverTo({
      onEvent: (event) => this.#enqueue(this.#applyEvent(event)),
      onDenied: async (error) => {
        // A client without any role is refused as a whole. An invalid token keeps the catalog.
        if (error.code === 'DENIED' || !(await this.#loadFromDisk(cacheHandle)))
          watch.cancel(error);
      },
      onEnd: (error) => {
        if (this.#resources?.watch === watch) this.end(error ?? createClosedError());
      },
    });
  }

  /** A catalog that is too large for the agent must be rejected before all of it has arrived. */
  #measureSnapshot({ assembler }: TreeWatch): void {
    let bytes = 0;
    for (const { data } of assembler.pendingNodes ?? []) bytes += NODE_OVERHEAD_BYTES + data.length;
    this.resize(bytes);
  }

  protected unsubscribe(): void {
    void this.#resources?.watch.close();
    this.#resources?.staleListDelay.stop();
    this.#resources?.stopMeasuring();
    this.#resources?.updates.clear();
    this.#resources?.cacheHandle?.end();
    this.#resources = undefined;
    this.#cancelSave?.();
    this.#cancelSave = undefined;
  }

  protected override end(error: RollcallError): void {
    this.#markStale(0);
    this.#resources?.updates.clear();
    if (error.code === 'DENIED') this.#forget();
    super.end(error);
  }

  /** Drops a catalog that the token may no longer read, so that no later outage brings it back. */
  #forget(): void {
    this.#entry = undefined;
    this.#staleState = undefined;
    this.#freshness = { type: 'stale', sinceMs: this.time.nowMs() };
    this.#resources?.cacheHandle?.remove();
    this.unsubscribe();
  }

  #markStale(ageMs: number): void {
    if (this.#freshness.type === 'stale') return;
    this.#staleState = this.state;
    // A restart during this outage must find the last changes.
    this.#resources?.cacheHandle?.markDirty();
    const sinceMs = this.time.nowMs() - ageMs;
    this.#freshness = { type: 'stale', sinceMs, ...(this.#entry && { confirmed: this.#entry }) };
  }

  #enqueue(update: Steps): void {
    const updates = this.#resources?.updates;
    updates?.push(update);
    if (updates?.length !== 1) return;
    runInSlices(this.#runUpdates(updates), this.time).catch((error) =>
      this.end(this.#onFault(error)),
    );
  }

  *#runUpdates(updates: Fifo<Steps>): Steps {
    while (updates.length > 0) {
      if (updates.peek()!.next().done) updates.shift();
      if (updates.length > 0) yield;
    }
    if (this.#entry !== undefined) {
      this.#resources?.stopMeasuring();
      this.resize(this.#entry.bytes);
    }
    this.notify();
  }

  /** Serves the saved catalog, unless the cluster responds first. Returns false if there is none. */
  async #loadFromDisk(handle: CacheHandle | undefined): Promise<boolean> {
    if (this.isLoaded) return true;
    const list = await handle?.load();
    if (list === undefined || handle !== this.#resources?.cacheHandle) return this.isLoaded;
    this.#enqueue(this.#applySavedList(list));
    return true;
  }

  *#applySavedList(list: CachedInstanceList): Steps {
    if (this.isLoaded) return;
    this.#staleState = yield* toState(list, this.region);
    const ageMs = Math.max(0, this.time.wallMs() - list.currentAt);
    this.#freshness = { type: 'stale', sinceMs: this.time.nowMs() - ageMs };
  }

  #scheduleSave(delayMs: number): void {
    this.#cancelSave ??= this.time.after(delayMs, () => {
      this.#cancelSave = undefined;
      this.#resources?.cacheHandle?.markDirty();
    });
  }

  #getListForDiskCache(): CachedInstanceList | undefined {
    const entry = this.#freshness.type === 'current' ? this.#entry : this.#freshness.confirmed;
    if (entry === undefined) return undefined;
    const { services, revision, clusterEpoch } = entry.getState();
    // This loop is many times faster than `flat`.
    const instances: Instance[] = [];
    for (const list of services.values()) for (const instance of list) instances.push(instance);
    return {
      instances,
      revision,
      clusterEpoch,
      currentAt: Math.floor(this.time.wallMs() - (this.staleMs ?? 0)),
      settings: UNSET_SETTINGS,
      settingsByService: entry.getPolicySettings(),
    };
  }

  *#applyEvent(event: WatchEvent): Steps {
    if (event.type === 'snapshot') this.#entry = yield* toEntry(event, this.region);
    else if (event.type === 'change') this.#entry?.apply(event.changes, event.revision);
    else if (event.type === 'live') this.#freshness = { type: 'current' };
    else this.#markStale(event.ageMs);
    if (event.type === 'stale') this.#resources?.staleListDelay.onStale(event.ageMs);
    if (this.#freshness.type === 'stale') return;
    this.#staleState = undefined;
    if (event.type === 'change')
      this.#scheduleSave((this.#entry?.size ?? 0) * SAVE_DELAY_MS_PER_INSTANCE);
    else this.#resources?.cacheHandle?.markDirty();
  }
}

function* toEntry(
  snapshot: WatchEvent & { readonly type: 'snapshot' },
  region: string | undefined,
): Steps<CatalogCacheEntry> {
  const { nodes, revision, clusterEpoch = '' } = snapshot;
  const isService = (path: string | undefined) => parentPath(path ?? '') === SERVICES_ROOT;
  const instances: Instance[] = [];
  const services: TreeNode[] = [];
  for (const node of nodes) {
    if (isService(node.path)) services.push(node);
    const instance = isService(parentPath(node.path)) && decodeInstance(node);
    if (instance) instances.push(instance);
    yield;
  }
  const entry = new CatalogCacheEntry(clusterEpoch, region);
  yield* entry.replaceInSteps({
    instances,
    services,
    service: undefined,
    childrenRevision: revision,
    revision,
  });
  return entry;
}

function* toState(list: CachedInstanceList, region: string | undefined): Steps<CatalogState> {
  const { instances, revision, clusterEpoch = '', settingsByService = [] } = list;
  const entry = new CatalogCacheEntry(clusterEpoch, region);
  yield* entry.replaceInSteps({
    instances,
    services: [],
    service: undefined,
    childrenRevision: revision,
    revision,
  });
  for (const [service, settings] of settingsByService) entry.setSettings(service, settings);
  return entry.getState();
}
