/**
 * The web UI's global search. It includes departed instances, because a user looking for a missing
 * server types its name.
 */
import {
  matchesInstance,
  matchesInstanceExactly,
} from '../../../common/catalog/instance-search.js';
import { runInSlices, type Steps } from '../../../common/lib/time/time-slicing.js';
import type { Departure } from '../../../common/model/audit-records.js';
import { ignoreErrorCodes } from '../../../common/model/errors.js';
import { getHostName, type Host } from '../../../common/model/hosts.js';
import { getDisplayState, type Instance } from '../../../common/model/instance.js';
import { ROOT } from '../../../common/model/path.js';
import { ALL_REGIONS } from '../../../common/model/regions.js';
import type {
  FoundInstanceRow,
  ListPage,
  SearchList,
  SearchView,
  ServiceRow,
} from '../../../common/model/ui-views.js';
import { UI_SEARCH_RESULTS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import { toDepartureRow } from './departed-instances.js';
import { buildEventsView } from './events-view.js';
import { listHosts, matchesHost, toHostRow } from './host-views.js';
import { parseSearchText, type Query, selectPage } from './query-params.js';
import { searchQueues } from './queue-lookup.js';
import { listAllServices } from './service-list-view.js';
import { search } from './tree-search.js';

const NO_ROWS = { rows: [], from: 0, matching: 0 };
const NO_RESULTS = {
  services: NO_ROWS,
  hosts: NO_ROWS,
  instances: NO_ROWS,
  departures: NO_ROWS,
  locks: { queues: [], keys: [], hasMore: false },
  values: [],
  hasMoreValues: false,
  events: [],
  hasMoreEvents: false,
};

export async function buildSearchView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<SearchView, 'frame'>> {
  const text = parseSearchText(query.text);
  if (text === '') return NO_RESULTS;
  const [services, hosts, instances, departures, values, { events }] = await Promise.all([
    searchServices(source, text),
    orNoneIfDenied(searchHosts(source, text)),
    orNoneIfDenied(searchInstances(source, text)),
    orNoneIfDenied(searchDepartures(source, text)),
    searchNodes(source, text),
    buildEventsView(source, { find: text }),
  ]);
  const toPage = <Match, Row>(
    list: SearchList,
    matches: readonly Match[],
    toRow: (match: Match) => Row,
  ): ListPage<Row> => {
    const page =
      list === query.list
        ? selectPage(matches, query)
        : { rows: matches.slice(0, UI_SEARCH_RESULTS_MAX), from: 0, matching: matches.length };
    return { ...page, rows: page.rows.map(toRow) };
  };
  return {
    services: toPage('services', services, (row) => row),
    hosts: toPage('hosts', hosts, toHostRow),
    instances: toPage('instances', instances, toFoundInstanceRow),
    departures: toPage('departures', departures, (departure) => {
      return { ...toDepartureRow(source, departure), service: departure.service };
    }),
    locks: await searchQueues(source, text),
    values: values.slice(0, UI_SEARCH_RESULTS_MAX),
    hasMoreValues: values.length > UI_SEARCH_RESULTS_MAX,
    events: events.slice(0, UI_SEARCH_RESULTS_MAX),
    hasMoreEvents: events.length > UI_SEARCH_RESULTS_MAX,
  };
}

/** The catalog rejects a user who may read none of its services, but who may still find nodes. */
async function orNoneIfDenied<Match>(matches: Promise<Match[]>): Promise<Match[]> {
  return (await matches.catch(ignoreErrorCodes('DENIED'))) ?? [];
}

function moveExactFirst<Match>(
  matches: readonly Match[],
  isExact: (match: Match) => boolean,
): Match[] {
  return [...matches.filter(isExact), ...matches.filter((match) => !isExact(match))];
}

async function searchServices(source: ViewDataSource, text: string): Promise<ServiceRow[]> {
  const services = await listAllServices(source);
  const matches = services.filter(({ name }) => name.toLowerCase().includes(text));
  return moveExactFirst(matches, ({ name }) => name.toLowerCase() === text);
}

async function searchHosts(source: ViewDataSource, text: string): Promise<Host[]> {
  const { hosts } = await listHosts(source, (host) => matchesHost(host, text));
  return moveExactFirst(hosts, ({ name }) => name.toLowerCase() === text);
}

async function searchInstances(source: ViewDataSource, text: string): Promise<Instance[]> {
  const { services } = await source.getCatalog(ALL_REGIONS);
  return runInSlices(findInstances(services.values(), text), source.clock);
}

/** Returns the matching instances, exact matches first. */
function* findInstances(lists: Iterable<readonly Instance[]>, text: string): Steps<Instance[]> {
  const exact: Instance[] = [];
  const partial: Instance[] = [];
  for (const instances of lists)
    for (const instance of instances) {
      if (matchesInstance(instance, text))
        (matchesInstanceExactly(instance, text) ? exact : partial).push(instance);
      yield;
    }
  return [...exact, ...partial];
}

function toFoundInstanceRow(instance: Instance): FoundInstanceRow {
  const { service, id, address, port } = instance;
  return {
    service,
    id,
    address,
    port,
    state: getDisplayState(instance),
    host: getHostName(instance),
  };
}

/** Returns the latest departure of each matching instance that has not registered again. */
async function searchDepartures(source: ViewDataSource, text: string): Promise<Departure[]> {
  const result = await source.readIfAllowed({ type: 'findDepartures', find: text }, 'departures');
  const { services } = await source.getCatalog();
  const matches = [...Map.groupBy(result?.departures ?? [], ({ service }) => service)].flatMap(
    ([service, departures]) => {
      const skippedIds = new Set(services.get(service)?.map(({ id }) => id));
      return departures.filter(({ id }) => !skippedIds.has(id) && skippedIds.add(id));
    },
  );
  matches.sort((a, b) => b.revision - a.revision);
  return moveExactFirst(matches, (departure) => matchesInstanceExactly(departure, text));
}

async function searchNodes(source: ViewDataSource, searchText: string): Promise<readonly string[]> {
  const isAllowed = source.service.status().accessMode === 'enforce' || source.viewer.isLocalClient;
  if (!isAllowed) return [];
  const { children } = await search(source, ROOT, searchText);
  return children.map(({ path }) => path);
}
