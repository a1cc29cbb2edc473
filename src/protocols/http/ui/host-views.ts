/**
 * Builds the web UI's host list and its view of one host. The host of an agent has the instances
 * that `rollcall hosts` lists. All other instances are grouped by their address.
 */

import { getDisplayState } from '../../../format/addresses-and-ids.js';
import { shorten, summarizeHealth, toOneLine } from '../../../format/instance-health.js';
import { groupBy } from '../../../lib/collections/group-by.js';
import { computeDrainImpact } from '../../../model/drain-impact.js';
import { RollcallError } from '../../../model/errors.js';
import { getHostState, groupAgentSessions, type HostState } from '../../../model/hosts.js';
import { type Instance, isHealthy } from '../../../model/instance.js';
import type { SessionInfo } from '../../../model/session.js';
import type { HostInstanceRow, HostRow, HostsView, HostView } from '../../../model/ui-views.js';
import { UI_ROWS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import { listOwnedInstances, listSessions } from './instance-owners.js';
import { parseCount, type Query } from './query-params.js';
import {
  compareUnhealthyFirst,
  FAILURE_CHARACTERS_MAX,
  toOverrideRow,
} from './service-detail-view.js';

interface Host {
  readonly name: string;
  /** The sessions of its agent, oldest first. Empty if the host is an address. */
  readonly sessions: readonly SessionInfo[];
  readonly instances: readonly Instance[];
}

const LISTED_SERVICES_MAX = 5;
const WORST_FIRST: readonly HostState[] = ['DOWN', 'DEGRADED', 'DRAINING', 'UP'];

export async function buildHostsView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<HostsView, 'frame'>> {
  const pageOffset = parseCount(query.from);
  const { hosts, accessNotice } = await listHosts(source);
  const searchText = (query.find ?? '').toLowerCase();
  const matching = hosts
    .filter((host) => matchesSearch(host, searchText))
    .map((host) => ({ host, rank: WORST_FIRST.indexOf(getHostState(host)) }))
    .sort((a, b) => a.rank - b.rank || (a.host.name < b.host.name ? -1 : 1));
  const page = matching.slice(pageOffset, pageOffset + UI_ROWS_MAX);
  return {
    rows: page.map(({ host }) => toHostRow(source, host)),
    matching: matching.length,
    all: hosts.length,
    accessNotice,
  };
}

export async function buildHostView(
  source: ViewDataSource,
  { name = '', by = '' }: Query,
): Promise<Omit<HostView, 'frame'>> {
  const { hosts, accessNotice } = await listHosts(source);
  const hasAgent = by !== 'address';
  const host = hosts.find((row) => row.name === name && row.sessions.length > 0 === hasAgent);
  if (host === undefined) {
    const message = hasAgent
      ? `no agent runs on host ${name}: if it has stopped, see Events for its instances`
      : `no instance without an agent has the address ${name}: see Events for departures`;
    throw new RollcallError('NO_NODE', message);
  }
  const { services } = await source.getCatalog();
  const drainable = host.instances.filter(({ overridden }) => !overridden);
  const instances = [...host.instances].sort(compareUnhealthyFirst).slice(0, UI_ROWS_MAX);
  return {
    host: toHostRow(source, host),
    instances: instances.map(toInstanceRow),
    drainImpacts: [...new Set(drainable.map(({ service }) => service))]
      .slice(0, UI_ROWS_MAX)
      .map((service) => computeDrainImpact(service, services.get(service) ?? [], drainable)),
    accessNotice,
  };
}

async function listHosts(source: ViewDataSource): Promise<{ hosts: Host[]; accessNotice: string }> {
  // Read the sessions last, so that the owner of every instance is among them.
  const owned = await listOwnedInstances(source);
  const allSessions = await listSessions(source);
  const ownedBySession = groupBy(owned, ({ session }) => session);
  const hosts: Host[] = [];
  const agentSessions = new Set<number>();
  for (const [name, sessions] of groupAgentSessions(allSessions ?? [])) {
    for (const { id } of sessions) agentSessions.add(id);
    const rows = sessions.flatMap(({ id }) => ownedBySession.get(id) ?? []);
    hosts.push({ name, sessions, instances: rows.map(({ instance }) => instance) });
  }
  const others = owned
    .filter(({ session }) => !agentSessions.has(session))
    .map(({ instance }) => instance);
  for (const [name, instances] of groupBy(others, ({ address }) => address))
    hosts.push({ name, sessions: [], instances });
  const notice = 'Agents are shown only to cluster operators. Instances are grouped by address.';
  return { hosts, accessNotice: allSessions === undefined ? notice : '' };
}

function matchesSearch({ name, instances }: Host, searchText: string): boolean {
  const matches = (text: string) => text.toLowerCase().includes(searchText);
  return (
    matches(name) || instances.some(({ service, address }) => matches(service) || matches(address))
  );
}

function toHostRow(source: ViewDataSource, host: Host): HostRow {
  const { name, sessions, instances } = host;
  const [oldestSession] = sessions;
  const services = [...new Set(instances.map(({ service }) => service))].sort();
  const failing = [...instances]
    .sort(compareUnhealthyFirst)
    .find((instance) => summarizeHealth(instance) !== '');
  return {
    name,
    state: getHostState(host),
    instances: instances.length,
    up: instances.filter(isHealthy).length,
    services: services.slice(0, LISTED_SERVICES_MAX),
    totalServices: services.length,
    failure: failing === undefined ? '' : `${failing.service}: ${summarizeHealth(failing)}`,
    ...(oldestSession && {
      agent: {
        since: oldestSession.openedTime,
        member: source.nameOfMember(oldestSession.member),
        isDetached: sessions.some(({ detached }) => detached),
      },
    }),
  };
}

function toInstanceRow(instance: Instance): HostInstanceRow {
  const { service, id, address, port, override, checks = [], maintenance = [] } = instance;
  const toText = (text: string) => shorten(toOneLine(text), FAILURE_CHARACTERS_MAX);
  return {
    service,
    id,
    address,
    port,
    state: getDisplayState(instance),
    // The output of a passing check is left out, because it may change with every run.
    checks: checks.map(({ id: checkId, status, output }) => {
      return { id: checkId, status, output: status === 'passing' ? '' : toText(output) };
    }),
    maintenance: summarizeHealth({ maintenance }, FAILURE_CHARACTERS_MAX),
    ...(override && { override: toOverrideRow(override) }),
  };
}
