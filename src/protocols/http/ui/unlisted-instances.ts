/**
 * Explains the instances that have no row in a service's table: the suspects that are not served,
 * and the copies from other regions. The table's filters apply to them, but they have their own
 * pages.
 */
import { toTrafficSentences } from '../../../common/format/traffic-reasons.js';
import type { Instance } from '../../../common/model/instance.js';
import { ALL_REGIONS } from '../../../common/model/regions.js';
import type { ListPage } from '../../../common/model/ui-views.js';
import type { ViewDataSource } from './data-source.js';
import { createFilter } from './instance-list.js';
import { type Query, selectPage } from './query-params.js';

export async function explainUnlisted(
  source: ViewDataSource,
  service: string,
  query: Query,
): Promise<ListPage<string>> {
  const suspects = await listUnservedSuspects(source, service);
  const { instances } = await source.getServiceState(service, ALL_REGIONS);
  const { isMatch } = createFilter([...suspects, ...instances], query);
  const listIds = (list: readonly Instance[]) =>
    list
      .filter(isMatch)
      .map(({ id }) => id)
      .sort();
  const allIds = [...listIds(suspects), ...listIds(instances.filter(({ region }) => region))];
  const { rows: ids, ...position } = selectPage(allIds, { from: query.othersFrom });
  if (ids.length === 0) return { ...position, rows: [] };
  const traffic = await source.read(
    { type: 'traffic', service, ids, after: '', limit: 0 },
    'traffic',
  );
  return {
    ...position,
    rows: traffic.instances.map((it) => toTrafficSentences(it.id, it).join(' ')),
  };
}

async function listUnservedSuspects(source: ViewDataSource, service: string): Promise<Instance[]> {
  const instances: Instance[] = [];
  for (let after = ''; ;) {
    const page = await source.read({ type: 'suspects', service, after, limit: 0 }, 'suspects');
    for (const suspect of page.suspects)
      if (!suspect.served && suspect.source === 'session') instances.push(suspect.instance);
    if (!page.more) return instances;
    after = page.suspects.at(-1)!.instance.id;
  }
}
