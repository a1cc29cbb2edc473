/**
 * Decides which machine a request to Consul's agent API comes from. Consul has an agent on each
 * machine, so service IDs and check IDs are unique only there. A member sees just a source address,
 * which several machines share behind a load balancer. Unless a trusted proxy names the machine,
 * the registered addresses tell machines apart, and an ambiguous request is refused.
 */
import {
  type IpRange,
  isInRange,
  isLoopback,
  parseHostPort,
  parseIp,
  unmapIpv4,
} from '../../common/lib/net/address.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import type { CheckSpec } from '../../common/model/health-check.js';
import type { Instance } from '../../common/model/instance.js';
import { toCatalogId } from '../../common/model/instance-extension.js';
import { toConsulServiceId } from './json-entries.js';

export interface Machine {
  /** The owner of the machine's instances: its source address, or the name of a catalog node. */
  readonly host: string;
  /** The address at which other machines reach it. */
  readonly address: string;
  /** False if `host` is only the source of the connection, and so may be a load balancer. */
  readonly isIdentified: boolean;
  /** Set if `host` is a proxy that is not trusted, and says that it forwards for another machine. */
  readonly isUntrustedProxy?: boolean;
  /** Set if this process is the machine's agent. Then an empty `address` is detected later. */
  readonly isLocal?: true;
}

/** The parts of a new registration that decide what it replaces. */
export interface Candidate {
  readonly serviceId: string;
  readonly address: string;
}

function parseHops(forwardedFor: string): string[] {
  return forwardedFor.split(',').map((text) => {
    const hop = text.trim();
    return unmapIpv4(parseIp(hop) === undefined ? (parseHostPort(hop)?.host ?? hop) : hop);
  });
}

/** Returns whether X-Forwarded-For says that the request began on another machine than `source`. */
export function isForwardedFromElsewhere(source: string, forwardedFor: string): boolean {
  return parseHops(forwardedFor).some((hop) => hop !== '' && hop !== source && !isLoopback(hop));
}

/**
 * Returns the client that trusted proxies forwarded a request for: the last address in
 * X-Forwarded-For that is not such a proxy. The entries before it are the client's own claims.
 */
export function findForwardedClient(
  source: string,
  forwardedFor: string,
  trustedProxies: readonly IpRange[],
): string | undefined {
  const isTrusted = (address: string) => {
    const ip = parseIp(address);
    return ip !== undefined && trustedProxies.some((range) => isInRange(ip, range));
  };
  if (forwardedFor === '' || !isTrusted(source)) return undefined;
  const hops = parseHops(forwardedFor);
  const client = hops.findLast((hop) => !isTrusted(hop)) ?? hops[0]!;
  if (parseIp(client) !== undefined) return client;
  throw invalidArgument(`X-Forwarded-For must list IP addresses, not "${client}"`);
}

/** Returns whether a service with this address certainly runs on the machine. */
function isOwnAddress(address: string, machine: Machine): boolean {
  return machine.isIdentified || [machine.host, machine.address, 'localhost'].includes(address);
}

function isSameMachine(first: string, second: string, machine: Machine): boolean {
  return first === second || isOwnAddress(first, machine) || isOwnAddress(second, machine);
}

export function toCandidate(instance: Instance): Candidate {
  return { serviceId: toConsulServiceId(instance), address: instance.address };
}

/** Returns whether the instance is a registration of the candidate's service, under any name. */
export function isSameService(candidate: Candidate, instance: Instance, machine: Machine): boolean {
  return (
    toConsulServiceId(instance) === candidate.serviceId &&
    isSameMachine(instance.address, candidate.address, machine)
  );
}

/**
 * Returns the catalog ID of a service. It depends only on the request, so that machines which
 * register at the same time cannot overwrite each other.
 */
export function toInstanceId({ serviceId, address }: Candidate, machine: Machine): string {
  const { host } = machine;
  return toCatalogId(serviceId, isOwnAddress(address, machine) ? host : `${address}@${host}`);
}

/**
 * Returns the host to name in a registration, or an empty string to leave it to the address. A host
 * name as the address would otherwise make a second host of the machine that sent the request.
 */
export function findHost(address: string, machine: Machine): string {
  const isNamedByClient = parseIp(address) === undefined && machine.isUntrustedProxy !== true;
  return machine.isIdentified || isNamedByClient ? machine.address : '';
}

