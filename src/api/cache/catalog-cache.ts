/**
 * Catalog cache for protocols whose clients poll or use blocking queries. Each requested service,
 * or the whole catalog, is a materialized view that a watch on this member's tree keeps up to date
 * while clients keep reading it, so repeated queries do not touch the tree.
 */

import type {
  CatalogReader,
  CatalogState,
  CatalogWaitOptions,
  ServiceState,
} from '../../catalog/catalog-reader.js';
import { instancePath, servicePath } from '../../codec/instance.js';
import { groupBy, memoizeWeak } from '../../lib/collections/group-by.js';
import { LOCAL_MEMBER_IDENTITY } from '../../model/access.js';
import { formatEpochToken } from '../../model/cluster-epoch.js';
import { RollcallError } from '../../model/errors.js';
import type { Instance } from '../../model/instance.js';
import { POLLER_IDLE_TIMEOUT_MS } from '../../model/limits.js';
import { qualifyPath, resolveNamespaceRoot, toNamespaceName } from '../../model/namespace.js';
import { validateServiceName } from '../catalog-operations.js';
import type { CallContext } from '../fault-isolation.js';
import type { Principal } from '../member-fanout.js';
import type { SharedTicker } from '../shared-ticker.js';
import { CatalogCacheEntry, ServiceCacheEntry } from './cache-entries.js';
import { type MaterializedView, Materializer, type ViewSubscription } from './materializer.js';
import { MaterializerCache, type MaterializerHandle } from './materializer-cache.js';

interface CatalogCacheContext extends CallContext {
  readonly ticker: SharedTicker;
}

/** Interval at which idle materialized views are evicted. */
const SWEEP_MS = 5_000;
/**
 * Pseudo service name that stands for all services. It is used to record clients that poll the
 * whole catalog rather than one service.
 */
const ALL_SERVICES = '';

type Services = CatalogState['services'];

/** Service names by their lower-case form. */
const namesByLowerCase = memoizeWeak((services: Services) =>
  groupBy(services.keys(), (name) => name.toLowerCase()),
);

