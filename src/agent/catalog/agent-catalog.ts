/**
 * The catalog that the agent's local APIs read. All local clients share one subscription for each
 * service, which uses the agent's token. A client's own token is authorized by the cluster.
 */
import { isDeepStrictEqual } from 'node:util';
import { Gauge } from 'prom-client';
import type {
  CatalogReader,
  CatalogReadOptions,
  CatalogState,
  CatalogWaitOptions,
  InRegion,
  ServiceState,
} from '../../common/catalog/catalog-reader.js';
import { LagMeter } from '../../common/catalog/lag-meter.js';
import { toLocalCatalog, toLocalService } from '../../common/catalog/region-lookup.js';
import { SERVICES_ROOT, servicePath } from '../../common/codec/instance.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { Cancel } from '../../common/lib/environment.js';
import { getMemoryBudgets } from '../../common/lib/memory/process-memory.js';
import { toHostLabel } from '../../common/lib/net/address.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { ROOT, validateName } from '../../common/model/path.js';
import type { Freshness } from '../../common/model/reader-lag.js';
import { LOCAL_REGION, REGION_LINKS_MAX } from '../../common/model/regions.js';
import {
  type FeedOptions,
  InstanceFeed,
  RetainedLists,
} from '../../protocols/api/cache/instance-feed.js';
import type { ViewSubscription } from '../../protocols/api/cache/materializer.js';
import type { Principal } from '../../protocols/api/member-fanout.js';
import type { AgentContext } from '../context.js';
import type { LocalIdentities } from '../local-instances.js';
import { isListenTokenRefused } from '../network-context.js';
import { getViewBudget, toViewKey } from '../shared-discovery.js';
import { AgentRegions } from './agent-regions.js';
import type { ClusterAvailability } from './cached-reader.js';
import { CatalogSubscription } from './catalog-subscription.js';
import { type Lease, Pool } from './pool.js';
import { ServiceSubscription } from './service-subscription.js';
import { createClosedError, type SharedView } from './shared-view.js';
import { TokenAuthorizer } from './token-authorizer.js';
import {
  CatalogViewReader,
  type ReaderOptions,
  type RegionScope,
  ViewReader,
} from './view-reader.js';

const SUBSCRIPTIONS_MAX = 2_048;
/** Each token has its own connection to the cluster. */
const TOKENS_MAX = 128;
const SWEEP_INTERVAL_MS = 60_000;
/** A subscription or an authorization is released after this time without a reader. */
const IDLE_MS = 3_600_000;
/** How long the list of service names is reused, and how long a request for it may take. */
const NAMES_TTL_MS = 1_000;

type Reader = InRegion<Principal>;

interface ServiceNames {
  /** The same object until the names change. */
  readonly names: ReadonlySet<string>;
  /** False if the cluster did not respond. The names are then those that the agent knows of. */
  readonly isCurrent: boolean;
}

const groupByHostLabel = memoizeWeak((names: ReadonlySet<string>) =>
  Map.groupBy(names, toHostLabel),
);

export class AgentCatalog implements CatalogReader<Principal> {
  readonly regions: AgentRegions;
  readonly #context: AgentContext;
  readonly #identities: LocalIdentities;
  readonly #services: Pool<ServiceSubscription>;
  readonly #catalog: Pool<CatalogSubscription>;
  readonly #authorizers: Pool<TokenAuthorizer>;
  readonly #retainedLists = new RetainedLists(getMemoryBudgets().retainedLists);
  readonly #lagMeter: LagMeter;
  readonly #stopSweeping: Cancel;
  #names: ReadonlySet<string> = new Set();
  /** The services in the disk cache, which is listed once for each outage. */
  #cachedNames: Promise<readonly string[]> | undefined;
  #namesRequest: { readonly result: Promise<ServiceNames>; expiresAtMs: number } | undefined;
  #isClosed = false;

