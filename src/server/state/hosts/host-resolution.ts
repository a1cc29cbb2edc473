/** The rules that decide which host an instance belongs to, and which host's drain covers it. */
import type { HostRow } from '../../../common/codec/host-row.js';
import { decodeLocation, type InstanceLocation } from '../../../common/codec/instance.js';
import type { InstanceAnnotations } from '../../../common/model/annotations.js';
import { coversService, toHostKey } from '../../../common/model/hosts.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { WRITE } from '../../../common/model/node.js';
import { comparePaths, lastPathSegment, parentPath } from '../../../common/model/path.js';
import { isAllowedByAcl } from '../acl.js';
import type { NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';
import { controlsService } from './agent-permissions.js';
import { findAgents, type HostRef, isAgentUp, listRelatedKeys } from './host-table.js';

export type HostAnnotations = {
  readonly [Name in 'host' | 'drainedHost']: InstanceAnnotations[Name] | undefined;
};

/** A host whose drain would reach an instance. */
interface Link {
  readonly name: string;
  /** Set if the instance is linked to the host by this address, which the host's agent advertises. */
  readonly address?: string;
}

/** Returns the host annotations for an instance at this path, whether or not it has a node. */
export function resolveHost(
  state: TreeState,
  path: string,
  location: InstanceLocation | undefined,
): HostAnnotations {
  const root = extractNamespaceRoot(path);
  if (location === undefined || !state.hosts.hasRows(root))
    return { host: undefined, drainedHost: undefined };
  const drained = listLinks(state, path, location)
    .map(({ name, address }) => ({ row: state.hosts.get(root, name), address }))
    .find(({ row, address }) => row !== undefined && isCovered(state, path, row, address));
  const host = findOwnHost(state, path, location);
  return { host: host?.name, drainedHost: drained?.row?.name };
}

/**
 * Returns the address of the agent of the host that an instance names. It is omitted if the instance
 * has that itself, unless it has Consul data, which can describe the host differently.
 */
export function findHostAddress(
  state: TreeState,
  path: string,
  { host, address }: InstanceLocation,
): string | undefined {
  const row = state.hosts.get(extractNamespaceRoot(path), host || address);
  if (row === undefined || !controlsService(state, row, parentPath(path)!)) return undefined;
  if (findAgents(row, address).length === 0) return row.agents.at(-1)?.address;
  return state.extensions.get(path)?.protocolData?.protocol === 'consul' ? address : undefined;
}

/** Returns the host that advertises an instance's address, of those that control its service. */
function findOwnHost(
  state: TreeState,
  path: string,
  { host, address }: InstanceLocation,
): HostRow | undefined {
  const isEligible = (row: HostRow) => controlsService(state, row, parentPath(path)!);
  return state.hosts.findByAddress(extractNamespaceRoot(path), host || address, isEligible);
}

/**
 * Returns the instance's own host first, and then others with that address. The address of an instance
 * that names its host does not count, because an earlier machine may have had it.
 */
function listLinks(state: TreeState, path: string, location: InstanceLocation): Link[] {
  const { hosts } = state;
  const [root, service] = [extractNamespaceRoot(path), parentPath(path)!];
  const name = location.host || location.address;
  const advertisers = [findOwnHost(state, path, location), hosts.findByAddress(root, name)];
  const namesAgent = hosts.get(root, location.host)?.agents.length;
  const others = namesAgent ? [] : hosts.listByAddress(root, name);
  return [
    ...advertisers.flatMap((row) => (row === undefined ? [] : { name: row.name, address: name })),
    { name },
    ...others
      .filter((row) => hasAddress(state, row, name, service))
      .map((row) => ({ name: row.name, address: name })),
  ];
}

/**
 * Returns whether a host has an address, as far as a service is concerned. A drained host keeps the
 * addresses that it had at the drain: an agent must not be able to undrain other services by
 * advertising or giving up their address, so that counts only for the services that it controls.
 */
function hasAddress(state: TreeState, row: HostRow, address: string, service: string): boolean {
  const { drain } = row;
  const agents = findAgents(row, address);
  const holder = state.hosts.findByAddress(row.root, address);
  if (holder === row || agents.some(isAgentUp)) return true;
  if (!drain?.addresses.includes(toHostKey(address))) return false;
  if (holder === undefined) return agents.length > 0 || !controlsService(state, row, service);
  const isSuccessor = findAgents(holder, address).every(
    ({ revision }) => revision > drain.revision,
  );
  return !isSuccessor || !controlsService(state, holder, service);
}

/** Returns the addresses of a host, as by `toHostKey`, without those that another has taken over. */
export function listCurrentAddresses({ hosts }: TreeState, row: HostRow): string[] {
  return row.agents
    .filter(
      (agent) => isAgentUp(agent) || (hosts.findByAddress(row.root, agent.address) ?? row) === row,
    )
    .map(({ address }) => toHostKey(address));
}

/**
 * Returns whether a host has a drain whose author could operate the instance's service. An agent
 * must not be able to drain other services by advertising their address, so an address that it adds
 * to a drained host extends the drain only to the services that it may register or operate itself.
 */
function isCovered(state: TreeState, path: string, row: HostRow, address?: string): boolean {
  const { rbac, nodes } = state;
  const { drain } = row;
  const service = parentPath(path)!;
  if (drain === undefined || !coversService(drain.services, lastPathSegment(service))) return false;
  const node = nodes.get(service);
  const isAllowed = node === undefined || isAllowedByAcl(node.access, WRITE, drain.identities);
  if (!isAllowed && !rbac.isAdmin(drain.identities, service)) return false;
  if (address === undefined || drain.addresses.includes(toHostKey(address))) return true;
  return controlsService(state, row, service);
}

/**
 * Yields the instances that have a name or an address of the host, in path order, without decoding
 * them. They include all that belong to the host, and all that its drain reaches.
 */
export function* listRelatedInstances(
  state: TreeState,
  { root, name }: HostRef,
  isCandidate: ((path: string) => boolean) | undefined,
): Iterable<NodeRecord> {
  const row = state.hosts.get(root, name);
  const keys = row === undefined ? [name] : listRelatedKeys(row);
  const paths = keys.flatMap((key) => [...state.hostIndex.find(root, key)]);
  for (const path of [...new Set(paths)].sort(comparePaths))
    if (isCandidate?.(path) !== false) yield state.nodes.get(path)!;
}

/**
 * Yields the instances that a drain of the host reaches, whatever their service, in path order. It
 * must not be called after the log entry has changed an instance. With `withAddress`, it also
 * yields the instances of other hosts that have this host's address.
 */
export function* listReachedInstances(
  state: TreeState,
  { root, name }: HostRef,
  {
    isCandidate,
    withAddress,
  }: {
    readonly isCandidate?: ((path: string) => boolean) | undefined;
    readonly withAddress?: true;
  } = {},
): Iterable<NodeRecord> {
  const row = state.hosts.get(root, name);
  const key = toHostKey(name);
  const addresses = withAddress ? [key, ...(row ? listCurrentAddresses(state, row) : [])] : [];
  for (const node of listRelatedInstances(state, { root, name }, isCandidate)) {
    const { path } = node;
    const location = decodeLocation(node.data)!;
    const isReached = listLinks(state, path, location).some((link) => toHostKey(link.name) === key);
    if (isReached || addresses.includes(toHostKey(location.address))) yield node;
  }
}

/**
 * Returns the host that an operator means by a name. An address stands for the host whose agent
 * advertises it, unless the address has a drain of its own. The row need not be stored.
 */
export function findHostRow({ hosts }: TreeState, { root, name }: HostRef): HostRow {
  const row = hosts.get(root, name) ?? hosts.findByAddress(root, name);
  return row ?? { table: 'host', root, name, agents: [], identities: [] };
}
