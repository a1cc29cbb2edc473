/** The name and the address of Consul's nodes, which are derived from the instances on them. */
import { parseIp } from '../../common/lib/net/address.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import { getHostName } from '../../common/model/hosts.js';
import type { Instance } from '../../common/model/instance.js';
import { getConsulServiceData } from './metadata.js';

export interface ListedInstance extends Instance {
  /** If set, the entry shows `weight` itself, not the weights of the Consul registration. */
  readonly showsEffectiveWeight?: true;
  /** Set if the entry stands for a member or an agent (`pool.ts`). It is UP if that is reachable. */
  readonly isPoolMember?: true;
  /** Set in the node index if routing omits the instance from all lists. */
  readonly isIdle?: true;
}

/**
 * Returns the name of an instance's node. During a failover, that of a copy is NODE.REGION: clients
 * match checks to services by node, and a local node may have the same name.
 */
export function toNodeName(instance: Instance): string {
  const { region, annotations } = instance;
  return region && annotations?.failover
    ? `${getHostName(instance)}.${region}`
    : getHostName(instance);
}

/** Returns the IP address of the instance's host, its own, or that of the client that registered it. */
export function findNodeAddress(instance: Instance): string | undefined {
  const { host, address, annotations, extension } = instance;
  return [
    getConsulServiceData(instance)?.node?.address,
    annotations?.hostAddress,
    host,
    address,
    extension?.owner?.host,
  ].find((candidate) => candidate !== undefined && parseIp(candidate) !== undefined);
}

/**
 * Returns the instance that defines a node: a member, else an entry of `_hosts`, else the oldest, so
 * that a service cannot change a node by naming it. Any token can run an agent, so an agent replaces
 * that instance only if the state machine has annotated it as one of that agent's host.
 */
export function selectNodeSource(instances: readonly ListedInstance[]): ListedInstance {
  const getRank = (item: ListedInstance) => {
    if (item.isPoolMember) return isHostEntry(item) ? Number.POSITIVE_INFINITY : -1;
    return isHostEntry(item) ? 0 : item.createRevision;
  };
  const first = instances.reduce((a, b) => (getRank(b) < getRank(a) ? b : a));
  if ((first.annotations?.host ?? first.annotations?.hostAddress) === undefined) return first;
  return instances.find(({ isPoolMember }) => isPoolMember) ?? first;
}