  constructor(context: AgentContext, identities: LocalIdentities) {
    const { time, metrics } = context;
    this.#context = context;
    this.#identities = identities;
    this.#lagMeter = new LagMeter(time);
    this.regions = new AgentRegions(context, () => this.availability);
    const budget = getViewBudget(context.client);
    this.#services = new Pool({ time, budget, sizeMax: SUBSCRIPTIONS_MAX, name: 'subscriptions' });
    this.#catalog = new Pool({
      time,
      budget,
      sizeMax: 1 + REGION_LINKS_MAX,
      name: 'catalog subscriptions',
    });
    this.#authorizers = new Pool({ time, sizeMax: TOKENS_MAX, name: 'tokens' });
    this.#stopSweeping = time.every(SWEEP_INTERVAL_MS, () => this.#sweep());
    const gauge: Gauge = new Gauge({
      name: 'rollcall_agent_subscriptions',
      help: 'Services that the local APIs subscribe to, by whether their list is live or stale.',
      labelNames: ['state'],
      registers: [metrics],
      collect: () => {
        const live = [...this.#services].filter(({ isCurrent }) => isCurrent).length;
        gauge.set({ state: 'live' }, live);
        gauge.set({ state: 'stale' }, this.#services.size - live);
      },
    });
  }

  async read(service: string, principal: Reader, freshness: Freshness): Promise<ServiceState> {
    if (principal.region) await this.#checkRegion(principal.region, service);
    const state = await readOnce(this.#openService(service, principal));
    this.#reportRead(service, principal, freshness);
    return state;
  }

  async waitForChange(
    service: string,
    principal: Reader,
    wait: CatalogWaitOptions,
  ): Promise<ServiceState> {
    if (principal.region) await this.#checkRegion(principal.region, service);
    return readOnce(this.#openService(service, principal), wait);
  }

  async readAll(
    principal: Reader,
    freshness: Freshness,
    { allowsEmpty }: CatalogReadOptions = {},
  ): Promise<CatalogState> {
    if (principal.region) await this.#checkRegion(principal.region);
    const state = await readOnce(this.#openCatalog(principal, allowsEmpty));
    this.#reportRead(undefined, principal, freshness);
    return state;
  }

  async waitForAnyChange(principal: Reader, wait: CatalogWaitOptions): Promise<CatalogState> {
    if (principal.region) await this.#checkRegion(principal.region);
    return readOnce(this.#openCatalog(principal, wait.allowsEmpty), wait);
  }

  /**
   * Watches a service. `onChange` is called whenever the state, its staleness or the client's
   * authorization may have changed. `getState` is authorized only after `ready` has resolved.
   */
  watch(service: string, principal: Reader, onChange: () => void): ViewSubscription<ServiceState> {
    return this.#openService(service, principal, onChange);
  }

  /** Subscribes to a service's changes. The caller must open and close the feed. */
  subscribe<Message>(
    service: string,
    principal: Reader,
    options: FeedOptions<Message>,
  ): InstanceFeed<Message> {
    const { region = principal.region } = options.filter ?? {};
    const view = this.#openService(service, { ...principal, region }, options.onChange);
    const readFirstState = (after = 0) => view.readAtLeast(after);
    return new InstanceFeed({ view, readFirstState, retainedLists: this.#retainedLists }, options);
  }

  /** Returns the spelling under which a service is registered, for case-insensitive protocols. */
  resolveServiceName(name: string, principal?: Reader): Promise<string> {
    return this.#resolveSpelling(name, principal?.region, { isHostName: false });
  }

  /** Like `resolveServiceName`, but "-" also stands for "_", as in DNS. */
  resolveHostName(name: string): Promise<string> {
    return this.#resolveSpelling(name, undefined, { isHostName: true });
  }

  async #resolveSpelling(
    name: string,
    region: string | undefined,
    { isHostName }: { readonly isHostName: boolean },
  ): Promise<string> {
    requireServiceName(name);
    if (this.hasInstances(name, region)) return name;
    const { names } = await this.readServiceNames();
    const matches = groupByHostLabel(names).get(toHostLabel(name)) ?? [];
    const sameNames = matches.filter((it) => it.toLowerCase() === name.toLowerCase());
    // `a-b` must not reach `a_b` while a service of its own has no instances.
    const spellings = (isHostName && sameNames.length === 0 ? matches : sameNames).toSorted(
      (a, b) => Number(b === name) - Number(a === name),
    );
    if (spellings.length < 2) return spellings[0] ?? name;
    // A name stays listed, and in the disk cache, after its last instance has left.
    const reader = { identities: [], region };
    for (const spelling of spellings) {
      const state = await readOnce(this.#openService(spelling, reader)).catch(() => undefined);
      if (state?.instances.length) return spelling;
    }
    return spellings[0]!;
  }

  /** Returns whether the service is subscribed to and has instances. */
  hasInstances(service: string, region?: string): boolean {
    return (
      this.#services.peek(toViewKey(service, this.#toViewRegion(region)))?.hasInstances === true
    );
  }

  /** Returns the names of the services that the agent's token can list. Never rejects. */
  readServiceNames(): Promise<ServiceNames> {
    const { time } = this.#context;
    if (this.#namesRequest === undefined || time.nowMs() >= this.#namesRequest.expiresAtMs) {
      const result = this.#fetchNames().finally(() => {
        request.expiresAtMs = time.nowMs() + NAMES_TTL_MS;
      });
      const request = { result, expiresAtMs: Number.POSITIVE_INFINITY };
      this.#namesRequest = request;
    }
    return this.#namesRequest.result;
  }

  /** Returns the age of the newest data while the cluster is unreachable or has no leader. */
  getStaleAgeMs(): number | undefined {
    if (this.availability !== 'outage') return undefined;
    return Math.min(...[...this.#getViews()].map(({ staleMs }) => staleMs ?? 0));
  }

  close(): void {
    this.#isClosed = true;
    this.#stopSweeping();
    this.regions.stop();
    for (const pool of [this.#services, this.#catalog, this.#authorizers]) pool.close();
  }

  #reportRead(service: string | undefined, principal: Reader, freshness: Freshness): void {
    const { client, settings } = this.#context;
    const region = principal.region && (this.#toViewRegion(principal.region) ?? LOCAL_REGION);
    const { identities } = principal;
    const lag = this.#lagMeter.measure({ root: ROOT, service, region, identities, freshness });
    if (lag)
      client.reportLag({ ...lag, reader: `the agent of ${settings.host}, for a ${lag.reader}` });
  }

  async #fetchNames(): Promise<ServiceNames> {
    const { client } = this.#context;
    const forgetIfRefused = (error: unknown): undefined => {
      if (!isListenTokenRefused(this.#context, error)) return;
      this.#names = new Set();
      this.#cachedNames = Promise.resolve([]);
    };
    const services =
      this.availability === 'outage'
        ? undefined
        : await client.services({ timeoutMs: NAMES_TTL_MS }).catch(forgetIfRefused);
    const names = new Set(services?.map(({ service }) => service) ?? this.#names);
    if (services === undefined) {
      this.#cachedNames ??= client.cachedServices();
      for (const name of await this.#cachedNames) names.add(name);
      for (const name of this.regions.listImportedServices()) names.add(name);
      for (const { service, hasInstances } of this.#services) if (hasInstances) names.add(service);
    } else this.#cachedNames = undefined;
    if (!isDeepStrictEqual(this.#names, names)) this.#names = names;
    return { names: this.#names, isCurrent: services !== undefined };
  }

  *#getViews(): Generator<SharedView<object>> {
    yield* this.#services;
    yield* this.#catalog;
  }

  get availability(): ClusterAvailability {
    let isOutage = false;
    for (const view of this.#getViews()) {
      if (view.isCurrent) return 'available';
      // A view of copies is also not current after its import has expired.
      isOutage ||= view.isDisconnected && !view.region;
    }
    return isOutage ? 'outage' : 'unknown';
  }

  /** Rejects before a view is opened for a region that cannot be read. */
  async #checkRegion(region: string, service?: string): Promise<void> {
    await this.regions.getLocalName(region);
    this.regions.check(region, service);
  }

  /** The default view has all local instances, so they need no subscription of their own. */
  #toViewRegion(region: string | undefined): string | undefined {
    return !region || this.regions.isLocal(region) ? undefined : region;
  }

  #createScope<State extends ServiceState | CatalogState>(
    { region }: Reader,
    toLocal: (state: State) => State,
    service?: string,
  ): RegionScope<State> | undefined {
    if (!region) return undefined;
    if (this.regions.isLocal(region)) return { apply: toLocal };
    return {
      apply: (state) => {
        const ageMs = this.regions.check(region, service);
        return ageMs === undefined
          ? state
          : { ...state, staleMs: Math.max(ageMs, state.staleMs ?? 0) };
      },
      refresh: (state) => {
        // A catalog may be empty because its link has just expired or been removed.
        const isEmpty = state !== undefined && 'services' in state && state.services.size === 0;
        return this.regions.cache.read(isEmpty ? 0 : undefined);
      },
    };
  }

  #openService(service: string, principal: Reader, onChange?: () => void) {
    requireServiceName(service);
    const viewRegion = this.#toViewRegion(principal.region);
    const options = this.#acquire(principal, () =>
      this.#services.acquire(toViewKey(service, viewRegion), () =>
        new ServiceSubscription(this.#context, service, viewRegion).start(),
      ),
    );
    const region = this.#createScope(principal, toLocalService, service);
    return new ViewReader({ ...options, path: servicePath(service), onChange, region });
  }

  #openCatalog(principal: Reader, allowsEmpty = false): CatalogViewReader {
    const viewRegion = this.#toViewRegion(principal.region);
    const options = this.#acquire(principal, () =>
      this.#catalog.acquire(viewRegion ?? '', () =>
        new CatalogSubscription(this.#context, viewRegion).start(),
      ),
    );
    const region = this.#createScope(principal, toLocalCatalog);
    return new CatalogViewReader({ ...options, path: SERVICES_ROOT, region }, allowsEmpty);
  }

  #acquire<State extends object>(
    principal: Reader,
    acquireView: () => Lease<SharedView<State>>,
  ): Omit<ReaderOptions<State>, 'path'> {
    if (this.#isClosed) throw createClosedError();
    if (principal.namespace) {
      const text = `the agent serves only its own namespace: omit the namespace "${principal.namespace}", or send the request to a member`;
      throw new RollcallError('UNIMPLEMENTED', text);
    }
    const view = acquireView();
    try {
      const authorizer = this.acquireAuthorizer(principal);
      return { time: this.#context.time, view, authorizer };
    } catch (error) {
      view.release();
      throw error;
    }
  }

  /** Returns undefined for a client without a token. The caller must release the lease. */
  acquireAuthorizer({ identities }: Principal): Lease<TokenAuthorizer> | undefined {
    const identity = identities.find((candidate) => candidate.startsWith('token:'));
    if (identity === undefined) return undefined;
    return this.#authorizers.acquire(identity, () => {
      const token = this.#identities.getToken(identity);
      if (token !== undefined) return new TokenAuthorizer(this.#context, token);
      throw new RollcallError(
        'UNAUTHENTICATED',
        'the agent no longer has the token: send it again',
      );
    });
  }

  #sweep(): void {
    this.#services.sweep(IDLE_MS);
    this.#catalog.sweep(IDLE_MS);
    this.#authorizers.sweep(IDLE_MS);
    for (const authorizer of this.#authorizers) authorizer.sweep(IDLE_MS);
  }
}

function requireServiceName(service: string): void {
  const validationError = validateName(service);
  if (validationError !== undefined) throw invalidArgument(`service: ${validationError}`);
}

async function readOnce<State extends { readonly lastChangeRevision: number }>(
  reader: ViewReader<State>,
  wait?: CatalogWaitOptions,
): Promise<State> {
  try {
    const state = await reader.read();
    if (wait === undefined) return state;
    await reader.waitForChange(wait);
    // A service that has appeared in the meantime needs its own authorization.
    return await reader.read();
  } finally {
    reader.stop();
  }
}
