/**
 * Hosts: the machines on which instances run. Every instance belongs to one. The cluster has a
 * record of a host only while it has an agent or a drain; any other host exists through its instances.
 */
import type { AgentReport } from './agent-problems.js';
import { HOSTS_SERVICE } from './host-checks.js';
import { type Instance, isHealthy } from './instance.js';
import type { Override } from './node.js';

/** Maximum length of a host's name, which is that of a DNS name. */
const HOST_NAME_LENGTH_MAX = 253;

/** An agent of a host. A host has several only if machines share a name, or just after a reboot. */
export interface HostAgent extends AgentReport {
  /** The address that the agent advertises. */
  readonly address: string;
  /** False once the agent's session has ended. */
  readonly isUp: boolean;
  /** When `isUp` last changed, in Unix milliseconds by the leader's clock. */
  readonly since: number;
}

/** An operator's drain of a host. */
export interface HostDrain extends Pick<Override, 'actor' | 'reason' | 'until' | 'revision'> {
  /**
   * The services that it covers: those that were on a host without an agent, or else all that its
   * author could operate. Each is a name, or a prefix followed by `*`.
   */
  readonly services: readonly string[];
}

/** A host, with the instances that the caller may read. */
export interface Host {
  readonly name: string;
  /** Empty if the host has no agent. */
  readonly agents: readonly HostAgent[];
  readonly drain?: HostDrain;
  readonly instances: readonly Instance[];
}

/** The effect on a service of draining some of its instances. */
export interface DrainImpact {
  readonly service: string;
  /** Number of healthy instances before the drain. */
  readonly up: number;
  /** Number of healthy instances after the drain. */
  readonly remaining: number;
  /** How many of `remaining` receive no traffic, such as those of an idle version or with weight 0. */
  readonly withoutTraffic: number;
  /** Why the drain needs `force`, or an empty string if it does not. */
  readonly warning: string;
}

/** What a drain applies to: a host or, if `host` is empty, instances of one service. */
export interface DrainTarget {
  readonly host: string;
  readonly service: string;
  readonly ids: readonly string[];
}

/** The result of a dry run of a drain. */
export interface DrainPreview {
  /** The host that would be drained, which for the address of an agent is that agent's host. */
  readonly host: string;
  /** One entry for each affected service, sorted by name. */
  readonly impacts: readonly DrainImpact[];
}

/**
 * Returns the name of an instance's host: the host that it named, or else its address. If that is
 * the address of an agent, it is the name of that agent's host.
 */
export function getHostName({
  annotations,
  host,
  address,
}: Pick<Instance, 'annotations' | 'host' | 'address'>): string {
  return annotations?.host ?? (host || address);
}

/** Returns whether an instance at a host's address is exempt from its drain. */
export function namesOtherHost(instance: Instance, { name }: Pick<Host, 'name'>): boolean {
  const names = [instance.host, getHostName(instance)];
  return instance.host !== '' && !names.some((it) => toHostKey(it) === toHostKey(name));
}

/**
 * Returns the form in which host names and addresses are compared. As in DNS, only ASCII letters
 * ignore case, so the result does not depend on the Unicode version of a member.
 */
export function toHostKey(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

export function validateHostName(name: string): string | undefined {
  if (name === '' || name.length > HOST_NAME_LENGTH_MAX)
    return `host: the name must have 1 to ${HOST_NAME_LENGTH_MAX} characters, got ${name.length}`;
  if (/[\p{Cc}\p{Surrogate}]/u.test(name))
    return `host ${JSON.stringify(name)}: the name must be text without control characters`;
  return undefined;
}

export const ALL_SERVICES = '*';

/** Returns whether `HostDrain.services` includes a service, or all the services of a pattern. */
export function coversService(patterns: readonly string[], service: string): boolean {
  return patterns.some((pattern) =>
    pattern.endsWith('*') ? service.startsWith(pattern.slice(0, -1)) : service === pattern,
  );
}

/**
 * Returns the services that a drain or maintenance mode covers on a host without an agent, or
 * undefined for all. Any other service may be on a new machine that has the same address.
 */
export function selectCoveredServices(
  present: readonly string[],
  covered: readonly string[] = [],
): string[] | undefined {
  if (covered.length === 0 && present.every((service) => service === HOSTS_SERVICE))
    return undefined;
  const added = [...new Set(present)].filter((service) => !coversService(covered, service));
  return [...covered, ...added].sort();
}

/** Returns when a host's last agent went down. Undefined if one is up, or the host has none. */
export function getAgentDownTime({ agents }: Pick<Host, 'agents'>): number | undefined {
  if (agents.length === 0 || agents.some(({ isUp }) => isUp)) return undefined;
  return Math.max(...agents.map(({ since }) => since));
}

/** Returns the problems of a host's running agents or, without one, of the last to go down. */
export function listAgentProblems(host: Pick<Host, 'agents'>): string[] {
  const downTime = getAgentDownTime(host);
  const agents = host.agents.filter(({ isUp, since }) => isUp || since === downTime);
  return [...new Set(agents.flatMap(({ problems }) => problems))];
}

export type HostState = 'UP' | 'DRAINING' | 'DEGRADED' | 'DOWN';

/** Summarizes a host. It is DRAINING only if none of its instances can receive traffic. */
export function getHostState({ agents, drain, instances }: Omit<Host, 'name'>): HostState {
  const isDrained = drain !== undefined || instances.length > 0;
  if (isDrained && instances.every(({ state }) => state === 'DRAINING')) return 'DRAINING';
  if (getAgentDownTime({ agents }) === undefined && instances.every(isHealthy))
    return listAgentProblems({ agents }).length === 0 ? 'UP' : 'DEGRADED';
  return instances.some(isHealthy) ? 'DEGRADED' : 'DOWN';
}
