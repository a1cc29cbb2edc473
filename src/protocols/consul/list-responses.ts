/**
 * Builds the response bodies of Consul's list endpoints. Each body is encoded once per revision and
 * filter, and then cached.
 */
import type { CatalogState, ServiceState } from '../../catalog/catalog-reader.js';
import { effectiveInstances, receivesTraffic } from '../../catalog/routing.js';
import { parseSplit } from '../../catalog/traffic-split.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import type { Time } from '../../lib/environment.js';
import type { Instance } from '../../model/instance.js';
import { BodyCache, encodeInSlices, joinLazily } from '../http-common/response-body-cache.js';
import {
  toCatalogEntry,
  toCheckStatus,
  toConsulCheck,
  toConsulNode,
  toConsulTags,
  toHealthEntry,
} from './json-entries.js';
import type { Filter } from './query-options.js';

/**
 * Caps the instance weights computed for a traffic split at 256, because consul-template setups
 * pass them on to HAProxy, which accepts no more.
 */
const WEIGHTS = { maxWeight: 256 };

const ENTRY_TEXT = {
  health: memoizeWeak((instance: Instance) => JSON.stringify(toHealthEntry(instance))),
  catalog: memoizeWeak((instance: Instance) => JSON.stringify(toCatalogEntry(instance))),
};
const checkText = memoizeWeak((instance: Instance) => JSON.stringify(toConsulCheck(instance)));

export type Endpoint = keyof typeof ENTRY_TEXT;

type Clock = Pick<Time, 'defer'>;
type Catalog = Pick<CatalogState, 'services' | 'splits'>;

const bodies = new BodyCache();

/**
 * Returns the response body for /v1/health/service/NAME or /v1/catalog/service/NAME: the instances
 * of one service.
 */
export function serviceBody(
  { instances, settings }: Pick<ServiceState, 'instances' | 'settings'>,
  { endpoint, tags, passingOnly }: Filter & { readonly endpoint: Endpoint },
  time: Clock,
): Promise<Buffer> {
  return bodies.get(instances, JSON.stringify([endpoint, passingOnly, tags]), () => {
    const taggedInstances =
      tags.length === 0 ? instances : instances.filter((instance) => hasTags(instance, tags));
    const routedInstances = effectiveInstances(taggedInstances, parseSplit(settings), WEIGHTS);
    const listedInstances = passingOnly ? routedInstances.filter(receivesTraffic) : routedInstances;
    return encodeInSlices(jsonArray(listedInstances, ENTRY_TEXT[endpoint]), time);
  });
}

const lowerCaseTags = memoizeWeak((instance: Instance) =>
  toConsulTags(instance).map((tag) => tag.toLowerCase()),
);

function hasTags(instance: Instance, requiredTags: readonly string[]): boolean {
  return requiredTags.every((tag) => lowerCaseTags(instance).includes(tag));
}

/** Returns the response body for /v1/health/state/STATE: all health checks in the given state. */
export function checksBody({ services, splits }: Catalog, state: string, time: Clock) {
  return bodies.get(services, `checks ${state}`, () => {
    const listedInstances = [...services]
      .flatMap(([name, instances]) => effectiveInstances(instances, splits.get(name), WEIGHTS))
      .filter((instance) => state === 'any' || toCheckStatus(instance) === state);
    return encodeInSlices(jsonArray(listedInstances, checkText), time);
  });
}

/** Returns the response body for /v1/catalog/services: every service name with its tags. */
export function servicesBody({ services }: Catalog, time: Clock): Promise<Buffer> {
  return bodies.get(services, 'services', () => encodeInSlices(serializeServices(services), time));
}

function* serializeServices(services: Catalog['services']): Generator<string> {
  let separator = '';
  yield '{';
  for (const [name, instances] of services) {
    const tags = new Set<string>();
    for (const instance of instances) {
      for (const tag of toConsulTags(instance)) tags.add(tag);
      // Yield an empty piece per instance, so that the encoder counts this work and lets the event
      // loop run during a large service.
      yield '';
    }
    yield `${separator}${JSON.stringify(name)}:${JSON.stringify([...tags])}`;
    separator = ',';
  }
  yield '}\n';
}

/**
 * Returns the response body for /v1/catalog/nodes: one Consul node per distinct instance address.
 */
export function nodesBody({ services }: Catalog, time: Clock): Promise<Buffer> {
  return bodies.get(services, 'nodes', () => {
    const addresses = new Set([...services.values()].flat().map(({ address }) => address));
    const nodeText = (address: string) => JSON.stringify(toConsulNode(address));
    return encodeInSlices(jsonArray([...addresses].sort(), nodeText), time);
  });
}

export function* jsonArray<Item>(items: readonly Item[], serialize: (item: Item) => string) {
  yield '[';
  yield* joinLazily(items, serialize, ',');
  yield ']\n';
}
