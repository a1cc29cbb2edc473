/**
 * Serves instances in the format of Prometheus HTTP service discovery (http_sd_configs). Prometheus
 * keeps its targets on any error and drops them on an empty list. It rejects the whole response if
 * one label value is not a string or one field is unknown.
 */

import {
  effectiveInstances,
  memoizeByService,
  receivesTraffic,
} from '../../../common/catalog/routing.js';
import { getUrlParts } from '../../../common/catalog/url-parts.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import { validateAddress } from '../../../common/codec/instance-address.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { formatHostPort } from '../../../common/lib/net/address.js';
import { hasPort, type Instance } from '../../../common/model/instance.js';
import type { VersionPolicy } from '../../../common/model/split.js';
import { type JsonSchema, objectSchema } from '../../../common/rpc/proto-json.js';
import { createBlockSplitter } from '../../http-common/list-blocks.js';
import { cachePart, encodeInSlices, joinLazily } from '../../http-common/response-body.js';
import { getSharedBody } from '../../http-common/response-body-cache.js';
import { getAgeHeader, getLease, send } from '../response-writer.js';
import { getPrincipal, type Request, type RequestParams } from './request-params.js';
import type { DiscoveryDeps } from './route-builders.js';

export const TARGETS_SCHEMA: JsonSchema = {
  type: 'array',
  items: objectSchema({
    targets: { type: 'array', items: { type: 'string' }, description: 'a single HOST:PORT' },
    labels: {
      type: 'object',
      additionalProperties: { type: 'string' },
      description: '__meta_rollcall_service, _id, _state, _zone, _tag_NAME and more',
    },
  }),
};

/**
 * Lists all instances as scrape targets, including those that are draining or down, whose metrics
 * matter most.
 */
export async function listTargets(
  c: Request,
  { catalogCache, context }: DiscoveryDeps,
  { service }: RequestParams,
): Promise<Response> {
  const { source, services, staleMs } = await readServices(
    c,
    catalogCache,
    service as string | undefined,
  );
  const body = await getSharedBody(source, 'prometheus', getLease(c), (lease) =>
    encodeInSlices(joinLazily(services, serializeTargets, ',\n'), context.deps, lease),
  );
  const headers = {
    'content-type': 'application/json',
    'cache-control': 'no-cache',
    ...getAgeHeader(staleMs),
  };
  return send(c, body.length === 0 ? '[]\n' : ['[\n', body, '\n]\n'], headers);
}

/**
 * Each region scrapes its own instances, also during a failover. A direct write to an instance's
 * node can store any text as its address.
 */
function isTarget(instance: Instance): boolean {
  return (
    instance.region === undefined &&
    hasPort(instance) &&
    validateAddress(instance.address) === undefined
  );
}

interface Service {
  readonly instances: readonly Instance[];
  readonly versions: VersionPolicy | undefined;
}

async function readServices(
  c: Request,
  catalogCache: DiscoveryDeps['catalogCache'],
  name?: string,
): Promise<{
  readonly source: object;
  /** It is iterated again if the response has to wait for the send buffer. */
  readonly services: Iterable<Service>;
  readonly staleMs: number | undefined;
}> {
  if (name !== undefined) {
    const { instances, settings, staleMs } = await catalogCache.read(
      name,
      getPrincipal(c),
      'inspection',
    );
    return {
      source: instances,
      services: [{ instances, versions: getVersionPolicy(settings.release) }],
      staleMs,
    };
  }
  const { services, versionPolicies, staleMs } = await catalogCache.readAll(
    getPrincipal(c),
    'inspection',
  );
  function* listServices() {
    for (const [service, instances] of services)
      yield { instances, versions: versionPolicies.get(service) };
  }
  return { source: services, services: { [Symbol.iterator]: listServices }, staleMs };
}

const routeTargets = memoizeByService((instances, versions) => {
  const targets = instances.filter(isTarget);
  return { targets, routed: effectiveInstances(targets, versions, { includeIdle: true }) };
});

const indexById = memoizeWeak(
  (list: readonly Instance[]) => new Map(list.map((it) => [it.id, it])),
);
const splitInstances = createBlockSplitter((instance: Instance) => instance);

function serializeTargets({ instances, versions }: Service) {
  const { targets, routed } = routeTargets(instances, versions);
  const registered = routed === targets ? undefined : indexById(targets);
  const serialize = (it: Instance) =>
    serializeTarget(registered?.get(it.id) ?? it, receivesTraffic(it) ? it.weight : 0);
  const serializeBlock = (block: readonly Instance[]) =>
    cachePart(block, 'targets', () => joinLazily(block, serialize, ',\n'));
  return joinLazily(splitInstances(routed), serializeBlock, ',\n');
}

function serializeTarget(instance: Instance, effectiveWeight: number): string {
  const { address, port, ports } = instance;
  const targets = [formatHostPort(address, ports.metrics ?? port)];
  return JSON.stringify({ targets, labels: buildLabels(instance, effectiveWeight) });
}

/**
 * Builds a target's labels. Prometheus drops `__meta_` labels unless a relabeling rule copies them,
 * so no series gets an unwanted label.
 */
function buildLabels(
  instance: Instance,
  effectiveWeight: number,
): Readonly<Record<string, string>> {
  const { basePath, isSecure } = getUrlParts(instance);
  const labels: Record<string, string> = {
    __meta_rollcall_service: instance.service,
    __meta_rollcall_id: instance.id,
    __meta_rollcall_address: instance.address,
    __meta_rollcall_port: String(instance.port),
    __meta_rollcall_url: instance.url,
    __meta_rollcall_protocol: instance.protocol,
    __meta_rollcall_base_path: basePath,
    __meta_rollcall_zone: instance.zone,
    __meta_rollcall_state: instance.state,
    __meta_rollcall_weight: String(instance.weight),
    __meta_rollcall_effective_weight: String(effectiveWeight),
    __meta_rollcall_suspect: String(instance.suspect === true),
  };
  // The protocol is that of the main port.
  if (isSecure && (instance.ports.metrics ?? instance.port) === instance.port)
    labels.__scheme__ = 'https';
  const add = (kind: string, values: Readonly<Record<string, string | number>>): void => {
    for (const name of Object.keys(values))
      labels[`__meta_rollcall_${kind}_${name.replaceAll(/\W/g, '_')}`] = String(values[name]);
  };
  add('tag', instance.tags);
  add('port', instance.ports);
  return labels;
}
