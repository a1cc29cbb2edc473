/**
 * Builds the web UI's host list and its view of one host. The instances come from the catalog cache,
 * so that they are not decoded again for each refresh.
 */

import { shorten, summarizeHealth, toOneLine } from '../../../common/format/instance-health.js';
import { groupBy } from '../../../common/lib/collections/group-by.js';
import { RollcallError } from '../../../common/model/errors.js';
import {
  getHostName,
  getHostState,
  type Host,
  type HostState,
  listAgentProblems,
  toHostKey,
} from '../../../common/model/hosts.js';
import { getDisplayState, type Instance, isHealthy } from '../../../common/model/instance.js';
import type {
  HostInstanceRow,
  HostRow,
  HostsView,
  HostView,
} from '../../../common/model/ui-views.js';
import { UI_ROWS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import { parseCount, type Query } from './query-params.js';
import {
  compareUnhealthyFirst,
  FAILURE_CHARACTERS_MAX,
  toOverrideRow,
} from './service-detail-view.js';

const LISTED_SERVICES_MAX = 5;
const WORST_FIRST: readonly HostState[] = ['DOWN', 'DEGRADED', 'DRAINING', 'UP'];

export async function buildHostsView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<HostsView, 'frame'>> {
  const pageOffset = parseCount(query.from);
  const hosts = [...(await listHosts(source)).values()];
  const searchText = (query.find ?? '').toLowerCase();
  const matching = hosts
    .filter((host) => matchesSearch(host, searchText))
    .map((host) => ({ host, rank: WORST_FIRST.indexOf(getHostState(host)) }))
    .sort((a, b) => a.rank - b.rank || (a.host.name < b.host.name ? -1 : 1));
  const page = matching.slice(pageOffset, pageOffset + UI_ROWS_MAX);
  return {
    rows: page.map(({ host }) => toHostRow(host)),
    matching: matching.length,
    all: hosts.length,
  };
}

export async function buildHostView(
  source: ViewDataSource,
  { name = '' }: Query,
): Promise<Omit<HostView, 'frame'>> {
  const host = (await listHosts(source)).get(toHostKey(name));
  if (host === undefined) {
    const message = `host ${name} has no agent, drain or instance: see Events for departures`;
    throw new RollcallError('NO_NODE', message);
  }
  const instances = [...host.instances].sort(compareUnhealthyFirst).slice(0, UI_ROWS_MAX);
  return { host: toHostRow(host), instances: instances.map(toInstanceRow) };
}

/** Returns the hosts by the keys of their names. */
async function listHosts(source: ViewDataSource): Promise<Map<string, Host>> {
  const hosts = new Map<string, Host>();
  const query = { type: 'hosts', name: '', recordsOnly: true, limit: 0 } as const;
  let page = await source.read({ ...query, after: undefined }, 'hosts');
  for (; ; page = await source.read({ ...query, after: page.next }, 'hosts')) {
    for (const host of page.hosts) hosts.set(toHostKey(host.name), host);
    if (page.next === undefined) break;
  }
  const all = [...(await source.getCatalog()).services.values()].flat();
  for (const [key, instances] of groupBy(all, (instance) => toHostKey(getHostName(instance))))
    hosts.set(key, { name: getHostName(instances[0]!), agents: [], ...hosts.get(key), instances });
  return hosts;
}

function matchesSearch({ name, agents, instances }: Host, searchText: string): boolean {
  const matches = (text: string) => text.toLowerCase().includes(searchText);
  return (
    matches(name) ||
    agents.some(({ address }) => matches(address)) ||
    instances.some(({ service, address }) => matches(service) || matches(address))
  );
}

function toHostRow(host: Host): HostRow {
  const { instances } = host;
  const services = [...new Set(instances.map(({ service }) => service))].sort();
  const failing = [...instances]
    .sort(compareUnhealthyFirst)
    .find((instance) => summarizeHealth(instance) !== '');
  const failures = listAgentProblems(host).map((reason) => `agent: ${reason}`);
  if (failing !== undefined) failures.push(`${failing.service}: ${summarizeHealth(failing)}`);
  return {
    ...host,
    state: getHostState(host),
    instances: instances.length,
    up: instances.filter(isHealthy).length,
    services: services.slice(0, LISTED_SERVICES_MAX),
    totalServices: services.length,
    failure: failures.join('; '),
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
