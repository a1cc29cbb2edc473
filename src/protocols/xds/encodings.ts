/**
 * Encoded resources and responses that streams share. A change of a service is encoded once for
 * each name, zone and kind of client, and the same buffer is written to all of its streams.
 */

import { createHash } from 'node:crypto';
import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { BUFFER_OVERHEAD_BYTES, copyUnpooled, responseCache } from '../api/cache/response-cache.js';
import type { ResourceType, XdsNode } from './backend.js';
import { encodeAssignment, encodeCluster, encodeListener, parseResourceName } from './resources.js';
import { TYPE_URLS, xdsCodec } from './schema.js';

export const URL_BY_TYPE: Readonly<Record<ResourceType, string>> = {
  Listener: TYPE_URLS.listener,
  Cluster: TYPE_URLS.cluster,
  ClusterLoadAssignment: TYPE_URLS.assignment,
};

const ENCODERS = {
  Listener: (name: string, { settings }: Pick<ServiceState, 'settings'>) =>
    encodeListener(name, settings),
  Cluster: encodeCluster,
  ClusterLoadAssignment: encodeAssignment,
};

/** Identifies a resource that was sent, without retaining its bytes or its instances. */
export interface ResourceVersion {
  readonly source: object;
  readonly digest: string;
  readonly size: number;
}

export interface Resource {
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly version: ResourceVersion;
  /** The last response that consisted of only this resource. */
  response?: { readonly version: string; readonly bytes: Buffer };
}

const getSources = memoizeWeak((instances: ServiceState['instances']) => {
  const zones = new Set(instances.map(({ zone }) => zone));
  const portNames = new Set(instances.flatMap(({ ports }) => Object.keys(ports)));
  return memoizeWeak((_: ServiceState['settings']) => ({ zones, portNames }));
});

/** Returns an object that keeps its identity while the service's instances and settings do. */
export function getSource({ instances, settings }: ServiceState) {
  return getSources(instances)(settings);
}

export function getResource(
  { type, name }: { readonly type: ResourceType; readonly name: string },
  state: ServiceState,
  { zone: clientZone, kind, instanceCaFile }: Pick<XdsNode, 'zone' | 'kind' | 'instanceCaFile'>,
): Resource {
  const source = getSource(state);
  const { zones, portNames } = source;
  // Clients choose their zones freely, so those without an instance share one encoding.
  const zone = type === 'ClusterLoadAssignment' && zones.has(clientZone) ? clientZone : '';
  const caFile = type === 'Cluster' && kind === 'envoy' ? instanceCaFile : undefined;
  const key = `${type}/${kind}/${name}/${caFile ?? zone}`;
  let resource = responseCache.get<Resource>(source, key);
  if (resource === undefined) {
    // Clients also choose port names freely, so an unknown one must not cost a pass over the list.
    const portName = parseResourceName(name)?.portName;
    const instances = portName === undefined || portNames.has(portName) ? state.instances : [];
    const node = { zone, kind, instanceCaFile: caFile };
    const bytes = ENCODERS[type](name, { instances, settings: state.settings }, node);
    const digest = createHash('sha256').update(bytes).digest('base64');
    const version = { source, digest, size: bytes.length };
    resource = { name, bytes: copyUnpooled(bytes), version };
    // The size includes that of its `response`.
    responseCache.set(source, key, resource, 2 * (BUFFER_OVERHEAD_BYTES + bytes.length));
  }
  return resource;
}

/** Returns the DiscoveryResponse with the resources. */
export function getResponse(
  type: ResourceType,
  resources: readonly Resource[],
  version: string,
): Buffer {
  const only = resources.length === 1 ? resources[0] : undefined;
  if (only?.response?.version === version) return only.response.bytes;
  const typeUrl = URL_BY_TYPE[type];
  const bytes = xdsCodec('DiscoveryResponse').encode({
    versionInfo: version,
    typeUrl,
    nonce: `${version}/${only?.name ?? ''}`,
    resources: resources.map(({ bytes: value }) => ({ typeUrl, value })),
  });
  if (only === undefined) return bytes;
  only.response = { version, bytes: copyUnpooled(bytes) };
  return only.response.bytes;
}
