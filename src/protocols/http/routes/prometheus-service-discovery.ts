/**
 * Serves instances in the format of Prometheus HTTP service discovery (http_sd_configs). Prometheus
 * keeps its targets on any error and drops them on an empty list. It rejects the whole response if
 * one label value is not a string or one field is unknown.
 */

import { effectiveInstances, receivesTraffic } from '../../../common/catalog/routing.js';
import { parseVersionPolicy } from '../../../common/catalog/version-policy.js';
import type { Time } from '../../../common/lib/environment.js';
import { formatHostPort } from '../../../common/lib/net/address.js';
import { hasPort, type Instance } from '../../../common/model/instance.js';
import type { VersionPolicy } from '../../../common/model/split.js';
import { type JsonSchema, objectSchema } from '../../../common/rpc/proto-json.js';
import { BodyCache, encodeInSlices, joinLazily } from '../../http-common/response-body-cache.js';
import { getAgeHeader, send } from '../response-writer.js';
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

const bodies = new BodyCache();
/**
 * Cache of each instance's serialized scrape target. The effective weight is stored with it,
 * because that weight depends on the other instances and can change on its own.
 */
const targetCache = new WeakMap<Instance, { readonly weight: number; readonly text: string }>();
/**
 * Wait options that read the catalog immediately without recording a poll. Prometheus sends no
 * application traffic to instances, so a draining instance need not wait for it.
 */
const NO_WAIT = { after: 0, waitMs: 0 };

/**
 * Lists all instances as scrape targets, including those that are draining or down, whose metrics
 * matter most.
 */
export async function listTargets(
  c: Request,
  { catalogCache, context }: DiscoveryDeps,
  { service }: RequestParams,
): Promise<Response> {
  const lines: (string | Buffer)[] = [];
  const { services, staleMs } = await readServices(c, catalogCache, service as string | undefined);
  for (const target of services) {
    if (!target.instances.some(isTarget)) continue;
    lines.push(lines.length === 0 ? '[\n' : ',\n', await encodeTargets(target, context.deps));
  }
  const headers = {
    'content-type': 'application/json',
    'cache-control': 'no-cache',
    ...getAgeHeader(staleMs),
  };
  return send(c, lines.length === 0 ? '[]\n' : [...lines, '\n]\n'], headers);
}

/** Each region scrapes its own instances, also during a failover. */
function isTarget(instance: Instance): boolean {
  return instance.region === undefined && hasPort(instance);
}

interface Service {
  readonly instances: readonly Instance[];
  readonly versions: VersionPolicy | undefined;
}

async function readServices(
  c: Request,
  catalogCache: DiscoveryDeps['catalogCache'],
  name?: string,
): Promise<{ readonly services: readonly Service[]; readonly staleMs: number | undefined }> {
  if (name !== undefined) {
    const { instances, settings, staleMs } = await catalogCache.waitForChange(
      name,
      getPrincipal(c),
      NO_WAIT,
    );
    return { services: [{ instances, versions: parseVersionPolicy(settings) }], staleMs };
  }
  const { services, versionPolicies, staleMs } = await catalogCache.waitForAnyChange(
    getPrincipal(c),
    NO_WAIT,
  );
  const toService = ([service, instances]: [string, readonly Instance[]]) => ({
    instances,
    versions: versionPolicies.get(service),
  });
  return { services: [...services].map(toService), staleMs };
}

function encodeTargets(
  { instances, versions }: Service,
  time: Pick<Time, 'defer'>,
): Promise<Buffer> {
  return bodies.get(instances, JSON.stringify(versions ?? null), () => {
    const targets = instances.filter(isTarget);
    const routedInstances = effectiveInstances(targets, versions, { includeIdle: true });
    const serialize = ([i, routedInstance]: [number, Instance]) =>
      serializeTarget(targets[i]!, receivesTraffic(routedInstance) ? routedInstance.weight : 0);
    return encodeInSlices(joinLazily(routedInstances.entries(), serialize, ',\n'), time);
  });
}

function serializeTarget(instance: Instance, effectiveWeight: number): string {
  const cachedTarget = targetCache.get(instance);
  if (cachedTarget?.weight === effectiveWeight) return cachedTarget.text;
  const { address, port, ports } = instance;
  const targets = [formatHostPort(address, ports.metrics ?? port)];
  const text = JSON.stringify({ targets, labels: buildLabels(instance, effectiveWeight) });
  targetCache.set(instance, { weight: effectiveWeight, text });
  return text;
}

/**
 * Builds a target's labels. Prometheus drops `__meta_` labels unless a relabeling rule copies them,
 * so no series gets an unwanted label.
 */
function buildLabels(
  instance: Instance,
  effectiveWeight: number,
): Readonly<Record<string, string>> {
  const { service, id, address, port, url, protocol, zone, state, weight, tags, ports } = instance;
  const fields = { service, id, address, port, url, protocol, zone, state, weight };
  const labels = [
    ...Object.entries(fields),
    ['effective_weight', effectiveWeight] as const,
    ['suspect', instance.suspect === true] as const,
    ...Object.entries(tags).map(([name, value]) => [`tag_${name}`, value] as const),
    ...Object.entries(ports).map(([name, value]) => [`port_${name}`, value] as const),
  ];
  return Object.fromEntries(
    labels.map(([name, value]) => {
      return [`__meta_rollcall_${name.replaceAll(/[^a-zA-Z0-9_]/g, '_')}`, String(value)];
    }),
  );
}
