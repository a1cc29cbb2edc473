/**
 * Encodes a service as xDS resources: one Listener, one Cluster and one ClusterLoadAssignment, each
 * named as the client requested. Their form is what Envoy and the gRPC clients for Go, Java, Python
 * and Node.js accept. Has no side effects.
 */

import { routeByIpAddress } from '../../common/catalog/ip-endpoints.js';
import { WEIGHT_MAX } from '../../common/catalog/routing.js';
import { inferAssumption, matchesAssumption } from '../../common/catalog/url-parts.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import {
  ON,
  parseNumberInRange,
  SETTING_RANGES,
  type SettingRange,
} from '../../common/codec/balancing-fields.js';
import type { OutlierDetection, RetryPolicy } from '../../common/gen/xds.js';
import type { Instance } from '../../common/model/instance.js';
import { validateName } from '../../common/model/path.js';
import type { SettingsWithRelease } from '../../common/model/release.js';
import type { ServiceSettings } from '../../common/model/settings.js';
import type { VersionPolicy } from '../../common/model/split.js';
import { HASH_KEY_HEADER, INSTANCE_CA_DEFAULT, ROUTER_FILTER } from '../../common/model/xds.js';
import type { XdsNode } from './backend.js';
import { toEndpointMetadata, toEnvoyClusterFields } from './envoy-upstream.js';
import { TYPE_URLS, toDuration, xdsCodec } from './schema.js';

type Settings = Pick<ServiceSettings, 'policy' | 'fields'>;

export interface ResourceName {
  readonly service: string;
  /** A named port of the instances. Absent for their main port. */
  readonly portName?: string;
}

/** Not a colon, with which a Node.js client fails every call. */
const PORT_SEPARATOR = '~';
/** The resource name that subscribes to all listeners or clusters. */
export const WILDCARD = '*';

const DISCOVERY_TYPE_EDS = 3;
const API_VERSION_V3 = 2;
const LB_POLICY_ROUND_ROBIN = 0;
const LB_POLICY_RING_HASH = 2;
const HEALTH_STATUS_HEALTHY = 1;
const INT32_MAX = 0x7fff_ffff;
const UNLIMITED = { value: INT32_MAX };

const RETRY_BACKOFF = { baseInterval: toDuration(10), maxInterval: toDuration(100) };
/** Used while `ejection.failurePercent` is 0, since gRPC does not count consecutive errors. */
const FAILURE_PERCENT_DEFAULT = 50;
/** gRPC ejects above the threshold, so 100 would never eject. */
const FAILURE_THRESHOLD_MAX = 99;
/** A service's only instance is never ejected. */
const EJECTION_HOSTS_MIN = 2;

/**
 * Parses `SERVICE` or `SERVICE~PORT`. A service whose own name contains `~` needs a final `~` for
 * its main port. Returns undefined if no service can have the name.
 */
export function parseResourceName(name: string): ResourceName | undefined {
  const index = name.lastIndexOf(PORT_SEPARATOR);
  const [service, portName] =
    index < 0 ? [name, ''] : [name.slice(0, index), name.slice(index + 1)];
  if (validateName(service) !== undefined) return undefined;
  if (portName === '') return { service };
  return validateName(portName) === undefined ? { service, portName } : undefined;
}

/** Returns the resource name for the main port of a service. */
export function formatResourceName(service: string): string {
  const isAmbiguous = service === WILDCARD || service.includes(PORT_SEPARATOR);
  return isAmbiguous ? `${service}${PORT_SEPARATOR}` : service;
}

export function encodeListener(name: string, settings: Settings): Buffer {
  const route = {
    cluster: name,
    // Java ignores a retry policy on the virtual host.
    retryPolicy: toRetryPolicy(settings),
    hashPolicy: isRingHash(settings) ? [{ header: { headerName: HASH_KEY_HEADER } }] : [],
  };
  const routes = [{ match: { prefix: '' }, route }];
  const value = xdsCodec('HttpConnectionManager').encode({
    statPrefix: 'rollcall',
    routeConfig: { name, virtualHosts: [{ name, domains: ['*'], routes }] },
    httpFilters: [{ name: ROUTER_FILTER, typedConfig: { typeUrl: TYPE_URLS.router } }],
  });
  const apiListener = { typeUrl: TYPE_URLS.httpConnectionManager, value };
  return xdsCodec('Listener').encode({ name, apiListener: { apiListener } });
}

export function encodeCluster(
  name: string,
  { instances, settings }: { readonly instances: readonly Instance[]; readonly settings: Settings },
  { kind, instanceCaFile }: Pick<XdsNode, 'kind' | 'instanceCaFile'>,
): Buffer {
  const mainPortInstances = parseResourceName(name)?.portName === undefined ? instances : [];
  return xdsCodec('Cluster').encode({
    name,
    type: DISCOVERY_TYPE_EDS,
    edsClusterConfig: { edsConfig: { ads: {}, resourceApiVersion: API_VERSION_V3 } },
    lbPolicy: isRingHash(settings) ? LB_POLICY_RING_HASH : LB_POLICY_ROUND_ROBIN,
    // Each default is 1,024. Over HTTP/1.1, Envoy needs a connection for every call.
    circuitBreakers: {
      thresholds: [
        { maxRequests: UNLIMITED, maxConnections: UNLIMITED, maxPendingRequests: UNLIMITED },
      ],
    },
    outlierDetection: toOutlierDetection(settings),
    // Always set, because Java does not start reporting if it is added later.
    lrsServer: { self: {} },
    ...(kind === 'envoy' &&
      toEnvoyClusterFields(mainPortInstances, instanceCaFile || INSTANCE_CA_DEFAULT)),
  });
}

