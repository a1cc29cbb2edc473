/** Finds the address of one of Consul's nodes, from the same data as `/v1/catalog/nodes`. */

import type { InRegion } from '../../common/catalog/catalog-reader.js';
import { toLocalCatalog } from '../../common/catalog/region-lookup.js';
import { parseIp } from '../../common/lib/net/address.js';
import type { SliceTime } from '../../common/lib/time/time-slicing.js';
import { RollcallError } from '../../common/model/errors.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import type { Principal } from '../api/member-fanout.js';
import { getConsulServiceData } from '../consul-common/metadata.js';
import { getNodeIndex, type InstanceList } from '../consul-common/node-index.js';
import { findNodeAddress, selectNodeSource } from '../consul-common/nodes.js';
import { toPoolInstance } from '../consul-common/pool.js';
import type { DnsBackend } from './backend.js';

interface NodeQuery {
  /** The lowercase name of the node. */
  readonly node: string;
  readonly principal: InRegion<Principal>;
  /** True if the principal names a region other than the local one. */
  readonly isRemote: boolean;
}

/**
 * Returns the IP address or host name of a node, an empty string if it has neither, or undefined if
 * the client sees no such node. Rejects with a RollcallError if it is unknown whether the node exists.
 */
export async function lookUpNode(
  { node, principal, isRemote }: NodeQuery,
  backend: DnsBackend,
  time: SliceTime,
): Promise<string | undefined> {
  // This read authorizes the client, also for the pool.
  const catalog = toLocalCatalog(await backend.readCatalog(principal));
  const pool = isRemote ? [] : await backend.listPool(node, principal);
  const index = await getNodeIndex(catalog, time);
  const instances = pool.map(toPoolInstance).concat(index.get(node) ?? []);
  if (instances.length > 0) return findHost(instances);
  // Of another region, only the nodes of imported services are known.
  if (!isRemote && catalog.staleMs === undefined) return undefined;
  throw new RollcallError('NO_QUORUM', `the cluster cannot confirm that node "${node}" is unknown`);
}

function findHost(instances: InstanceList): string {
  const source = selectNodeSource(instances);
  const registered = getConsulServiceData(source)?.node?.address;
  if (registered === undefined || parseIp(registered) !== undefined)
    return findNodeAddress(source) ?? source.address;
  // For a node that was registered with a host name, `findNodeAddress` may be that of the client
  // that registered it. The HTTP API reveals the name only as the address of a service.
  const isRevealed = instances.some((it) => !isHostEntry(it) && it.address === registered);
  return isRevealed ? registered : '';
}