/** Throws if `subject` would apply to a proxy, and so to all the machines behind it. */
export function rejectUntrustedProxy(subject: string, machine: Machine): void {
  if (machine.isUntrustedProxy !== true) return;
  throw new RollcallError(
    'ID_IN_USE',
    `${subject} is ambiguous, because ${machine.host} forwarded the request for another machine: if it is a load balancer, list it in --consul-trusted-proxies`,
  );
}

function createAmbiguityError(subject: string, addresses: readonly string[]): RollcallError {
  const distinct = [...new Set(addresses)];
  const listed = distinct.slice(0, 3).join(', ') + (distinct.length > 3 ? ', ...' : '');
  return new RollcallError(
    'ID_IN_USE',
    `${subject} is ambiguous, because requests from this source have registered several addresses (${listed}). ` +
      'If they are machines behind a load balancer, have it send X-Forwarded-For and list it in --consul-trusted-proxies, or use unique IDs. ' +
      'If they are one machine, name each service by a unique ID, and remove an old address with `rollcall deregister`',
  );
}

type Addressed = Pick<Instance, 'address'>;

const getAddresses = (services: readonly Addressed[]) => services.map(({ address }) => address);

/** Returns the instance that a request names by an ID. Throws if there are several. */
export function selectOnly(matches: readonly Instance[], subject: string): Instance | undefined {
  if (matches.length > 1) throw createAmbiguityError(subject, getAddresses(matches));
  return matches[0];
}

const getChecks = ({ extension }: Instance) => extension?.health.checks ?? [];

/** Returns whether the instance has a TTL check with this ID whose heartbeats have stopped. */
export function hasExpired(instance: Instance, checkId: string): boolean {
  return getChecks(instance).some(
    ({ id, kind, timedOut }) => id === checkId && kind === 'ttl' && timedOut === true,
  );
}

/**
 * Returns the earlier registration of the same machine, given the source's instances with the same
 * service ID. All others stay, because they may belong to other machines.
 */
export function findPrevious(
  candidate: Candidate,
  sameId: readonly Instance[],
  machine: Machine,
): Instance | undefined {
  if (isOwnAddress(candidate.address, machine))
    rejectUntrustedProxy(`service "${candidate.serviceId}" without an Address of its own`, machine);
  return (
    sameId.find(({ address }) => address === candidate.address) ??
    selectOnly(
      sameId.filter(({ address }) => isSameMachine(address, candidate.address, machine)),
      `service ID "${candidate.serviceId}"`,
    )
  );
}

/**
 * Returns the instances whose machine has since registered the same service ID under another name or
 * address. Such a change takes two writes, so both instances exist for a moment, or longer if the
 * second write fails. The last registration is never among them, so concurrent requests that remove
 * them cannot remove each other's.
 */
export function findSuperseded(instances: readonly Instance[], machine: Machine): Instance[] {
  return instances.filter((instance) =>
    instances.some(
      (other) =>
        other.incarnation > instance.incarnation &&
        isSameService(toCandidate(other), instance, machine),
    ),
  );
}

/**
 * Returns the instances that lose a check because the instance at `address` now uses its ID, as in
 * Consul. `holders` are the source's other instances with that check ID. Throws if a heartbeat
 * could no longer be attributed to one machine.
 */
export function findDisplacedHolders(
  { address, check }: { readonly address: string; readonly check: CheckSpec },
  holders: readonly Instance[],
  machine: Machine,
): readonly Instance[] {
  const displaced = holders.filter((holder) => isSameMachine(holder.address, address, machine));
  const isTtl = (holder: Instance) =>
    getChecks(holder).some(({ id, kind }) => id === check.id && kind === 'ttl');
  const rivals = holders.filter(
    (holder) => !displaced.includes(holder) && (check.kind === 'ttl' || isTtl(holder)),
  );
  if (rivals.length > 0 || displaced.length > 1)
    throw createAmbiguityError(`check ID "${check.id}"`, [...getAddresses(holders), address]);
  return displaced;
}

/** Throws if node maintenance would cover addresses that may belong to several machines. */
export function requireOneMachine(services: readonly Addressed[], machine: Machine): void {
  const foreign = getAddresses(services).filter((address) => !isOwnAddress(address, machine));
  if (new Set(foreign).size > 1) throw createAmbiguityError('node maintenance', foreign);
}
