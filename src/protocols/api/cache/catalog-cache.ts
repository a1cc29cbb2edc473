/**
 * Catalog cache for clients that poll, use blocking queries or subscribe. Each requested service,
 * or the whole catalog, is a materialized view that a watch on this member's tree keeps up to date
 * while clients keep reading it, so repeated queries do not touch the tree. All clients and
 * protocols share a view, and each read of it is authorized.
 */

import { quotaKey } from '../../../common/admission/fair-share.js';
import type {
  CatalogReader,
  CatalogReadOptions,
  CatalogState,
  CatalogWaitOptions,
  InRegion,
  ServiceState,
} from '../../../common/catalog/catalog-reader.js';
import { instancePath, SERVICES_ROOT, servicePath } from '../../../common/codec/instance.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { getMemoryBudgets } from '../../../common/lib/memory/process-memory.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../common/model/access.js';
import { formatEpochToken } from '../../../common/model/cluster-epoch.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { Instance } from '../../../common/model/instance.js';
import {
  qualifyPath,
  resolveNamespaceRoot,
  toNamespaceName,
} from '../../../common/model/namespace.js';
import type { Freshness } from '../../../common/model/reader-lag.js';
import { getUnconfirmedMs, LOCAL_REGION } from '../../../common/model/regions.js';
import { validateServiceName } from '../catalog-operations.js';
import type { CallContext } from '../fault-isolation.js';
import { CATALOG_CACHE_CHANGES_MAX } from '../limits.js';
import type { Principal } from '../member-fanout.js';
import type { SharedTicker } from '../shared-ticker.js';
import {
  type CachedServiceState,
  CatalogCacheEntry,
  ServiceCacheEntry,
  ServiceNamesEntry,
} from './cache-entries.js';
import { estimateIndexBytes } from './catalog-index.js';
import { readChangeHistory, waitForRevision } from './change-history.js';
import { type FeedOptions, InstanceFeed, RetainedLists } from './instance-feed.js';
import {
  createNotReadyError,
  type MaterializedView,
  Materializer,
  type ViewSubscription,
} from './materializer.js';
import { MaterializerCache, type MaterializerHandle } from './materializer-cache.js';
import { responseCache } from './response-cache.js';
import { ServiceAuthorizer } from './service-authorizer.js';

interface CatalogCacheContext extends CallContext {
  readonly ticker: SharedTicker;
}

/** Interval at which idle materialized views are evicted. */
const SWEEP_MS = 5_000;
/**
 * Interval at which waiting readers are notified of changed access rules, so that those who lost
 * access fail. They receive nothing in the meantime, because every read is authorized.
 */
const ACCESS_CHECK_MS = 100;

export interface ServiceNamesSubscription {
  /** True once the view has failed, as when its namespace was deleted. */
  readonly isClosed: boolean;
  /** Returns undefined until the view is ready, and once it is closed. */
  getNames(): ReadonlySet<string> | undefined;
  stop(): void;
}

/** Waits until the view can be read. `authorize` throws if the reader has lost access. */
type Wait = (materializer: Materializer, authorize: () => void) => Promise<void>;

const waitUntilReady: Wait = (materializer) => materializer.ready();

type Reader = InRegion<Principal>;
type Services = CatalogState['services'];

/** Service names by their lower-case form. */
const namesByLowerCase = memoizeWeak((services: Services) =>
  Map.groupBy(services.keys(), (name) => name.toLowerCase()),
);

