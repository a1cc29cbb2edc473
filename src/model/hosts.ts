/**
 * Hosts and their instances, for `rollcall hosts` and the web UI. An agent has one session for each
 * identity, and all of them carry its host name in their label.
 */
import { type Instance, isHealthy } from './instance.js';
import { parseAgentLabel } from './session.js';

export type HostState = 'UP' | 'DRAINING' | 'DEGRADED' | 'DOWN';

/** Summarizes the instances of a host. An agent without instances is UP. */
export function getHostState({
  instances,
}: {
  readonly instances: readonly Instance[];
}): HostState {
  if (instances.every(isHealthy)) return 'UP';
  if (instances.every(({ state }) => state === 'DRAINING')) return 'DRAINING';
  return instances.some(isHealthy) ? 'DEGRADED' : 'DOWN';
}

/** Groups the sessions of agents by host, in the given order. Other sessions are left out. */
export function groupAgentSessions<Session extends { readonly label: string }>(
  sessions: readonly Session[],
): Map<string, Session[]> {
  const sessionsByHost = new Map<string, Session[]>();
  for (const session of sessions) {
    const host = parseAgentLabel(session.label);
    if (host === undefined) continue;
    const hostSessions = sessionsByHost.get(host);
    if (hostSessions === undefined) sessionsByHost.set(host, [session]);
    else hostSessions.push(session);
  }
  return sessionsByHost;
}
