/** The shared view of all services. It is not cached on disk. */
import { CatalogCacheEntry } from '../../api/cache/cache-entries.js';
import type { CatalogState } from '../../catalog/catalog-reader.js';
import { decodeInstances } from '../../catalog/instance-filter.js';
import type { WatchEvent } from '../../client/index.js';
import { SERVICES_ROOT } from '../../codec/instance.js';
import { parentPath } from '../../model/path.js';
import type { AgentContext } from '../context.js';
import { createClosedError, SharedView } from './shared-view.js';

export class CatalogSubscription extends SharedView<CatalogState> {
  readonly #client: AgentContext['client'];
  #watch: Disposable | undefined;
  #entry: CatalogCacheEntry | undefined;
  /** The time at which the state was last known to be current. Undefined while it is. */
  #currentAtMs: number | undefined;

  constructor({ client, time }: Pick<AgentContext, 'client' | 'time'>) {
    super(time, 'the list of all services');
    this.#client = client;
  }

  get staleMs(): number | undefined {
    if (this.#currentAtMs === undefined) return undefined;
    return Math.round(this.time.nowMs() - this.#currentAtMs);
  }

  protected subscribe(): void {
    this.state = undefined;
    this.#entry = undefined;
    this.#currentAtMs = this.time.nowMs();
    const options = { scope: 'subtree', withProtocolData: true } as const;
    this.#watch = this.#client.watch(SERVICES_ROOT, options).subscribe(
      (event) => this.#onEvent(event),
      (error) => this.end(error ?? createClosedError()),
    );
  }

  protected unsubscribe(): void {
    this.#watch?.[Symbol.dispose]();
  }

  #onEvent(event: WatchEvent): void {
    if (event.type === 'snapshot') this.#entry = toEntry(event);
    else if (event.type === 'change') this.#entry?.apply(event.changes, event.revision);
    else if (event.type === 'live') this.#currentAtMs = undefined;
    else this.#currentAtMs ??= this.time.nowMs() - event.ageMs;
    // A member without a leader may lack any number of services.
    if (this.#currentAtMs === undefined) this.state = this.#entry?.getState();
    this.notify();
  }
}

function toEntry(snapshot: WatchEvent & { readonly type: 'snapshot' }): CatalogCacheEntry {
  const { nodes, revision, clusterEpoch = '' } = snapshot;
  const isService = (path: string | undefined) => parentPath(path ?? '') === SERVICES_ROOT;
  const entry = new CatalogCacheEntry(clusterEpoch);
  entry.replace({
    instances: decodeInstances(nodes.filter(({ path }) => isService(parentPath(path)))),
    services: nodes.filter(({ path }) => isService(path)),
    service: undefined,
    childrenRevision: revision,
    revision,
  });
  return entry;
}
