/**
 * Builds the web UI's service list: how many instances of each service are UP, since when, and its
 * call statistics.
 */

import {
  describeHealthReason,
  describeServiceHealth,
} from '../../../common/format/service-health.js';
import { findSimilarNames } from '../../../common/lib/did-you-mean.js';
import { compareHealth, type HealthReason } from '../../../common/model/service-health.js';
import type {
  HealthIssue,
  InstanceStateCounts,
  ServiceRow,
  ServicesView,
} from '../../../common/model/ui-views.js';
import type { QueryResult } from '../../../server/member/read-query-types.js';
import { withMissingCount } from '../../api/catalog-operations.js';
import { getCallTrends, getRecentCallStats } from './call-stats.js';
import type { ViewDataSource } from './data-source.js';
import {
  parseChoice,
  parseSearchText,
  type Query,
  selectPage,
  toServiceRoute,
} from './query-params.js';
import { describeSplitSummary } from './split-view.js';

/** Returns a row for every service, sorted by name. */
export async function listAllServices(source: ViewDataSource): Promise<ServiceRow[]> {
  const rows: ServiceRow[] = [];
  for (let pageCursor = ''; ;) {
    const page = await source.read({ type: 'services', after: pageCursor, limit: 0 }, 'services');
    for (const service of page.services) rows.push(toServiceRow(service));
    pageCursor = page.services.at(-1)?.name ?? '';
    if (!page.more || pageCursor === '') return rows;
  }
}

type ServiceListEntry = (QueryResult & { readonly type: 'services' })['services'][number];

export function toServiceRow({
  name,
  instances,
  expected,
  counts,
  health,
  rollout,
  versions,
}: ServiceListEntry): ServiceRow {
  const row = { name, instances, expected, ...withMissingCount(counts, expected), ...health };
  const split = versions?.split && describeSplitSummary(versions.split, rollout?.phase);
  return { ...row, reasonText: describeHealthReason(row), ...(split && { split }) };
}

/**
 * Counts a service's instances in each state. Draining and starting instances count under their own
 * states, not as missing.
 */
const STATE_COUNTERS: Readonly<Record<keyof InstanceStateCounts, (row: ServiceRow) => number>> = {
  up: ({ up }) => up,
  starting: ({ starting }) => starting,
  draining: ({ draining }) => draining,
  down: ({ down }) => down,
  suspect: ({ suspect }) => suspect,
  missing: ({ expected, instances }) => Math.max(0, expected - instances),
};

export function sumCounts(rows: readonly ServiceRow[]): InstanceStateCounts {
  const sum = { up: 0, starting: 0, draining: 0, down: 0, suspect: 0, missing: 0 };
  for (const state of Object.keys(sum) as (keyof InstanceStateCounts)[])
    for (const row of rows) sum[state] += STATE_COUNTERS[state](row);
  return sum;
}

const LABELS: Readonly<Record<HealthReason, string>> = {
  none_up: 'NONE UP',
  only_suspects: 'SUSPECT',
  start_stuck: 'NONE UP',
  not_ready: 'NONE UP',
  empty: 'NONE UP',
  no_primary: 'NO PRIMARY',
  failed_over: 'FAILOVER',
  most_missing: 'TOO FEW',
  crash_loop: 'CRASH LOOP',
  version_shortage: 'TOO FEW',
  calls_failing: 'FAILING',
  primary_conflict: 'CONFLICT',
  suspects: 'SUSPECT',
  below_expected: 'TOO FEW',
  instances_lost: 'LOST',
  instances_down: 'DOWN',
  idle: '',
  ok: '',
};

/** Formats an unhealthy service for the overview. */
export function toHealthIssue(row: ServiceRow): HealthIssue {
  const { name, health, reason, since } = row;
  const text = describeServiceHealth(name, row);
  const level = health === 'down' ? 'broken' : 'risk';
  return { level, label: LABELS[reason], text, since, ...getCauseLink(row) };
}

/**
 * Returns the link that best explains why a service is unhealthy: its instance list if the problem
 * lies with instances that are still registered, otherwise its list of departed instances.
 */
function getCauseLink(row: ServiceRow): Pick<HealthIssue, 'cause' | 'causeText'> {
  const { name, reason, instances, expected, up, suspect, lost } = row;
  if (
    reason === 'calls_failing' ||
    reason === 'failed_over' ||
    reason === 'no_primary' ||
    reason === 'primary_conflict' ||
    reason === 'version_shortage'
  )
    return { cause: toServiceRoute(name), causeText: 'View instances' };
  const isCauseStillRegistered =
    instances > 0 && lost === 0 && (instances >= expected || instances > up + suspect);
  return isCauseStillRegistered
    ? { cause: toServiceRoute(name), causeText: 'View instances' }
    : { cause: `${toServiceRoute(name)}?tab=departures`, causeText: 'View departures' };
}

const COMPARATORS = {
  problems: (a: ServiceRow, b: ServiceRow) =>
    compareHealth(a, b) || missingShare(b) - missingShare(a) || byName(a, b),
  name: byName,
  calls: (a: ServiceRow, b: ServiceRow) => requestRate(b) - requestRate(a) || byName(a, b),
  failed: (a: ServiceRow, b: ServiceRow) => errorRate(b) - errorRate(a) || byName(a, b),
} as const;

const missingShare = ({ missing, lost, expected, instances }: ServiceRow): number =>
  (missing + lost) / Math.max(1, expected, instances + lost);
const requestRate = ({ calls }: ServiceRow): number => calls?.perSecond ?? 0;
const errorRate = ({ calls }: ServiceRow): number => calls?.failedShare ?? 0;

function byName(a: ServiceRow, b: ServiceRow): number {
  return a.name < b.name ? -1 : 1;
}

export async function buildServicesView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<ServicesView, 'frame'>> {
  const [services, { byName: calls }, trends] = await Promise.all([
    listAllServices(source),
    getRecentCallStats(source),
    getCallTrends(source),
  ]);
  const searchText = parseSearchText(query.find);
  const onlyUnhealthy = query.problems === 'true';
  const countInState = parseChoice(STATE_COUNTERS, query.state) ?? (() => 1);
  const matchingRows = services
    .filter((row) => countInState(row) > 0)
    .filter(({ name }) => name.toLowerCase().includes(searchText))
    .filter(({ health }) => !onlyUnhealthy || health !== 'healthy')
    .map((row) => (calls.has(row.name) ? { ...row, calls: calls.get(row.name)! } : row));
  const comparator = parseChoice(COMPARATORS, query.order) ?? COMPARATORS.problems;
  const page = selectPage(matchingRows.sort(comparator), query);
  return {
    ...page,
    rows: page.rows.map((row) => {
      const trend = trends.byName.get(row.name);
      return trend === undefined ? row : { ...row, trend };
    }),
    ...(trends.gap && { gap: trends.gap }),
    all: services.length,
    closest:
      matchingRows.length > 0
        ? []
        : findSimilarNames(
            searchText,
            services.map(({ name }) => name),
          ),
  };
}
