/** The bodies of Consul's list endpoints, each encoded once for each revision and filter. */
import type { RollSet, RollWhole } from '../../catalog/catalog-reader.js';
import { effectiveInstances, receivesTraffic } from '../../catalog/routing.js';
import { splitOf } from '../../catalog/split.js';
import { madeOnce } from '../../lib/collections/group-by.js';
import type { Time } from '../../lib/environment.js';
import type { Instance } from '../../model/instance.js';
import { BodyCache, encodeInSlices, separated } from '../http-common/bodies.js';
import { catalogOf, checkOf, healthOf, nodeOf, statusOf, tagsOf } from './entries.js';
import type { Filter } from './query-options.js';

/** Templates pass the weights of a split on to HAProxy, which accepts at most 256. */
const WEIGHTS = { maxWeight: 256 };

const ENTRY_TEXT = {
  health: madeOnce((instance: Instance) => JSON.stringify(healthOf(instance))),
  catalog: madeOnce((instance: Instance) => JSON.stringify(catalogOf(instance))),
};
const checkText = madeOnce((instance: Instance) => JSON.stringify(checkOf(instance)));

export type Endpoint = keyof typeof ENTRY_TEXT;

type Clock = Pick<Time, 'defer'>;
type Catalog = Pick<RollWhole, 'services' | 'splits'>;

const bodies = new BodyCache();

/** /v1/health/service/NAME and /v1/catalog/service/NAME. */
export function serviceBody(
  { instances, settings }: Pick<RollSet, 'instances' | 'settings'>,
  { endpoint, tags, passingOnly }: Filter & { readonly endpoint: Endpoint },
  time: Clock,
): Promise<Buffer> {
  return bodies.get(instances, JSON.stringify([endpoint, passingOnly, tags]), () => {
    const tagged = tags.length === 0 ? instances : instances.filter((one) => hasTags(one, tags));
    const routed = effectiveInstances(tagged, splitOf(settings), WEIGHTS);
    const listed = passingOnly ? routed.filter(receivesTraffic) : routed;
    return encodeInSlices(jsonArray(listed, ENTRY_TEXT[endpoint]), time);
  });
}

const lowerCaseTags = madeOnce((instance: Instance) =>
  tagsOf(instance).map((tag) => tag.toLowerCase()),
);

function hasTags(instance: Instance, wanted: readonly string[]): boolean {
  return wanted.every((tag) => lowerCaseTags(instance).includes(tag));
}

/** /v1/health/state/STATE. */
export function checksBody({ services, splits }: Catalog, state: string, time: Clock) {
  return bodies.get(services, `checks ${state}`, () => {
    const listed = [...services]
      .flatMap(([name, instances]) => effectiveInstances(instances, splits.get(name), WEIGHTS))
      .filter((instance) => state === 'any' || statusOf(instance) === state);
    return encodeInSlices(jsonArray(listed, checkText), time);
  });
}

/** /v1/catalog/services. */
export function servicesBody({ services }: Catalog, time: Clock): Promise<Buffer> {
  return bodies.get(services, 'services', () => encodeInSlices(servicesTexts(services), time));
}

function* servicesTexts(services: Catalog['services']): Generator<string> {
  let separator = '';
  yield '{';
  for (const [name, instances] of services) {
    const tags = new Set<string>();
    for (const instance of instances) {
      for (const tag of tagsOf(instance)) tags.add(tag);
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
    const nodeText = (address: string) => JSON.stringify(nodeOf(address));
    return encodeInSlices(jsonArray([...addresses].sort(), nodeText), time);
  });
}

function* jsonArray<Item>(items: readonly Item[], textOf: (item: Item) => string) {
  yield '[';
  yield* separated(items, textOf, ',');
  yield ']\n';
}
