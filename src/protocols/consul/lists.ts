/** The bodies of Consul's list endpoints, each encoded once for each revision and filter. */
import type { CatalogState, ServiceState } from '../../catalog/catalog-reader.js';
import { effectiveInstances, receivesTraffic } from '../../catalog/routing.js';
import { parseSplit } from '../../catalog/split.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import type { Time } from '../../lib/environment.js';
import type { Instance } from '../../model/instance.js';
import { BodyCache, encodeInSlices, joinLazily } from '../http-common/bodies.js';
import {
  toCatalogEntry,
  toCheckStatus,
  toConsulCheck,
  toConsulNode,
  toConsulTags,
  toHealthEntry,
} from './entries.js';
import type { Filter } from './query-options.js';

/** Templates pass the weights of a split on to HAProxy, which accepts at most 256. */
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

/** /v1/health/service/NAME and /v1/catalog/service/NAME. */
export function serviceBody(
  { instances, settings }: Pick<ServiceState, 'instances' | 'settings'>,
  { endpoint, tags, passingOnly }: Filter & { readonly endpoint: Endpoint },
  time: Clock,
): Promise<Buffer> {
  return bodies.get(instances, JSON.stringify([endpoint, passingOnly, tags]), () => {
    const tagged =
      tags.length === 0 ? instances : instances.filter((instance) => hasTags(instance, tags));
    const routed = effectiveInstances(tagged, parseSplit(settings), WEIGHTS);
    const listed = passingOnly ? routed.filter(receivesTraffic) : routed;
    return encodeInSlices(jsonArray(listed, ENTRY_TEXT[endpoint]), time);
  });
}

const lowerCaseTags = memoizeWeak((instance: Instance) =>
  toConsulTags(instance).map((tag) => tag.toLowerCase()),
);

function hasTags(instance: Instance, requiredTags: readonly string[]): boolean {
  return requiredTags.every((tag) => lowerCaseTags(instance).includes(tag));
}

/** /v1/health/state/STATE. */
export function checksBody({ services, splits }: Catalog, state: string, time: Clock) {
  return bodies.get(services, `checks ${state}`, () => {
    const listed = [...services]
      .flatMap(([name, instances]) => effectiveInstances(instances, splits.get(name), WEIGHTS))
      .filter((instance) => state === 'any' || toCheckStatus(instance) === state);
    return encodeInSlices(jsonArray(listed, checkText), time);
  });
}

/** /v1/catalog/services. */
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
      // Each instance counts towards the size of a slice.
      yield '';
    }
    yield `${separator}${JSON.stringify(name)}:${JSON.stringify([...tags])}`;
    separator = ',';
  }
  yield '}\n';
}

/** /v1/catalog/nodes. */
export function nodesBody({ services }: Catalog, time: Clock): Promise<Buffer> {
  return bodies.get(services, 'nodes', () => {
    const addresses = new Set([...services.values()].flat().map(({ address }) => address));
    const nodeText = (address: string) => JSON.stringify(toConsulNode(address));
    return encodeInSlices(jsonArray([...addresses].sort(), nodeText), time);
  });
}

function* jsonArray<Item>(items: readonly Item[], serialize: (item: Item) => string) {
  yield '[';
  yield* joinLazily(items, serialize, ',');
  yield ']\n';
}
