/**
 * Builds the web UI's host list and its view of one host. The list's instances come from the
 * catalog cache, so that they are not decoded again for each refresh.
 */

import { decodeInstances } from '../../../common/catalog/instance-filter.js';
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
import type { ViewDataSource } from './data-source.js';
import { compareUnhealthyFirst } from './instance-list.js';
import { isServedPrimary } from './primary-view.js';
import { parseSearchText, type Query, selectPage } from './query-params.js';
import { FAILURE_CHARACTERS_MAX } from './service-detail-view.js';

const LISTED_SERVICES_MAX = 5;
const WORST_FIRST: readonly HostState[] = ['DOWN', 'DEGRADED', 'DRAINING', 'UP'];

export async function buildHostsView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<HostsView, 'frame'>> {
  const text = parseSearchText(query.find);
  const { hosts, all } = await listHosts(
    source,
    (host) => matchesHost(host, text) || hasInstance(host, text),
  );
  const page = selectPage(hosts, query);
  return { ...page, rows: page.rows.map(toHostRow), all };
}

/** Returns the hosts that match, worst first and then by name, and the number of all hosts. */
export async function listHosts(source: ViewDataSource, isMatch: (host: Host) => boolean) {
  const hosts = await readHosts(source, '');
  const { services } = await source.getCatalog();
  await runInSlices(addInstances(hosts, services.values()), source.clock);
  return { hosts: await runInSlices(findHosts(hosts, isMatch), source.clock), all: hosts.size };
}

export async function buildHostView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<HostView, 'frame'>> {
  const { name = '' } = query;
  const host = (await readHosts(source, name)).get(toHostKey(name));
  if (host === undefined) {
    const message = `host ${name} has no agent, drain or instance: see Events for departures`;
    throw new RollcallError('NO_NODE', message);
  }
  const { rows, ...position } = selectPage([...host.instances].sort(compareUnhealthyFirst), query);
  const primaryServices = host.instances.filter(isServedPrimary).map(({ service }) => service);
  return {
    host: toHostRow(host),
    instances: rows.map(toInstanceRow),
    primaryServices,
    ...position,
  };
}

/** Hosts by the keys of their names. */
type HostMap = Map<string, Host & { readonly instances: Instance[] }>;

/** Reads one host with its own instances or, without a name, the records of all hosts. */
async function readHosts(source: ViewDataSource, name: string): Promise<HostMap> {
  const hosts: HostMap = new Map();
  const query = { type: 'hosts', name, recordsOnly: name === '', limit: 0 } as const;
  let page = await source.read({ ...query, after: undefined }, 'hosts');
  for (; ; page = await source.read({ ...query, after: page.next }, 'hosts')) {
    for (const { nodes, ...host } of page.hosts) {
      const key = toHostKey(host.name);
      const hasRecord = host.agents.length > 0 || host.drain !== undefined;
      if (hasRecord && !hosts.has(key)) hosts.set(key, { ...host, instances: [] });
      for (const instance of decodeInstances(nodes))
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

function* findHosts(hosts: HostMap, isMatch: (host: Host) => boolean): Steps<Host[]> {
  const byState = WORST_FIRST.map((): Host[] => []);
  for (const host of hosts.values()) {
    if (isMatch(host)) byState[WORST_FIRST.indexOf(getHostState(host))]!.push(host);
    yield;
  }
  return byState.flatMap((group) => group.sort((a, b) => (a.name < b.name ? -1 : 1)));
}

/** Returns whether the host's name or an agent's address contains `text`, which is in lower case. */
export function matchesHost({ name, agents }: Host, text: string): boolean {
  return [name, ...agents.map(({ address }) => address)].some((it) =>
    it.toLowerCase().includes(text),
  );
}

function hasInstance({ instances }: Host, text: string): boolean {
  return instances.some(({ service, address }) =>
    [service, address].some((it) => it.toLowerCase().includes(text)),
  );
}

export function toHostRow(host: Host): HostRow {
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
    ...(override && { override }),
  };
}
