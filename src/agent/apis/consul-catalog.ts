/**
 * Adds Consul's own fields (service ID, tags, weights, node) to the instances of the agent's
 * catalog. Subscriptions do not carry them, so they are read once for each version of an instance.
 */
import type { CatalogState, ServiceState } from '../../catalog/catalog-reader.js';
import type { Client } from '../../client/index.js';
import { instancePath } from '../../codec/instance.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import type { Instance } from '../../model/instance.js';
import { type ProtocolData, toClientExtension } from '../../model/instance-extension.js';
import type { CatalogDeps } from '../../protocols/consul/catalog-endpoints.js';

type Catalog = CatalogDeps['catalogCache'];
type Instances = readonly Instance[];

const READS_AT_ONCE_MAX = 256;
/** The timeout exceeds the time after which the SDK marks a subscription as stale. */
const READ_OPTIONS = { consistency: 'session', timeoutMs: 4_000 } as const;

export function withConsulData(catalog: Catalog, client: Client): Catalog {
  const loader = new ProtocolDataLoader(client);
  const completeService = (state: ServiceState) => loader.completeService(state);
  const completeCatalog = (state: CatalogState) => loader.completeCatalog(state);
  return {
    resolveServiceName: (name, principal) => catalog.resolveServiceName(name, principal),
    read: async (service, principal) => {
      const read = () => catalog.read(service, principal);
      return completeOrStale(await read(), completeService, read);
    },
    waitForChange: async (service, principal, wait) =>
      completeOrStale(await catalog.waitForChange(service, principal, wait), completeService, () =>
        catalog.read(service, principal),
      ),
    readAll: async (principal) => {
      const read = () => catalog.readAll(principal);
      return completeOrStale(await read(), completeCatalog, read);
    },
    waitForAnyChange: async (principal, wait) =>
      completeOrStale(await catalog.waitForAnyChange(principal, wait), completeCatalog, () =>
        catalog.readAll(principal),
      ),
  };
}

/** If the cluster fails during `complete`, the state has become stale, which needs no reads. */
async function completeOrStale<State extends { readonly staleMs?: number }>(
  state: State,
  complete: (state: State) => Promise<State>,
  readAgain: () => Promise<State>,
): Promise<State> {
  try {
    return await complete(state);
  } catch (error) {
    const latest = await readAgain();
    if (latest.staleMs === undefined) throw error;
    return complete(latest);
  }
}

class ProtocolDataLoader {
  readonly #client: Client;
  readonly #completed = new WeakMap<Instance, Instance>();
  readonly #reads = new WeakMap<Instance, Promise<void>>();
  /** Responses are cached by the identity of a list or map, so complete ones are reused. */
  readonly #lists = new WeakMap<Instances, Instances>();
  readonly #toCompleteMap = memoizeWeak((services: CatalogState['services']) =>
    this.#toMap(services),
  );

  constructor(client: Client) {
    this.#client = client;
  }

  async completeService(state: ServiceState): Promise<ServiceState> {
    if (state.staleMs === undefined) await this.#load([state.instances]);
    return { ...state, instances: this.#toList(state.instances) };
  }

  async completeCatalog(state: CatalogState): Promise<CatalogState> {
    if (state.staleMs !== undefined) return { ...state, services: this.#toMap(state.services) };
    await this.#load([...state.services.values()]);
    return { ...state, services: this.#toCompleteMap(state.services) };
  }

  #toMap(services: CatalogState['services']): CatalogState['services'] {
    return new Map([...services].map(([name, instances]) => [name, this.#toList(instances)]));
  }

  /** An instance whose data was not read is shown as one of another protocol would be. */
  #toList(instances: Instances): Instances {
    return this.#lists.get(instances) ?? instances.map((item) => this.#completed.get(item) ?? item);
  }

  async #load(lists: readonly Instances[]): Promise<void> {
    const incomplete = lists.filter((list) => !this.#lists.has(list));
    const missing = incomplete.flat().filter((instance) => !this.#completed.has(instance));
    for (let i = 0; i < missing.length; i += READS_AT_ONCE_MAX)
      await Promise.all(missing.slice(i, i + READS_AT_ONCE_MAX).map((item) => this.#read(item)));
    for (const list of incomplete) this.#lists.set(list, this.#toList(list));
  }

  #read(instance: Instance): Promise<void> | undefined {
    if (this.#completed.has(instance) || this.#reads.has(instance))
      return this.#reads.get(instance);
    const read = this.#client
      .getProtocolData(instancePath(instance.service, instance.id), READ_OPTIONS)
      .then((data) => void this.#completed.set(instance, withProtocolData(instance, data)))
      .finally(() => this.#reads.delete(instance));
    this.#reads.set(instance, read);
    return read;
  }
}

function withProtocolData(instance: Instance, protocolData: ProtocolData | undefined): Instance {
  if (protocolData?.protocol !== 'consul') return instance;
  const { checks = [], maintenance = [], revision } = instance;
  const extension = toClientExtension({ checks, maintenance, revision });
  return { ...instance, extension: { ...extension, protocolData } };
}
