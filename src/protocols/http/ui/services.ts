/**
 * Builds the web UI's service list: how many instances of each service are UP, since when, and its
 * call statistics.
 */

import { withMissing } from '../../../api/catalog.js';
import { describeHealthReason, describeServiceHealth } from '../../../format/service-health.js';
import { nearNames } from '../../../lib/did-you-mean.js';
import { PAGE_ROWS_MAX } from '../../../model/limits.js';
import { compareHealth, type HealthReason } from '../../../model/service-health.js';
import type { Counts, Problem, ServiceRow, ServicesView } from '../../../model/ui-views.js';
import type { Answer } from '../../../server/query.js';
import { callsOf } from './calls.js';
import type { Sight } from './data-source.js';
import { numberOf, placeOf, type Query } from './query.js';

/**
 * The page size for the first listing. Instances are counted lazily on first request, which takes a
 * few milliseconds for this many services.
 */
const AT_FIRST = 25;

/** Returns a row for every service, sorted by name. */
export async function allServices(sight: Sight): Promise<ServiceRow[]> {
  const rows: ServiceRow[] = [];
  const limit = sight.isFirst('services') ? AT_FIRST : 0;
  for (let after = ''; ; ) {
    const page = await sight.read({ type: 'services', after, limit }, 'services');
    for (const service of page.services) rows.push(serviceRow(service));
    after = page.services.at(-1)?.name ?? '';
    if (!page.more || after === '') return rows;
  }
}

type Listed = (Answer & { readonly type: 'services' })['services'][number];

export function serviceRow({ name, instances, expected, counts, health }: Listed): ServiceRow {
  const row = { name, instances, expected, ...withMissing(counts, expected), ...health };
  return { ...row, reasonText: describeHealthReason(row) };
}

export function sumOf(rows: readonly Counts[]): Counts {
  const sum = { up: 0, starting: 0, draining: 0, down: 0, suspect: 0, missing: 0 };
  for (const row of rows)
    for (const state of Object.keys(sum) as (keyof Counts)[]) sum[state] += row[state];
  return sum;
}

const LABELS: Readonly<Record<HealthReason, string>> = {
  none_up: 'NONE UP',
  only_suspects: 'SUSPECT',
  not_ready: 'NONE UP',
  empty: 'NONE UP',
  most_missing: 'TOO FEW',
  calls_failing: 'FAILING',
  suspects: 'SUSPECT',
  below_expected: 'TOO FEW',
  instances_lost: 'LOST',
  instances_down: 'DOWN',
  idle: '',
  ok: '',
};

/** Formats an unhealthy service for the overview. */
export function healthProblem(row: ServiceRow): Problem {
  const { name, health, reason, since } = row;
  const text = describeServiceHealth(name, row);
  const level = health === 'down' ? 'broken' : 'risk';
  return { level, word: LABELS[reason], text, since, ...causeOf(row) };
}

/** Links to the departures, unless the cause is among the instances that are still registered. */
function causeOf(row: ServiceRow): Pick<Problem, 'cause' | 'causeText'> {
  const { name, reason, instances, expected, up, suspect, lost } = row;
  if (reason === 'calls_failing') return { cause: placeOf(name), causeText: 'View instances' };
  const isRegistered =
    instances > 0 && lost === 0 && (instances >= expected || instances > up + suspect);
  return isRegistered
    ? { cause: placeOf(name), causeText: 'View instances' }
    : { cause: `${placeOf(name)}?tab=left`, causeText: 'View departures' };
}

const ORDERS = {
  problems: (a: ServiceRow, b: ServiceRow) =>
    compareHealth(a, b) || missingShare(b) - missingShare(a) || byName(a, b),
  name: byName,
  calls: (a: ServiceRow, b: ServiceRow) => rate(b) - rate(a) || byName(a, b),
  failed: (a: ServiceRow, b: ServiceRow) => failed(b) - failed(a) || byName(a, b),
} as const;

const missingShare = ({ missing, lost, expected, instances }: ServiceRow): number =>
  (missing + lost) / Math.max(1, expected, instances + lost);
const rate = ({ calls }: ServiceRow): number => calls?.perSecond ?? 0;
const failed = ({ calls }: ServiceRow): number => calls?.failedShare ?? 0;

function byName(a: ServiceRow, b: ServiceRow): number {
  return a.name < b.name ? -1 : 1;
}

export async function servicesView(
  sight: Sight,
  query: Query,
): Promise<Omit<ServicesView, 'frame'>> {
  const [services, { byName: calls }] = await Promise.all([allServices(sight), callsOf(sight)]);
  const find = (query.find ?? '').toLowerCase();
  const onlyBad = query.problems === 'true';
  const found = services
    .filter(({ name }) => name.toLowerCase().includes(find))
    .filter(({ health }) => !onlyBad || health !== 'healthy')
    .map((row) => (calls.has(row.name) ? { ...row, calls: calls.get(row.name)! } : row));
  const order = ORDERS[query.order as keyof typeof ORDERS] ?? ORDERS.problems;
  const from = numberOf(query.from);
  const rows = found.sort(order).slice(from, from + PAGE_ROWS_MAX);
  return {
    rows,
    matching: found.length,
    all: services.length,
    closest:
      found.length > 0
        ? []
        : nearNames(
            find,
            services.map(({ name }) => name),
          ),
  };
}
