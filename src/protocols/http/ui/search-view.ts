/**
 * The web UI's global search. It includes departed instances, because a user looking for a missing
 * server types its name.
 */
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { ROOT } from '../../../common/model/path.js';
import type { SearchView } from '../../../common/model/ui-views.js';
import { UI_SEARCH_RESULTS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import { toDepartureRow } from './departed-instances.js';
import { buildEventsView } from './events-view.js';
import type { Query } from './query-params.js';
import { buildServicesView } from './service-list-view.js';
import { search } from './tree-search.js';

export async function buildSearchView(
  source: ViewDataSource,
  { text = '' }: Query,
): Promise<Omit<SearchView, 'frame'>> {
  const searchText = text.trim();
  if (searchText === '')
    return { services: [], instances: [], departures: [], values: [], events: [] };
  const [services, instances, departures, values, events] = await Promise.all([
    buildServicesView(source, { find: searchText }),
    searchInstances(source, searchText),
    searchDepartures(source, searchText),
    searchNodes(source, searchText),
    buildEventsView(source, { find: searchText }),
  ]);
  return {
    services: services.rows.slice(0, UI_SEARCH_RESULTS_MAX),
    instances,
    departures,
    values,
    events: events.events.slice(0, UI_SEARCH_RESULTS_MAX),
  };
}

/**
 * Searches instances by ID, address and tags. Matches on the service name alone are omitted, since
 * the service itself is listed.
 */
async function searchInstances(
  source: ViewDataSource,
  searchText: string,
): Promise<SearchView['instances']> {
  const text = searchText.toLowerCase();
  const { children } = await search(source, SERVICES_ROOT, searchText);
  return children
    .map(({ path }) => path.slice(SERVICES_ROOT.length + 1).split('/'))
    .flatMap(([service = '', id]) => (id === undefined ? [] : [{ service, id }]))
    .filter(({ service, id }) => id.toLowerCase().includes(text) || !service.includes(text))
    .slice(0, UI_SEARCH_RESULTS_MAX);
}

/**
 * Returns the latest deregistration of each instance that matches the search text and has not
 * registered again.
 */
async function searchDepartures(
  source: ViewDataSource,
  searchText: string,
): Promise<SearchView['departures']> {
  const result = await source.readIfAllowed(
    { type: 'findDepartures', find: searchText },
    'departures',
  );
  const seenKeys = new Set<string>();
  const latestDepartures = (result?.departures ?? []).filter(({ service, id }) => {
    const isNew = !seenKeys.has(`${service}/${id}`);
    seenKeys.add(`${service}/${id}`);
    return isNew;
  });
  const departures = await Promise.all(
    latestDepartures.slice(0, UI_SEARCH_RESULTS_MAX).map(async (departure) => {
      const { service, id } = departure;
      const { instances } = await source.getServiceState(service);
      const isBack = instances.some((instance) => instance.id === id);
      return isBack ? [] : [{ ...toDepartureRow(source, departure, false), service }];
    }),
  );
  return departures.flat();
}

async function searchNodes(source: ViewDataSource, searchText: string): Promise<readonly string[]> {
  const isAllowed = source.service.status().accessMode === 'enforce' || source.viewer.isLocalClient;
  if (!isAllowed) return [];
  const { children } = await search(source, ROOT, searchText);
  return children.slice(0, UI_SEARCH_RESULTS_MAX).map(({ path }) => path);
}