/**
 * Encodes the endpoints for a name that `parseResourceName` accepts. Each instance is a locality of
 * its own, because gRPC ignores endpoint weights and clients report load only by locality.
 */
export function encodeAssignment(
  name: string,
  state: { readonly instances: readonly Instance[]; readonly settings: SettingsWithRelease },
  { zone: clientZone, kind }: Pick<XdsNode, 'zone' | 'kind'>,
): Buffer {
  const versions = getVersionPolicy(state.settings.release);
  const portName = parseResourceName(name)?.portName;
  // TLS and the base path belong to the main port. gRPC has no base path, and picks only among the
  // connections that its own credentials could open.
  const hasMetadata = kind === 'envoy' && portName === undefined;
  const instances =
    kind === 'other' && portName === undefined
      ? selectUniform(state.instances, versions)
      : state.instances;
  const { endpoints, isSplit } = routeByIpAddress(instances, versions, portName);
  // Clients use only the first priority, which would distort a split, and reject an empty one.
  const prefersZone =
    !isSplit && clientZone !== '' && endpoints.some(({ zone }) => zone === clientZone);
  const weights = toIntegerWeights(endpoints.map(({ weight }) => weight));
  return xdsCodec('ClusterLoadAssignment').encode({
    clusterName: name,
    endpoints: endpoints.map(({ id, zone, address, port }, i) => ({
      locality: { zone, subZone: id },
      loadBalancingWeight: { value: weights[i] },
      priority: prefersZone && zone !== clientZone ? 1 : 0,
      lbEndpoints: [
        {
          endpoint: { address: { socketAddress: { address, portValue: port } } },
          healthStatus: HEALTH_STATUS_HEALTHY,
          metadata: hasMetadata ? toEndpointMetadata(endpoints[i]!) : undefined,
          // Envoy reads only this weight. Under RING_HASH, gRPC multiplies it by the locality's.
          loadBalancingWeight: { value: kind === 'grpc' ? 1 : weights[i] },
        },
      ],
    })),
  });
}

/** Selects the instances that a client can call with one scheme and base path for all. */
function selectUniform(instances: readonly Instance[], versions: VersionPolicy | undefined) {
  const assumption = inferAssumption(instances, versions);
  return instances.filter((instance) => matchesAssumption(instance, assumption));
}

/** Scales positive weights, if necessary, to positive integers whose sum fits in 31 bits. */
function toIntegerWeights(weights: readonly number[]): readonly number[] {
  const sum = weights.reduce((total, weight) => total + weight, 0);
  if (sum <= INT32_MAX && weights.every(Number.isInteger)) return weights;
  const largest = weights.reduce((max, weight) => Math.max(max, weight), 0);
  const limit = Math.min(WEIGHT_MAX, Math.floor(INT32_MAX / weights.length));
  return weights.map((weight) => Math.max(1, Math.round((weight / largest) * limit)));
}

function isRingHash({ policy }: Settings): boolean {
  return policy === 'ring-hash';
}

function toRetryPolicy({ fields }: Settings): RetryPolicy | undefined {
  const retries = readInteger(fields['retry.maxAttempts'], SETTING_RANGES.retry.maxAttempts) - 1;
  // Clients reject a policy with no retries.
  if (fields.retry !== ON || retries === 0) return undefined;
  return { retryOn: 'unavailable', numRetries: { value: retries }, retryBackOff: RETRY_BACKOFF };
}

/** Sets every field, because Node.js clients apply no defaults. */
function toOutlierDetection({ fields }: Settings): OutlierDetection | undefined {
  if (fields.ejection !== ON) return undefined;
  const read = (key: keyof typeof SETTING_RANGES.ejection) =>
    readInteger(fields[`ejection.${key}`], SETTING_RANGES.ejection[key]);
  const failurePercent = read('failurePercent') || FAILURE_PERCENT_DEFAULT;
  return {
    interval: toDuration(read('sweepMs')),
    baseEjectionTime: toDuration(read('baseMs')),
    maxEjectionTime: toDuration(read('maxMs')),
    maxEjectionPercent: { value: read('maxPercent') },
    enforcingSuccessRate: { value: 0 },
    enforcingFailurePercentage: { value: 100 },
    // Always set, because grpc-js does not apply the default and then ejects nothing.
    failurePercentageThreshold: { value: Math.min(failurePercent, FAILURE_THRESHOLD_MAX) },
    failurePercentageMinimumHosts: { value: EJECTION_HOSTS_MIN },
    failurePercentageRequestVolume: { value: read('minRequests') },
  };
}

/** Reads a numeric setting. As in the SDK, one that is unset or malformed has its default. */
function readInteger(text: string | undefined, range: SettingRange): number {
  return Math.round(parseNumberInRange(text ?? '', range) ?? range[0]);
}
