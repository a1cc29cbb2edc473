/** The rules that decide which host an instance belongs to, and which host's drain covers it. */
import type { HostRow } from '../../codec/host-row.js';
import { decodeLocation, type InstanceLocation } from '../../codec/instance.js';
import type { InstanceAnnotations } from '../../model/annotations.js';
import { coversService, toHostKey } from '../../model/hosts.js';
import { extractNamespaceRoot } from '../../model/namespace.js';
import { WRITE } from '../../model/node.js';
import { comparePaths, lastPathSegment, parentPath } from '../../model/path.js';
import { isAllowedByAcl } from '../acl.js';
import type { NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';
import { findAgents, type HostRef } from './host-table.js';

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
  const drained = listLinks(state, root, location)
    .map(({ name, address }) => ({ row: state.hosts.get(root, name), address }))
    .find(({ row, address }) => row !== undefined && isCovered(state, path, row, address));
  const key = location.host || location.address;
  const host = state.hosts.findByAddress(root, key);
  const drainedHost = drained?.row ?? (host && findDisplacedDrain(state, path, host, key));
  return { host: host?.name, drainedHost: drainedHost?.name };
}

/**
 * Returns a host that was drained before `holder` took its address. An agent must not be able to
 * undrain other services by advertising their address, so that ends the drain only for its own.
 */
function findDisplacedDrain(
  state: TreeState,
  path: string,
  holder: HostRow,
  address: string,
): HostRow | undefined {
  const isDisplaced = ({ drain, name }: HostRow) =>
    drain !== undefined &&
    name !== holder.name &&
    findAgents(holder, address).every(({ revision }) => revision > drain.revision);
  return state.hosts
    .listByAddress(holder.root, address)
    .find(
      (row) =>
        isDisplaced(row) &&
        !controlsService(state, holder, parentPath(path)!) &&
        isCovered(state, path, row, address),
    );
}

/** Returns whether the host's agent may register or operate the service. */
function controlsService({ rbac }: TreeState, { identities }: HostRow, service: string): boolean {
  return (
    rbac.mode !== 'enforce' ||
    (['register', 'operate'] as const).some((verb) => rbac.isAllowed(identities, verb, service))
  );
}

/**
 * Returns the instance's own host first. A drain of the machine at the instance's address reaches it
 * too, because its calls go there: an agent may register a server on another machine.
 */
function listLinks({ hosts }: TreeState, root: string, location: InstanceLocation): Link[] {
  const { address } = location;
  const name = location.host || address;
  const own = hosts.findByAddress(root, name);
  const isOwnAddress = findAgents(own ?? hosts.get(root, name), address).length > 0;
  const other = isOwnAddress ? undefined : hosts.findByAddress(root, address);
  return [
    ...(own === undefined ? [] : [{ name: own.name, address: name }]),
    { name },
    ...(other === undefined ? [] : [{ name: other.name, address }]),
    { name: address },
  ];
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
 * Yields the instances that a drain of the host reaches, whatever their service, in path order. It
 * must not be called after the log entry has changed an instance.
 */
export function* listReachedInstances(
  state: TreeState,
  { root, name }: HostRef,
  isCandidate?: (path: string) => boolean,
): Iterable<NodeRecord> {
  const addresses = state.hosts.get(root, name)?.agents.map(({ address }) => address) ?? [];
  const paths = [name, ...addresses].flatMap((key) => [...state.hostIndex.find(root, key)]);
  const key = toHostKey(name);
  for (const path of [...new Set(paths)].sort(comparePaths)) {
    if (isCandidate?.(path) === false) continue;
    const node = state.nodes.get(path)!;
    const links = listLinks(state, root, decodeLocation(node.data)!);
    if (links.some((link) => toHostKey(link.name) === key)) yield node;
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
