/** The shared view of one service, over the SDK's discovery view and its disk cache. */
import { isDeepStrictEqual } from 'node:util';
import type { Discovery, InstanceSet } from '../../client/index.js';
import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import type { InstanceChange } from '../../common/catalog/instance-changes.js';
import { estimateListBytes } from '../../common/catalog/instance-size.js';
import { toPreselectedFilter } from '../../common/catalog/region-view.js';
import { ServiceView, UNSET_SETTINGS } from '../../common/catalog/service-view.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { AgentContext } from '../context.js';
import { type DiscoveryLease, leaseDiscovery } from '../shared-discovery.js';
import { SharedView } from './shared-view.js';

export class ServiceSubscription extends SharedView<ServiceState> {
  readonly service: string;
  protected state: ServiceState | undefined;
  readonly #client: AgentContext['client'];
  #lease: DiscoveryLease | undefined;
  /** If true, the return of the cluster counts as a change, so that blocking queries notice it. */
  #hasServedStale = false;

  constructor(
    { client, time }: Pick<AgentContext, 'client' | 'time'>,
    service: string,
    region?: string,
  ) {
    super({ client, time }, `the service "${service}"`, region);
    this.service = service;
    this.#client = client;
  }

  get hasInstances(): boolean {
    return this.state !== undefined && this.state.instances.length > 0;
  }

  get staleMs(): number | undefined {
    const state = this.#lease?.discovery.state;
    // The previous copies are served until a quorum has confirmed that there are none.
    if (state === 'LIVE' && this.region && this.#lease!.discovery.instances.length === 0) return 0;
    if (state === 'LIVE' || state === 'CONFIRMED_EMPTY') return undefined;
    return Math.round(this.#lease?.discovery.ageMs ?? 0);
  }

  protected override get isLoaded(): boolean {
    return super.isLoaded && this.#lease?.discovery.state !== 'PENDING';
  }

  override getState(): ServiceState {
    const state = super.getState();
    this.#hasServedStale ||= state.staleMs !== undefined;
    return state;
  }

  protected subscribe(): void {
    const lease = leaseDiscovery(this.#client, this.service, this.region);
    this.#lease = lease;
    lease.subscribe((instanceSet) => {
      if (this.#lease === lease) this.#onUpdate(lease.discovery, instanceSet);
    });
  }

  protected unsubscribe(): void {
    const lease = this.#lease;
    this.#lease = undefined;
    lease?.release();
  }

  #onUpdate(discovery: Discovery, instanceSet: InstanceSet): void {
    const { state, instances, error } = instanceSet;
    if (state === 'CLOSED') {
      // A closed view reports its failure only through `ready`.
      discovery.ready({ min: 0 }).catch((failure: RollcallError) => this.end(failure));
      return;
    }
    this.error = error;
    if (error?.code === 'DENIED') this.state = undefined;
    // A member that has just started has no instances either, so the first list may be empty only
    // if a quorum has confirmed it. Copies also disappear when their import expires or is removed.
    const isKnown =
      instances.length > 0 ||
      state === 'CONFIRMED_EMPTY' ||
      (this.state !== undefined && !this.region);
    const settings = discovery.settings ?? UNSET_SETTINGS;
    // After an error, a client keeps its previous list. A partial list would replace it.
    if (state !== 'PENDING' && isKnown && !instanceSet.mayBePartial) {
      const hasRecovered = this.#hasServedStale && state !== 'STALE';
      if (hasRecovered) this.#hasServedStale = false;
      if (hasRecovered || !isUnchanged(this.state, instanceSet, settings))
        this.state = toNextState(this.state, instanceSet, settings, this.region);
    }
    this.resize(estimateListBytes(instances));
    this.notify();
  }
}

function isUnchanged(
  previous: ServiceState | undefined,
  { instances, clusterEpoch = '' }: InstanceSet,
  settings: ServiceState['settings'],
): boolean {
  return (
    previous?.clusterEpoch === clusterEpoch &&
    isDeepStrictEqual(previous.settings, settings) &&
    isDeepStrictEqual(previous.instances, instances)
  );
}

function toNextState(
  previous: ServiceState | undefined,
  { instances, revision, clusterEpoch = '' }: InstanceSet,
  settings: ServiceState['settings'],
  region: string | undefined,
): ServiceState {
  const isSameEpoch = previous?.clusterEpoch === clusterEpoch;
  const after = previous?.lastChangeRevision ?? 0;
  // The list can change without a new revision, as when the one from before a restore expires.
  const isRepeated = isSameEpoch ? revision <= after : revision === after;
  const lastChangeRevision = isRepeated ? after + 1 : Math.max(revision, 1);
  const previousInstances = isSameEpoch ? previous.instances : undefined;
  return {
    // Responses are cached by the identity of the list, and also depend on the settings.
    instances: [...instances],
    settings,
    revision: lastChangeRevision,
    lastChangeRevision,
    clusterEpoch,
    since: createChangeLookup(
      { after, previousInstances },
      { instances, lastChangeRevision },
      region,
    ),
  };
}

/** Only the last change is retained. A client that is further behind gets the full list. */
function createChangeLookup(
  {
    after,
    previousInstances,
  }: { readonly after: number; readonly previousInstances: ServiceState['instances'] | undefined },
  { instances, lastChangeRevision }: Pick<ServiceState, 'instances' | 'lastChangeRevision'>,
  region: string | undefined,
): ServiceState['since'] {
  let changes: readonly InstanceChange[] | undefined;
  return (revision) => {
    if (revision === lastChangeRevision) return [];
    if (revision !== after || previousInstances === undefined) return undefined;
    if (changes === undefined) {
      const view = new ServiceView(toPreselectedFilter({ region }));
      view.replaceWith({ instances: previousInstances, revision: after });
      // A stream can resume only from a revision that this view has had.
      changes = view
        .replaceWith({ instances, revision: lastChangeRevision })
        .map((change) => ({ ...change, revision: lastChangeRevision }));
    }
    return changes;
  };
}
