/**
 * Builds the web UI's host list and its view of one host. The list's instances come from the
 * catalog cache, so that they are not decoded again for each refresh.
 */

import { shorten, summarizeHealth, toOneLine } from '../../../common/format/instance-health.js';
import { runInSlices, type Steps } from '../../../common/lib/time/time-slicing.js';
import { RollcallError } from '../../../common/model/errors.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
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
  const hosts = await readHosts(source, '');
  const { services } = await source.getCatalog();
  await runInSlices(addInstances(hosts, services.values()), source.clock);
  const matching = await runInSlices(
    findHosts(hosts, (query.find ?? '').toLowerCase()),
    source.clock,
  );
  return {
    rows: matching.slice(pageOffset, pageOffset + UI_ROWS_MAX).map(toHostRow),
    matching: matching.length,
    all: hosts.size,
  };
}

export async function buildHostView(
  source: ViewDataSource,
  { name = '' }: Query,
): Promise<Omit<HostView, 'frame'>> {
  const host = (await readHosts(source, name)).get(toHostKey(name));
  if (host === undefined) {
    const message = `host ${name} has no agent, drain or instance: see Events for departures`;
    throw new RollcallError('NO_NODE', message);
  }
  const instances = [...host.instances].sort(compareUnhealthyFirst).slice(0, UI_ROWS_MAX);
  return { host: toHostRow(host), instances: instances.map(toInstanceRow) };
}

/** Hosts by the keys of their names. */
type HostMap = Map<string, Host & { readonly instances: Instance[] }>;

/** Reads one host with its own instances or, without a name, the records of all hosts. */
async function readHosts(source: ViewDataSource, name: string): Promise<HostMap> {
  const hosts: HostMap = new Map();
  const query = { type: 'hosts', name, recordsOnly: name === '', limit: 0 } as const;
  let page = await source.read({ ...query, after: undefined }, 'hosts');
  for (; ; page = await source.read({ ...query, after: page.next }, 'hosts')) {
    for (const host of page.hosts) {
      const key = toHostKey(host.name);
      const hasRecord = host.agents.length > 0 || host.drain !== undefined;
      if (hasRecord && !hosts.has(key)) hosts.set(key, { ...host, instances: [] });
      for (const instance of host.instances)
        if (instance.service !== HOSTS_SERVICE) addInstance(hosts, instance);
    }
    if (page.next === undefined) return hosts;
  }
}

function addInstance(hosts: HostMap, instance: Instance): void {
  const name = getHostName(instance);
  const host = hosts.get(toHostKey(name));
  if (host === undefined) hosts.set(toHostKey(name), { name, agents: [], instances: [instance] });
  else host.instances.push(instance);
}

function* addInstances(hosts: HostMap, lists: Iterable<readonly Instance[]>): Steps {
  for (const instances of lists) {
    for (const instance of instances) addInstance(hosts, instance);
    yield;
  }
}

/** Returns the hosts that match, worst first and then by name. */
function* findHosts(hosts: HostMap, searchText: string): Steps<Host[]> {
  const byState = WORST_FIRST.map((): Host[] => []);
  for (const host of hosts.values()) {
    if (matchesSearch(host, searchText))
      byState[WORST_FIRST.indexOf(getHostState(host))]!.push(host);
    yield;
  }
  return byState.flatMap((group) => group.sort((a, b) => (a.name < b.name ? -1 : 1)));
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
