/** The rules for lookups that name a region, which members and agents share. Pure. */
import { memoizeWeak } from '../lib/collections/memoize.js';
import { invalidArgument, RollcallError } from '../model/errors.js';
import { ALL_REGIONS, type ImportStatus, LOCAL_REGION } from '../model/regions.js';
import type { CatalogState, ServiceState } from './catalog-reader.js';
import { withoutFailover } from './region-view.js';

/** The local region, and then those that a namespace has links to. */
export type RegionNames = readonly [string, ...string[]];

export function listRegionNames(
  local: string,
  links: readonly { readonly region: string }[],
): RegionNames {
  return [local, ...links.map(({ region }) => region)];
}

export interface RegionLookup {
  readonly names: RegionNames;
  readonly region: string;
  /** Undefined for a lookup of all services. */
  readonly service: string | undefined;
  /** The imports from the region that the lookup reads. */
  readonly imports: readonly Pick<ImportStatus, 'state'>[];
}

/** See `RegionReader.resolve`. */
export function resolveRegion(lookup: RegionLookup): string | RollcallError {
  const { names, region, service, imports } = lookup;
  if (region === LOCAL_REGION || region === names[0]) return LOCAL_REGION;
  if (region === ALL_REGIONS) return region;
  const problem = checkImported(lookup);
  if (problem !== undefined) return invalidArgument(problem);
  if (imports.some(({ state }) => state === 'current' || state === 'stale')) return region;
  const reason = imports[0]?.state === 'expired' ? 'have expired' : 'have not been loaded yet';
  const text = `the copies${service ? ` of ${service}` : ''} from region ${region} ${reason}: check the link with \`rollcall regions\``;
  return new RollcallError('NO_INSTANCE', text);
}

/** Returns an error message unless there is a link to the region that imports the service. */
export function checkImported({
  names,
  region,
  service,
  imports,
}: RegionLookup): string | undefined {
  if (!names.includes(region, 1))
    return `unknown region ${JSON.stringify(region.slice(0, 80))}: use one of ${names.join(', ')}, or add it with \`rollcall regions add\``;
  if (service === undefined || imports.length > 0) return undefined;
  return `${service} is not imported from region ${region}: add it to the services of the link with \`rollcall regions add\``;
}

/** Memoized, because responses are cached by the identity of the map. */
const toLocalServices = memoizeWeak((services: CatalogState['services']) => {
  const entries = [...services].map(([name, list]) => [name, withoutFailover(list)] as const);
  if (entries.every(([name, list]) => list === services.get(name))) return services;
  return new Map(entries.filter(([, list]) => list.length > 0));
});

/** Applies `withoutFailover` to every service. */
export function toLocalCatalog(catalog: CatalogState): CatalogState {
  return { ...catalog, services: toLocalServices(catalog.services) };
}

/** Applies `withoutFailover` to a service. The changes that involve a failover cannot be replayed. */
export function toLocalService(state: ServiceState): ServiceState {
  const since: ServiceState['since'] = (revision) => {
    const changes = state.since(revision);
    return changes?.some(({ instance }) => instance.region ?? instance.annotations?.failover)
      ? undefined
      : changes;
  };
  return { ...state, instances: withoutFailover(state.instances), since };
}
