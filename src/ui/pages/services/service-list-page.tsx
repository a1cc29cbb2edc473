/**
 * The Services page, which lists unhealthy services first. The server does the filtering, sorting
 * and counting, so the page never fetches the full list.
 */

import { useRef } from 'preact/hooks';
import { describeLatency } from '../../../common/format/units.js';
import type { ServiceRow, ServicesView } from '../../../common/model/ui-views.js';
import {
  describeNoServices,
  ERROR_RATE_THRESHOLD,
  formatHealth,
  getHealthLevel,
  STATES,
} from '../../components/health-display.js';
import { Filter, Pager, QuerySelect } from '../../components/list-filter.js';
import { type StableRow, useStableList } from '../../components/stable-list.js';
import { Icon } from '../../components/status-icons.js';
import { Age } from '../../components/time-display.js';
import { type Listing, useView } from '../../data/view-feed.js';
import { formatInteger, formatPercent, formatRate } from '../../format/number-format.js';
import { buildHref, currentRoute, type Query, updateQuery } from '../../router.js';
import { Loading } from '../overview-page.js';
import { Sparkline } from './sparkline.js';
import { StatsGapNotice } from './stats-gap-notice.js';

const SORT_OPTIONS = [
  ['', 'problems first'],
  ['name', 'by name'],
  ['calls', 'most calls first'],
  ['failed', 'most failures first'],
] as const;

const STATE_OPTIONS = [
  ['', 'any'] as const,
  ...STATES.map(([key, label]) => [key, label] as const),
];

export function ServicesPage() {
  const { find = '', problems = '', state = '', order = '', from = '' } = currentRoute.value.query;
  const { view, isPrevious } = useView('services', { find, problems, state, order, from });
  if (view === undefined) return <Loading />;
  return (
    <>
      <div class="head">
        <h1>Services</h1>
        <p class="faint" role="status">
          {view.matching === view.all
            ? formatInteger(view.all)
            : `${formatInteger(view.matching)} of ${formatInteger(view.all)}`}
        </p>
      </div>
      <div class="filters">
        <Filter label="Filter by name" />
        <label>
          <input
            type="checkbox"
            checked={problems === 'true'}
            onChange={({ currentTarget }) =>
              updateQuery({ problems: currentTarget.checked ? 'true' : '', from: '' })
            }
          />
          Only unhealthy services
        </label>
        <QuerySelect label="With instances" name="state" options={STATE_OPTIONS} />
        <QuerySelect label="Sort" name="order" options={SORT_OPTIONS} />
      </div>
      {view.rows.length === 0 ? (
        <NoMatchNotice view={view} isPrevious={isPrevious} />
      ) : (
        <ServiceTable
          view={view}
          subject={`${find} ${problems} ${state} ${order} ${from} ${isPrevious}`}
          isPrevious={isPrevious}
        />
      )}
    </>
  );
}

function describeNoMatch({ find, problems, state }: Query): string {
  if (state || (find && problems)) return 'No service matches these filters.';
  return find ? `No service matches “${find}”.` : 'All services are healthy.';
}

function NoMatchNotice({ view, isPrevious }: Listing<ServicesView>) {
  if (isPrevious) return <Loading />;
  const unfilteredHref = buildHref('services');
  if (view.all === 0) {
    return (
      <p class="empty">
        <b>{describeNoServices(view.frame)}</b>{' '}
        <a href={buildHref('overview')}>How to register a service</a>
      </p>
    );
  }
  return (
    <p class="empty">
      <b>{describeNoMatch(currentRoute.value.query)}</b> {formatInteger(view.all)} in total.{' '}
      {view.closest.length > 0 && (
        <>
          Did you mean:{' '}
          {view.closest.map((name) => (
            <a key={name} href={buildHref('services', [name])}>
              {name}{' '}
            </a>
          ))}
        </>
      )}
      <a href={unfilteredHref}>Show all</a>
    </p>
  );
}

function ServiceTable({
  view,
  subject,
  isPrevious,
}: Listing<ServicesView> & { readonly subject: string }) {
  const tableRef = useRef<HTMLTableElement>(null);
  const { rows, updateNotice } = useStableList(tableRef, view.rows, ({ name }) => name, subject);
  const hasCalls = view.rows.some(({ calls, trend }) => (calls ?? trend) !== undefined);
  return (
    <>
      {updateNotice}
      <table ref={tableRef} class={isPrevious ? 'outdated' : ''}>
        <thead>
          <tr>
            <th>Service</th>
            <th>Instances</th>
            <th class="wide">Since</th>
            {hasCalls && (
              <>
                <th class="wide">Last 30 min</th>
                <th class="number wide">Calls/s</th>
                <th class="number wide">Failed</th>
                <th class="number wide">Median</th>
                <th class="number wide">p99</th>
                <th class="number wide">Max</th>
              </>
            )}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ row, isRemoved }) => (
            <ServiceTableRow key={row.name} row={row} isRemoved={isRemoved} hasCalls={hasCalls} />
          ))}
        </tbody>
      </table>
      {hasCalls && view.gap && <StatsGapNotice gap={view.gap} />}
      <Pager position={view} />
    </>
  );
}

function ServiceTableRow({
  row,
  isRemoved,
  hasCalls,
}: StableRow<ServiceRow> & { readonly hasCalls: boolean }) {
  const { name, since, calls } = row;
  const level = getHealthLevel(row);
  return (
    <tr class={isRemoved ? 'gone' : level}>
      <th scope="row">
        <Icon name={isRemoved ? 'gone' : level} />
        <a href={buildHref('services', [name])}>
          <bdi>{name}</bdi>
        </a>
        {row.split && <p class="split-note">{row.split}</p>}
      </th>
      <td>{isRemoved ? 'no longer listed' : formatHealth(row)}</td>
      <td class="wide faint">{since > 0 && <Age of={since} key={since} />}</td>
      {hasCalls && (
        <>
          <td class="wide">
            {row.trend && (
              <a
                class="trend"
                href={buildHref('services', [name], { tab: 'graphs' })}
                title={`Graphs of ${name}`}
              >
                <Sparkline {...row.trend} />
              </a>
            )}
          </td>
          <td class="number wide">{calls && formatRate(calls.perSecond)}</td>
          <td
            class={`number wide ${calls && calls.failedShare >= ERROR_RATE_THRESHOLD ? 'bad' : ''}`}
          >
            {calls && formatPercent(calls.failedShare)}
          </td>
          <td class="number wide">{calls && describeLatency(calls.medianMs)}</td>
          <td class="number wide">{calls && describeLatency(calls.p99Ms)}</td>
          <td class="number wide">{calls && describeLatency(calls.maxMs)}</td>
        </>
      )}
    </tr>
  );
}