export class CatalogCache implements CatalogReader<Principal> {
  readonly retainedLists: RetainedLists;
  readonly #context: CatalogCacheContext;
  /** Materialized views, keyed by namespace and service. */
  readonly #materializers: MaterializerCache;
  /** Identifies a version of the rules, the ACLs and the catalog, in the response cache. */
  readonly #getVersion = memoizeWeak((_rulesVersion: object) =>
    memoizeWeak((_aclVersion: object) => memoizeWeak((_: Services) => ({}))),
  );
  /** Instance lists that need no ACL filtering, cached per version of the rules and the ACLs. */
  readonly #getOpenLists = memoizeWeak((_rulesVersion: object) =>
    memoizeWeak((_aclVersion: object) => new WeakSet<readonly Instance[]>()),
  );
  #stopTasks: (() => void) | undefined;

  constructor(context: CatalogCacheContext, budgets = getMemoryBudgets()) {
    this.retainedLists = new RetainedLists(budgets.retainedLists);
    this.#materializers = new MaterializerCache(budgets);
    this.#context = context;
  }

  async read(service: string, reader: Reader, freshness: Freshness): Promise<ServiceState> {
    const state = await this.#readService(service, reader, waitUntilReady);
    this.#recordRead(service, reader, freshness);
    return state;
  }

  waitForChange(service: string, reader: Reader, wait: CatalogWaitOptions): Promise<ServiceState> {
    return this.#readService(service, reader, async (materializer, authorize) => {
      await materializer.ready();
      authorize();
      await materializer.waitForChange(wait, authorize);
    });
  }

  async readAll(
    reader: Reader,
    freshness: Freshness,
    { allowsEmpty }: CatalogReadOptions = {},
  ): Promise<CatalogState> {
    const catalog = await this.#readCatalog(reader, waitUntilReady);
    const state = this.#filterForReader(reader, catalog, allowsEmpty);
    this.#recordRead(undefined, reader, freshness);
    return state;
  }

  waitForAnyChange(reader: Reader, wait: CatalogWaitOptions): Promise<CatalogState> {
    return this.#readCatalog(reader, async (materializer, authorize) => {
      await materializer.ready();
      authorize();
      await materializer.waitForChange(wait, authorize);
    }).then((catalog) => this.#filterForReader(reader, catalog, wait.allowsEmpty));
  }

  /**
   * Watches the names of a namespace's services, without decoding their instances. The caller must
   * hide those that a client may not read.
   */
  watchServiceNames(namespace: string, onChange: () => void): ServiceNamesSubscription {
    const { materializer, release } = this.#acquire(
      `${namespace}/*/names`,
      { namespace, identities: [LOCAL_MEMBER_IDENTITY] },
      () => new ServiceNamesEntry(),
    );
    const unlisten = materializer.listen(onChange);
    return {
      get isClosed() {
        return materializer.isClosed;
      },
      getNames: () =>
        materializer.isReady && !materializer.isClosed ? materializer.getState() : undefined,
      stop: () => {
        unlisten();
        release();
      },
    };
  }

  /**
   * Resolves a service name for a case-insensitive protocol. Returns the spelling under which the
   * service is registered or, failing that, a spelling that the client is allowed to read. Services
   * that the client may not read never affect the result.
   */
  async resolveServiceName(name: string, reader: Reader): Promise<string> {
    const validationError = validateServiceName(name);
    if (validationError !== undefined) throw validationError;
    const { access, regions } = this.#context.service;
    const mayRead = (service: string): boolean => {
      const path = qualifyPath(resolveNamespaceRoot(reader), servicePath(service));
      const { identities } = reader;
      return access.allows(identities, 'read', path) && access.isVisibleByAcl(identities, path);
    };
    // Another spelling may be the one that is imported.
    const region =
      reader.region && regions.resolve(resolveNamespaceRoot(reader), reader.region, name);
    if (mayRead(name) && !(region instanceof RollcallError)) {
      const { instances } = await this.#readService(name, reader, waitUntilReady);
      if (instances.length > 0) return name;
    }
    const { services } = await this.#readCatalog(reader, waitUntilReady);
    const lowerCaseName = name.toLowerCase();
    const registeredSpellings = namesByLowerCase(services).get(lowerCaseName) ?? [];
    return [...registeredSpellings, name, lowerCaseName].find(mayRead) ?? name;
  }

  /**
   * Watches a service. `onChange` is called synchronously, for all watchers, whenever the state or
   * the access rules may have changed. `getState` throws DENIED once the reader has lost access.
   */
  watch(service: string, reader: Reader, onChange: () => void): ViewSubscription<ServiceState> {
    return this.#watch(service, reader, onChange).view;
  }

  /** Subscribes to a service's changes. The caller must open and close the feed. */
  subscribe<Message>(
    service: string,
    reader: Reader,
    options: FeedOptions<Message>,
  ): InstanceFeed<Message> {
    const context = this.#context;
    const { region = reader.region } = options.filter ?? {};
    const { view, materializer } = this.#watch(service, { ...reader, region }, options.onChange);
    const readFirstState = async (after: number | undefined): Promise<ServiceState> => {
      if (after !== undefined && after > context.service.revision)
        await waitForRevision(context, after);
      await materializer.sync();
      const state = view.getState();
      if (
        region ||
        after === undefined ||
        after > state.revision ||
        state.since(after) !== undefined
      )
        return state;
      const missed = await readChangeHistory(context, {
        namespace: toNamespaceName(resolveNamespaceRoot(reader)),
        service,
        after,
        until: state.revision,
        // Beyond this, a snapshot is smaller.
        changesMax: Math.max(CATALOG_CACHE_CHANGES_MAX, state.instances.length),
      });
      // The history is read as the member, and an event holds only the ACL of its own time.
      if (view.getState().hiddenKey !== undefined) return state;
      return { ...state, since: (revision) => (revision === after ? missed : undefined) };
    };
    return new InstanceFeed({ view, readFirstState, retainedLists: this.retainedLists }, options);
  }

  close(): void {
    this.#stopTasks?.();
    this.#materializers.close();
  }

  #watch(service: string, reader: Reader, onChange: () => void) {
    const authorizer = this.#createAuthorizer(service, reader);
    const { materializer, release } = this.#acquireService(service, reader);
    const unlisten = materializer.listen(onChange);
    const view: ViewSubscription<ServiceState> = {
      ready: () => authorizer.admit().then(() => materializer.ready()),
      getState: () => {
        authorizer.authorize();
        return this.#checkRegion(authorizer.filter(materializer.getState()), reader, service);
      },
      stop: () => {
        unlisten();
        release();
      },
    };
    return { view, materializer };
  }

  /** Authorizes the reader before and after `wait`, and returns what it may see of the service. */
  async #readService(service: string, reader: Reader, wait: Wait): Promise<ServiceState> {
    const authorizer = this.#createAuthorizer(service, reader);
    await authorizer.admit();
    const { materializer, release } = this.#acquireService(service, reader);
    try {
      await wait(materializer, () => {
        authorizer.authorize();
        this.#checkRegion({}, reader, service);
      });
      authorizer.authorize();
      return this.#checkRegion(authorizer.filter(materializer.getState()), reader, service);
    } finally {
      release();
    }
  }

  /** Like `#readService`, for the unfiltered catalog of the reader's namespace. */
  async #readCatalog(reader: Reader, wait: Wait): Promise<CatalogState> {
    const { access } = this.#context.service;
    const root = resolveNamespaceRoot(reader);
    const checkAccess = () => access.checkNamespaceAccess(reader.identities, root);
    const authorize = (): void => {
      const denial = checkAccess();
      if (denial !== undefined) throw createDeniedError(denial);
    };
    // Authorize first, so that the error does not reveal whether the namespace exists.
    if (checkAccess() !== undefined) {
      await new Promise<void>((resolve) => access.whenRulesCurrent(resolve));
      authorize();
    }
    const namespace = toNamespaceName(root);
    const region = this.#getViewRegion(reader);
    const { materializer, release } = this.#acquire(
      `${namespace}/*/instances/${region}`,
      { namespace, identities: reader.identities },
      (clusterEpoch) => new CatalogCacheEntry(clusterEpoch, region),
    );
    try {
      await wait(materializer, () => {
        authorize();
        this.#checkRegion({}, reader);
      });
      authorize();
      return this.#checkRegion(materializer.getState(), reader);
    } finally {
      release();
    }
  }

  /** Returns the region of the reader's view, or an empty string for the default view. */
  #getViewRegion(reader: Reader, service?: string): string {
    if (!reader.region) return '';
    const member = this.#context.service;
    const region = member.regions.resolve(resolveNamespaceRoot(reader), reader.region, service);
    if (!(region instanceof RollcallError)) return region;
    if (!member.leaderContact().isConfirmed) throw createNotReadyError();
    // The error must not reveal the imports of a service that the client may not read.
    if (service !== undefined) this.#createAuthorizer(service, reader).authorize();
    throw region;
  }

  /** Throws unless the named region can still be read, and adds the age of unconfirmed copies. */
  #checkRegion<State extends object>(state: State, reader: Reader, service?: string): State {
    const region = this.#getViewRegion(reader, service);
    if (region === '' || region === LOCAL_REGION) return state;
    const { regions } = this.#context.service;
    const root = resolveNamespaceRoot(reader);
    const imports =
      service === undefined
        ? regions.listLinks(root).find((link) => link.region === region)?.imports
        : [regions.getImport(root, region, service) ?? []].flat();
    const staleMs = getUnconfirmedMs(imports ?? [], this.#context.deps.wallMs());
    return staleMs === undefined ? state : { ...state, staleMs };
  }

  #recordRead(service: string | undefined, reader: Reader, freshness: Freshness): void {
    const [root, region] = [resolveNamespaceRoot(reader), this.#getViewRegion(reader, service)];
    const { identities } = reader;
    this.#context.service.drainWaits.record({ root, service, region, identities, freshness });
  }

  #createAuthorizer(service: string, reader: Reader): ServiceAuthorizer {
    const validationError = validateServiceName(service);
    if (validationError !== undefined) throw validationError;
    return new ServiceAuthorizer(this.#context.service.access, reader, service);
  }

  #acquireService(service: string, reader: Reader): MaterializerHandle<CachedServiceState> {
    const namespace = toNamespaceName(resolveNamespaceRoot(reader));
    const region = this.#getViewRegion(reader, service);
    return this.#acquire(
      `${namespace}/${service}/@${region}`,
      { namespace, identities: reader.identities },
      (clusterEpoch) => new ServiceCacheEntry(service, clusterEpoch, region),
    );
  }

  /**
   * Acquires or creates the materialized view for a key. Each key must always be used with the same
   * kind of content.
   */
  #acquire<State>(
    key: string,
    { namespace, identities }: Principal & { readonly namespace: string },
    create: (clusterEpoch: string) => MaterializedView<State>,
  ): MaterializerHandle<State> {
    this.#stopTasks ??= this.#startTasks();
    return this.#materializers.acquire(key, quotaKey(identities), () => {
      const clusterEpoch = formatEpochToken(this.#context.service.status().clusterEpoch);
      return new Materializer(this.#context, namespace, create(clusterEpoch));
    });
  }

  /** Starts the periodic tasks, which run while there are views. */
  #startTasks(): () => void {
    const { service, ticker } = this.#context;
    const { access } = service;
    let { rulesVersion, aclVersion } = access;
    const stopSweeping = ticker.add(SWEEP_MS, () => this.#sweep());
    const stopChecking = ticker.add(ACCESS_CHECK_MS, () => {
      if (access.rulesVersion === rulesVersion && access.aclVersion === aclVersion) return;
      ({ rulesVersion, aclVersion } = access);
      this.#materializers.notifyAll();
    });
    return () => {
      stopSweeping();
      stopChecking();
    };
  }

  /**
   * Filters the catalog by the reader's permissions. Throws if the reader may read none of the
   * existing services, because an empty list would suggest that they are gone.
   */
  #filterForReader(reader: Reader, catalog: CatalogState, allowsEmpty = false): CatalogState {
    const { access } = this.#context.service;
    const root = resolveNamespaceRoot(reader);
    const services = this.#filterReadable(catalog.services, this.#normalizePrincipal(reader), root);
    const mayRead = (name: string) =>
      access.allows(reader.identities, 'read', qualifyPath(root, servicePath(name)));
    if (
      !allowsEmpty &&
      services.size === 0 &&
      catalog.services.size > 0 &&
      ![...catalog.services.keys()].some(mayRead)
    )
      throw createDeniedError('this client may not read any of the services');
    if (services === catalog.services) return catalog;
    return {
      ...catalog,
      services,
      readerKey: this.#normalizePrincipal(reader).identities.join(' '),
    };
  }

  #filterReadable(allServices: Services, { identities }: Principal, root: string): Services {
    const { access } = this.#context.service;
    // In report mode, each service that a client would be denied must be recorded.
    const mayReadAll =
      access.mode !== 'report' &&
      access.allows(identities, 'read', qualifyPath(root, SERVICES_ROOT));
    if (mayReadAll && !access.hasAnyAcl) return allServices;
    const version = this.#getVersion(access.rulesVersion)(access.aclVersion)(allServices);
    const key = identities.join(' ');
    const cachedServices = responseCache.get<Services>(version, key);
    if (cachedServices !== undefined) return cachedServices;
    const isVisibleTo =
      (client: readonly string[]) =>
      ({ service, id }: Instance) =>
        access.isVisibleByAcl(client, qualifyPath(root, instancePath(service, id)));
    const openLists = this.#getOpenLists(access.rulesVersion)(access.aclVersion);
    const services = new Map<string, readonly Instance[]>();
    for (const [name, instances] of allServices) {
      const path = qualifyPath(root, servicePath(name));
      if (access.checkAccess(identities, 'read', path) !== undefined) continue;
      const isOpen =
        !access.hasAnyAcl || openLists.has(instances) || instances.every(isVisibleTo([]));
      if (isOpen && access.hasAnyAcl) openLists.add(instances);
      const visibleInstances = isOpen ? instances : instances.filter(isVisibleTo(identities));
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
    const readable = seesEverything ? allServices : services;
    responseCache.set(version, key, readable, seesEverything ? 0 : estimateIndexBytes(services));
    return readable;
  }

  /**
   * Removes IP identities unless the access rules depend on them, so that clients that differ only
   * by address share one filtered catalog.
   */
  #normalizePrincipal({ identities, namespace }: Principal): Principal {
    if (this.#context.service.access.dependsOnAddress) return { identities, namespace };
    return { identities: identities.filter((identity) => !identity.startsWith('ip:')), namespace };
  }

  #sweep(): void {
    this.#materializers.sweep();
    if (!this.#materializers.isEmpty) return;
    this.#stopTasks?.();
    this.#stopTasks = undefined;
  }
}

function createDeniedError(reason: string): RollcallError {
  return new RollcallError('DENIED', `not permitted: ${reason}`);
}
