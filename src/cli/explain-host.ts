/** Explains what an instance's host means for it, for `rollcall why`. */

import type { Client, Host, Instance } from '../client/index.js';
import { describeAgentProblems } from '../format/hosts.js';
import { describeAge, describeUntil } from '../format/units.js';
import { isProbe } from '../model/health-check.js';
import { getAgentDownTime, toHostKey } from '../model/hosts.js';
import { describeAuthor } from './instance-actions.js';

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
    `An operator has drained host ${name}, ${describeUntil(drain.until, now, name)} (${attribution}); undo it with \`rollcall undrain --host ${name}\`.`,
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
 * Describes the agents that cannot register a service, and the problems of the agents at the
 * addresses of its latest departures. An error does not hide the rest of the explanation.
 */
export async function explainServiceAgents(
  client: Client,
  service: string,
  departed: readonly { readonly address: string; readonly time: number }[] = [],
): Promise<string[]> {
  const addresses = new Set(
    departed.toSorted((a, b) => b.time - a.time).map(({ address }) => address),
  );
  const [refused, ...former] = await Promise.all([
    client.admin.refusedHosts(service).catch(() => []),
    ...[...addresses].slice(0, HOSTS_DESCRIBED_MAX).map((address) => fetchHost(client, address)),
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

/** Returns the other services at the address and port of an instance that has probes. */
export async function fetchEndpointSharers(client: Client, instance: Instance): Promise<string[]> {
  if (!instance.checks?.some(isProbe)) return [];
  const { instances = [] } = (await fetchHost(client, instance.address)) ?? {};
  const others = instances.filter(
    ({ service, address, port }) =>
      service !== instance.service &&
      port === instance.port &&
      toHostKey(address) === toHostKey(instance.address),
  );
  return [...new Set(others.map(({ service }) => service))];
}

/** Maximum number of services to name. A gateway can have hundreds. */
const SHARERS_MAX = 10;

export function describeEndpointSharers(services: readonly string[] = []): string[] {
  if (services.length === 0) return [];
  const names = services.slice(0, SHARERS_MAX).join(', ');
  const more = services.length > SHARERS_MAX ? ` and ${services.length - SHARERS_MAX} more` : '';
  return [
    `Other services are registered at its address and port: ${names}${more}. Its probes pass whichever process responds there.`,
  ];
}
