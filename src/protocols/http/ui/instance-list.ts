/** Filters, groups and pages the instances of a service. Counts cover all pages. */

import { createMatcher } from '../../../common/catalog/instance-search.js';
import { getHostName, toHostKey } from '../../../common/model/hosts.js';
import { getDisplayState, type Instance, isHealthy } from '../../../common/model/instance.js';
import type { InstanceGroup, ListPage } from '../../../common/model/ui-views.js';
import { parseChoice, parseSearchText, type Query, selectPage } from './query-params.js';

/** Up to this many groups are all listed on every page, so that an operator can compare them. */
const ALWAYS_LISTED_GROUPS_MAX = 20;

const GROUP_NAME_GETTERS: Readonly<Record<string, (instance: Instance) => string>> = {
  zone: ({ zone }) => zone,
  version: ({ tags }) => tags.version ?? '',
  host: (instance) => toHostKey(getHostName(instance)),
};

export interface InstanceList {
  /** The matching instances of all pages. */
  readonly matches: readonly Instance[];
  /** Whether the filter may select the targets of an action. */
  readonly isExact: boolean;
  /** The matching instances that have a drain of their own. Empty unless `isExact`. */
  readonly drainedIds: readonly string[];
  readonly page: ListPage<Instance>;
  /** The instance that the query opens, if it is not on the page. */
  readonly opened: Instance | undefined;
  readonly groups: readonly InstanceGroup[] | undefined;
  readonly getGroupName: (instance: Instance) => string;
}

export function listInstances(instances: readonly Instance[], query: Query): InstanceList {
  const getter = parseChoice(GROUP_NAME_GETTERS, query.group);
  const getGroupName = getter ?? (() => '');
  const { isMatch, isExact } = createFilter(instances, query);
  const allGroups = [...Map.groupBy(instances, getGroupName)]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, all]) => ({
      name,
      all,
      matches: all.filter(isMatch).sort(compareUnhealthyFirst),
    }));
  const matches = allGroups.flatMap((group) => group.matches);
  const page = selectPage(matches, query);
  const isOpened = ({ id }: Instance) => id === query.open;
  const opened = page.rows.some(isOpened) ? undefined : instances.find(isOpened);
  const listedNames = new Set([...page.rows, ...(opened ? [opened] : [])].map(getGroupName));
  const groups = getter && summarizeGroups(allGroups, listedNames, isExact);
  const drainedIds = listDrainedIds(isExact ? matches : []);
  return { matches, isExact, drainedIds, page, opened, groups, getGroupName };
}

function listDrainedIds(instances: readonly Instance[]): string[] {
  return instances.flatMap(({ id, override }) =>
    override && override.host === undefined ? id : [],
  );
}

interface GroupedInstances {
  readonly name: string;
  readonly all: readonly Instance[];
  readonly matches: readonly Instance[];
}

function summarizeGroups(
  groups: readonly GroupedInstances[],
  listedNames: ReadonlySet<string>,
  isExact: boolean,
): InstanceGroup[] {
  const areFew = groups.length <= ALWAYS_LISTED_GROUPS_MAX;
  const summaries: InstanceGroup[] = [];
  let from = 0;
  for (const { name, all, matches } of groups) {
    const targets = isExact ? matches : [];
    if (listedNames.has(name) || (areFew && matches.length > 0))
      summaries.push({
        name,
        from,
        matching: matches.length,
        instances: all.length,
        up: all.filter(isHealthy).length,
        drainableIds: targets.filter(({ override }) => !override).map(({ id }) => id),
        drainedIds: listDrainedIds(targets),
      });
    from += matches.length;
  }
  return summaries;
}

const STATE_RANKS = ['DOWN', 'SUSPECT', 'DRAINING', 'STARTING', 'UP'];

export function compareUnhealthyFirst(a: Instance, b: Instance): number {
  const rank = (instance: Instance): number => STATE_RANKS.indexOf(getDisplayState(instance));
  return rank(a) - rank(b) || (a.id < b.id ? -1 : 1);
}

export function isFiltered({ find, state, tag, zone }: Query): boolean {
  return [parseSearchText(find), state, tag, zone].some(Boolean);
}

/** Returns the filter for a list of `instances`. `tag` has the form "version=7". */
export function createFilter(
  instances: readonly Instance[],
  { find, state = '', tag = '', zone = '' }: Query,
) {
  const matcher = createMatcher(instances, parseSearchText(find));
  const [name = '', ...value] = tag.split('=');
  const isMatch = (instance: Instance): boolean =>
    (state === '' || getDisplayState(instance) === state.toUpperCase()) &&
    (tag === '' || instance.tags[name] === value.join('=')) &&
    (zone === '' || instance.zone === zone) &&
    matcher.isMatch(instance);
  return { isMatch, isExact: matcher.isExact };
}