export class CatalogCache implements CatalogReader<Principal> {
  readonly #context: CatalogCacheContext;
  /** Materialized views, keyed by principal and service. */
  readonly #materializers = new MaterializerCache();
  /** For each ACL version and catalog snapshot, the services that each reader may read. */
  readonly #getReadableCache = memoizeWeak((_aclVersion: object) =>
    memoizeWeak((_: Services) => new Map<string, Services>()),
  );
  /** The ACL version under which each service's view was last checked. */
  readonly #checkedAclVersions = new WeakMap<Materializer<ServiceState>, object>();
  #stopSweeping: (() => void) | undefined;

  constructor(context: CatalogCacheContext) {
    this.#context = context;
  }

  async read(service: string, reader: Principal): Promise<ServiceState> {
    return withMaterializer(this.#acquireService(service, reader), (materializer) =>
      this.#readPolled(materializer, service, reader),
    );
  }

  async waitForChange(
    service: string,
    reader: Principal,
    wait: CatalogWaitOptions,
  ): Promise<ServiceState> {
    return withMaterializer(this.#acquireService(service, reader), (materializer) =>
      readNext(materializer, wait),
    );
  }

  async readAll(reader: Principal): Promise<CatalogState> {
    const catalog = await withMaterializer(this.#acquireCatalog(reader), (materializer) =>
      this.#readPolled(materializer, ALL_SERVICES, reader),
    );
    return this.#filterForReader(reader, catalog);
  }

  async waitForAnyChange(reader: Principal, wait: CatalogWaitOptions): Promise<CatalogState> {
    return this.#filterForReader(
      reader,
      await withMaterializer(this.#acquireCatalog(reader), (materializer) =>
        readNext(materializer, wait),
      ),
    );
  }

  /**
   * Resolves a service name for a case-insensitive protocol. Returns the spelling under which the
   * service is registered or, failing that, a spelling that the client is allowed to read. Services
   * that the client may not read never affect the result.
   */
  async resolveServiceName(name: string, reader: Principal): Promise<string> {
    const validationError = validateServiceName(name);
    if (validationError !== undefined) throw validationError;
    const { access } = this.#context.service;
    const mayRead = (service: string): boolean => {
      const path = qualifyPath(resolveNamespaceRoot(reader), servicePath(service));
      const { identities } = reader;
      return access.allows(identities, 'read', path) && access.isVisibleByAcl(identities, path);
    };
    if (mayRead(name)) {
      const { instances } = await withMaterializer(this.#acquireService(name, reader), readCurrent);
      if (instances.length > 0) return name;
    }
    const { services } = await withMaterializer(this.#acquireCatalog(reader), readCurrent);
    const lowerCaseName = name.toLowerCase();
    const registeredSpellings = namesByLowerCase(services).get(lowerCaseName) ?? [];
    return [...registeredSpellings, name, lowerCaseName].find(mayRead) ?? name;
  }

  /**
   * Watches a service. `onChange` is called synchronously, for all watchers, whenever the state may
   * have changed.
   */
  watch(service: string, reader: Principal, onChange: () => void): ViewSubscription<ServiceState> {
    const { materializer, release } = this.#acquireService(service, reader);
    const subscription = materializer.watch(onChange);
    const stop = () => {
      subscription.stop();
      release();
    };
    return { ...subscription, stop };
  }

  close(): void {
    this.#stopSweeping?.();
    this.#materializers.close();
  }

  async #readPolled<State>(
    materializer: Materializer<State>,
    service: string,
    reader: Principal,
  ): Promise<State> {
    // Record the poll interval, because a polling client sees a change only at its next poll. The
    // member's own reads do not count, since it calls no services.
    const sinceMs = materializer.recordPoll(reader.identities.join(' '));
    const isCaller = reader.identities[0] !== LOCAL_MEMBER_IDENTITY;
    if (isCaller && sinceMs <= POLLER_IDLE_TIMEOUT_MS)
      this.#context.service.readers.recordPoll(service, sinceMs);
    return readCurrent(materializer);
  }

  #acquireService(service: string, reader: Principal): MaterializerHandle<ServiceState> {
    const validationError = validateServiceName(service);
    if (validationError !== undefined) throw validationError;
    const principal = this.#normalizePrincipal(reader);
    const key = JSON.stringify([service, principal.namespace ?? '', ...principal.identities]);
    const acquire = () =>
      this.#acquire(key, principal, (clusterEpoch) => new ServiceCacheEntry(service, clusterEpoch));
    const handle = acquire();
    if (!this.#hasHiddenInstance(handle.materializer, principal)) return handle;
    handle.materializer.close();
    handle.release();
    return acquire();
  }

  /** Returns whether an ACL that was set since the last call hides an instance of the view. */
  #hasHiddenInstance(materializer: Materializer<ServiceState>, reader: Principal): boolean {
    const { access } = this.#context.service;
    const checkedVersion = this.#checkedAclVersions.get(materializer) ?? access.aclVersion;
    this.#checkedAclVersions.set(materializer, access.aclVersion);
    if (checkedVersion === access.aclVersion || reader.identities[0] === LOCAL_MEMBER_IDENTITY)
      return false;
    const root = resolveNamespaceRoot(reader);
    const isHidden = ({ service, id }: Instance) =>
      !access.isVisibleByAcl(reader.identities, qualifyPath(root, instancePath(service, id)));
    return materializer.getState().instances.some(isHidden);
  }

  /**
   * Acquires the view of the whole catalog, which all readers of a namespace share. It is filtered
   * by permission on each read.
   */
  #acquireCatalog(reader: Principal): MaterializerHandle<CatalogState> {
    const namespace = toNamespaceName(resolveNamespaceRoot(reader));
    const principal = { identities: [LOCAL_MEMBER_IDENTITY], namespace };
    return this.#acquire(
      JSON.stringify([namespace]),
      principal,
      (clusterEpoch) => new CatalogCacheEntry(clusterEpoch),
    );
  }

  /**
   * Acquires or creates the materialized view for a key. Each key must always be used with the same
   * kind of content.
   */
  #acquire<State>(
    key: string,
    principal: Principal,
    create: (clusterEpoch: string) => MaterializedView<State>,
  ): MaterializerHandle<State> {
    const { service, ticker } = this.#context;
    this.#stopSweeping ??= ticker.add(SWEEP_MS, () => this.#sweep());
    return this.#materializers.acquire(key, service.access.rulesVersion, () => {
      return new Materializer(
        this.#context,
        principal,
        create(formatEpochToken(service.status().clusterEpoch)),
      );
    });
  }

  /**
   * Filters the catalog by the reader's permissions. Throws if the reader may read none of the
   * existing services, because an empty list would suggest that they are gone.
   */
  #filterForReader(reader: Principal, catalog: CatalogState): CatalogState {
    const { access } = this.#context.service;
    const root = resolveNamespaceRoot(reader);
    const denial = access.checkNamespaceAccess(reader.identities, root);
    if (denial !== undefined) throw createDeniedError(denial);
    const services = this.#filterReadable(catalog.services, this.#normalizePrincipal(reader), root);
    const mayRead = (name: string) =>
      access.allows(reader.identities, 'read', qualifyPath(root, servicePath(name)));
    if (
      services.size === 0 &&
      catalog.services.size > 0 &&
      ![...catalog.services.keys()].some(mayRead)
    )
      throw createDeniedError('this client may not read any of the services');
    return { ...catalog, services };
  }

  #filterReadable(allServices: Services, { identities }: Principal, root: string): Services {
    const { access } = this.#context.service;
    const servicesByReader = this.#getReadableCache(access.aclVersion)(allServices);
    const key = identities.join(' ');
    const cachedServices = servicesByReader.get(key);
    if (cachedServices !== undefined) return cachedServices;
    const isVisible = ({ service, id }: Instance) =>
      access.isVisibleByAcl(identities, qualifyPath(root, instancePath(service, id)));
    const services = new Map<string, readonly Instance[]>();
    for (const [name, instances] of allServices) {
      const path = qualifyPath(root, servicePath(name));
      if (access.checkAccess(identities, 'read', path) !== undefined) continue;
      const visibleInstances = instances.filter(isVisible);
      if (visibleInstances.length > 0)
        services.set(
          name,
          visibleInstances.length < instances.length ? visibleInstances : instances,
        );
    }
    // Return the original map to clients that may read everything. Encoded responses are cached by
    // object reference, so these clients then share one encoding.
    const seesEverything = [...allServices].every(
      ([name, instances]) => services.get(name) === instances,
    );
    servicesByReader.set(key, seesEverything ? allServices : services);
    return servicesByReader.get(key)!;
  }

  /**
   * Removes IP identities unless the access rules depend on them, so that clients that differ only
   * by address share one view.
   */
  #normalizePrincipal({ identities, namespace }: Principal): Principal {
    if (this.#context.service.access.dependsOnAddress) return { identities, namespace };
    return { identities: identities.filter((identity) => !identity.startsWith('ip:')), namespace };
  }

  #sweep(): void {
    this.#materializers.sweep();
    if (!this.#materializers.isEmpty) return;
    this.#stopSweeping?.();
    this.#stopSweeping = undefined;
  }
}

function createDeniedError(reason: string): RollcallError {
  return new RollcallError('DENIED', `not permitted: ${reason}`);
}

async function withMaterializer<State>(
  { materializer, release }: MaterializerHandle<State>,
  read: (materializer: Materializer<State>) => Promise<State>,
): Promise<State> {
  try {
    return await read(materializer);
  } finally {
    release();
  }
}

async function readCurrent<State>(materializer: Materializer<State>): Promise<State> {
  await materializer.ready();
  return materializer.getState();
}

async function readNext<State>(
  materializer: Materializer<State>,
  wait: CatalogWaitOptions,
): Promise<State> {
  await materializer.ready();
  await materializer.waitForChange(wait);
  return materializer.getState();
}
