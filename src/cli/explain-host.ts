/** Explains what an instance's host means for it, for `rollcall why`. */

import type { Client, DepartureView, Host, Instance } from '../client/index.js';
import { describeAgentProblems } from '../common/format/hosts.js';
import { describeAge, describeUntil } from '../common/format/units.js';
import { isProbe } from '../common/model/health-check.js';
import { getAgentDownTime, toHostKey } from '../common/model/hosts.js';
import { hasPort } from '../common/model/instance.js';
import { describeAuthor } from './instance-actions.js';
import { describeInstanceName } from './option-parsers.js';

/** Returns the host whose drain covers the instance. */
export async function fetchDrainedHost(
  client: Client,
  instance: Instance | undefined,
): Promise<Host | undefined> {
  const name = instance?.annotations?.drainedHost;
  return name === undefined ? undefined : client.admin.host(name);
}

export function describeHostDrain(host: Host | undefined, now: number): string[] {
  if (host?.drain === undefined) return [];
  const { name, drain } = host;
  const attribution = `${describeAuthor(drain)}, revision ${drain.revision}`;
  return [
    `An operator has drained host ${name}, ${describeUntil(drain.until, now, name)} (${attribution}).`,
  ];
}

/** Returns the host with this name or address. An error does not hide the rest of the explanation. */
export async function fetchHost(
  client: Client,
  name: string | undefined,
): Promise<Host | undefined> {
  return name ? client.admin.host(name).catch(() => undefined) : undefined;
}

export function describeAgentDown(host: Host | undefined, now: number): string[] {
  const downTime = host && getAgentDownTime(host);
  if (host === undefined || downTime === undefined) return [];
  return [`The agent of its host ${host.name} has been down for ${describeAge(downTime, now)}.`];
}

/** Maximum number of hosts to describe. A wrong role affects all hosts of a service. */
const HOSTS_DESCRIBED_MAX = 10;

/**
 * Describes the agents that cannot register a service, and the problems of the agents on the
 * hosts of its latest departures. An error does not hide the rest of the explanation.
 */
export async function explainServiceAgents(
  client: Client,
  service: string,
  departed: readonly Pick<DepartureView, 'host' | 'address' | 'time'>[] = [],
): Promise<string[]> {
  const hosts = new Set(
    departed.toSorted((a, b) => b.time - a.time).map(({ host, address }) => host || address),
  );
  const [refused, ...former] = await Promise.all([
    client.admin.hosts({ refusedService: service }).catch(() => []),
    ...[...hosts].slice(0, HOSTS_DESCRIBED_MAX).map((name) => fetchHost(client, name)),
  ]);
  const lines = [...refused.slice(0, HOSTS_DESCRIBED_MAX), ...former].flatMap((host) =>
    host === undefined ? [] : describeAgentProblems(host, service),
  );
  if (refused.length > HOSTS_DESCRIBED_MAX)
    lines.push(`In all, ${refused.length} hosts cannot register it: run \`rollcall hosts\`.`);
  return [...new Set(lines)];
}

/** The sessions of one agent expire within this time of each other. */
const AGENT_LOSS_WINDOW_MS = 60_000;

/** Returns a hint if the host's agent went down at about the time at which an instance was lost. */
export function getAgentHint(host: Host | undefined, lossTime: number): string | undefined {
  const downTime = host && getAgentDownTime(host);
  if (host === undefined || downTime === undefined) return undefined;
  if (Math.abs(downTime - lossTime) > AGENT_LOSS_WINDOW_MS) return undefined;
  return `check that ${host.name} is running and can reach the cluster, and start its agent, which registers its services again`;
}

/** Returns the other instances at the address and port of an instance that has probes. */
export async function fetchEndpointSharers(client: Client, instance: Instance): Promise<string[]> {
  if (!instance.checks?.some(isProbe)) return [];
  const { instances = [] } = (await fetchHost(client, instance.address)) ?? {};
  const name = describeInstanceName(instance);
  const names = findSharedEndpoints(instances).map((group) => group.map(describeInstanceName));
  return names.find((group) => group.includes(name))?.filter((other) => other !== name) ?? [];
}

/**
 * Returns the groups of instances that have one address and port, if one of them has probes. A probe
 * cannot tell which process responds, so a dead instance can pass on its successor.
 */
export function findSharedEndpoints(instances: readonly Instance[]): (readonly Instance[])[] {
  const toKey = ({ address, port }: Instance) => `${toHostKey(address)} ${port}`;
  return [...Map.groupBy(instances.filter(hasPort), toKey).values()].filter(
    (group) => group.length > 1 && group.some(({ checks }) => checks?.some(isProbe)),
  );
}

/** Maximum number of instances to name. A gateway can have hundreds. */
const LISTED_NAMES_MAX = 10;

export function listNames(names: readonly string[]): string {
  const more =
    names.length > LISTED_NAMES_MAX ? ` and ${names.length - LISTED_NAMES_MAX} more` : '';
  return names.slice(0, LISTED_NAMES_MAX).join(', ') + more;
}

export function describeEndpointSharers(names: readonly string[] = []): string[] {
  if (names.length === 0) return [];
  return [
    `Other instances are registered at its address and port: ${listNames(names)}. Its probes pass whichever process responds there.`,
  ];
}
