/**
 * The web UI's global search. It includes departed instances, because a user looking for a missing
 * server types its name.
 */
import { SERVICES_ROOT } from '../../../codec/instance.js';
import { PAGE_FOUND_MAX } from '../../../model/limits.js';
import { ROOT } from '../../../model/path.js';
import type { FindView } from '../../../model/ui-views.js';
import type { Sight } from './data-source.js';
import { goneRow } from './departures.js';
import { eventsView } from './events.js';
import type { Query } from './query.js';
import { servicesView } from './services.js';
import { search } from './values.js';

export async function findView(
  sight: Sight,
  { text = '' }: Query,
): Promise<Omit<FindView, 'frame'>> {
  const find = text.trim();
  if (find === '') return { services: [], instances: [], gone: [], values: [], happenings: [] };
  const [services, instances, gone, values, events] = await Promise.all([
    servicesView(sight, { find }),
    instancesWith(sight, find),
    goneWith(sight, find),
    valuesWith(sight, find),
    eventsView(sight, { find }),
  ]);
  return {
    services: services.rows.slice(0, PAGE_FOUND_MAX),
    instances,
    gone,
    values,
    happenings: events.happenings.slice(0, PAGE_FOUND_MAX),
  };
}

/**
 * Searches instances by ID, address and tags. Matches on the service name alone are omitted, since
 * the service itself is listed.
 */
async function instancesWith(sight: Sight, find: string): Promise<FindView['instances']> {
  const text = find.toLowerCase();
  const { children } = await search(sight, SERVICES_ROOT, find);
  return children
    .map(({ path }) => path.slice(SERVICES_ROOT.length + 1).split('/'))
    .flatMap(([service = '', id]) => (id === undefined ? [] : [{ service, id }]))
    .filter(({ service, id }) => id.toLowerCase().includes(text) || !service.includes(text))
    .slice(0, PAGE_FOUND_MAX);
}

/** Returns the latest matching departure of each instance that has not registered again. */
async function goneWith(sight: Sight, find: string): Promise<FindView['gone']> {
  const found = await sight.glimpse({ type: 'left', find }, 'departures');
  const known = new Set<string>();
  const latest = (found?.departures ?? []).filter(({ service, id }) => {
    const isNew = !known.has(`${service}/${id}`);
    known.add(`${service}/${id}`);
    return isNew;
  });
  const gone = await Promise.all(
    latest.slice(0, PAGE_FOUND_MAX).map(async (departure) => {
      const { service, id } = departure;
      const { instances } = await sight.roll(service);
      const isBack = instances.some((instance) => instance.id === id);
      return isBack ? [] : [{ ...goneRow(sight, departure, false), service }];
    }),
  );
  return gone.flat();
}

async function valuesWith(sight: Sight, find: string): Promise<readonly string[]> {
  const isShown = sight.service.status().accessMode === 'enforce' || sight.looker.isHere;
  if (!isShown) return [];
  const { children } = await search(sight, ROOT, find);
  return children.slice(0, PAGE_FOUND_MAX).map(({ path }) => path);
}
