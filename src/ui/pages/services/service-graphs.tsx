/** The Graphs tab of a service: its calls and instances in the last hour, and what changed. */
import { describeLatency } from '../../../common/format/units.js';
import type { GraphPoint, ServiceGraphs } from '../../../common/model/ui-views.js';
import { EventList } from '../../components/event-list.js';
import { QuerySelect } from '../../components/list-filter.js';
import { formatInteger, formatPercent, formatRate } from '../../format/number-format.js';
import { currentRoute, updateQuery } from '../../router.js';
import { StatsGapNotice } from './stats-gap-notice.js';
import { type ChartSpec, formatMinute, TimeChart } from './time-chart.js';
import './service-graphs.css';

const CHARTS: readonly ChartSpec[] = [
  {
    title: 'Requests per second',
    format: formatRate,
    scaleMin: 0.1,
    series: [{ key: 'perSecond', label: 'Requests/s', color: 'accent' }],
  },
  {
    title: 'Error rate',
    format: formatPercent,
    scaleMin: 0.01,
    series: [{ key: 'failedShare', label: 'Failed', color: 'broken' }],
  },
  {
    title: 'Latency',
    format: describeLatency,
    series: [
      { key: 'medianMs', label: 'p50', color: 'accent' },
      { key: 'p99Ms', label: 'p99', color: 'risk', isDashed: true },
    ],
  },
  {
    title: 'Instances',
    format: formatInteger,
    isCount: true,
    series: [
      { key: 'up', label: 'UP', color: 'accent' },
      { key: 'fewestUp', label: 'Lowest UP', color: 'risk', isDashed: true },
      { key: 'instances', label: 'Registered', color: 'soft', isDashed: true },
    ],
  },
];

interface GraphsTabProps {
  readonly name: string;
  readonly graphs: ServiceGraphs;
}

const MINUTE_MS = 60_000;

const RANGES = [
  ['', 'all data'],
  ['30', 'last 30 minutes'],
  ['15', 'last 15 minutes'],
  ['5', 'last 5 minutes'],
] as const;

/**
 * Drops the minutes before the first data, and those outside `range`, which is a number of minutes
 * or "FROM-TO" in Unix milliseconds. A range without data, as in an old link, selects all data.
 */
function selectRange(graphs: ServiceGraphs, range: string): ServiceGraphs {
  const firstMarkerTime = Math.min(...graphs.markers.map(({ time }) => time));
  const first = graphs.points.findIndex(
    ({ time, instances, failedShare }) =>
      instances || failedShare !== undefined || time + MINUTE_MS > firstMarkerTime,
  );
  const all = graphs.points.slice(Math.max(0, first));
  const [from = 0, to] = range.split('-').map(Number);
  const selected =
    to === undefined
      ? all.slice(-from)
      : all.filter(({ time }) => time + MINUTE_MS > from && time < to);
  const points = selected.length > 0 ? selected : all;
  const end =
    points.at(-1) === all.at(-1) ? Number.POSITIVE_INFINITY : points.at(-1)!.time + MINUTE_MS;
  const markers = graphs.markers.filter(({ time }) => time >= points[0]!.time && time < end);
  return { ...graphs, points, markers };
}

const zoomTo = (from: number, to: number) =>
  updateQuery({ range: `${Math.round(from)}-${Math.round(to)}` });

export function GraphsTab({ name, graphs: lastHour }: GraphsTabProps) {
  const { range = '' } = currentRoute.value.query;
  const graphs = selectRange(lastHour, range);
  const { points, markers, markersSince = 0, gap } = graphs;
  const period = `${formatMinute(points[0]!.time)} to ${formatMinute(points.at(-1)!.time + MINUTE_MS)}`;
  const isPreset = RANGES.some(([value]) => value === range);
  const hasCalls = lastHour.points.some(({ failedShare }) => failedShare !== undefined);
  const charts = CHARTS.filter(({ isCount }) => hasCalls || isCount);
  return (
    <>
      {!hasCalls && (
        <p>
          <b>No calls to {name} were reported in the last hour.</b> Callers that use{' '}
          <code>run</code> of the SDK report them automatically.
        </p>
      )}
      {gap && <StatsGapNotice gap={gap} />}
      <div class="filters">
        <QuerySelect
          label="Time range"
          name="range"
          options={isPreset ? RANGES : [...RANGES, [range, period]]}
        />
        {range !== '' && (
          <button type="button" onClick={() => updateQuery({ range: '' })}>
            Reset zoom
          </button>
        )}
        <span class="faint wide">Drag across a graph to zoom in.</span>
      </div>
      <div class="charts">
        {charts.map((spec) => (
          <TimeChart key={spec.title} spec={spec} graphs={graphs} onZoom={zoomTo} />
        ))}
      </div>
      <section class="graph-events">
        <h2>Changes from {period}</h2>
        {markersSince > points[0]!.time && (
          <p class="faint">
            Changes until {formatMinute(markersSince)} may be missing. A member loses them when it
            restarts or reaches its memory limit.
          </p>
        )}
        {markers.length === 0 ? (
          <p class="faint">No change was recorded.</p>
        ) : (
          <EventList list={markers} subject={`${name} ${range}`} />
        )}
      </section>
      <PointTable charts={charts} points={points} />
    </>
  );
}

interface PointTableProps {
  readonly charts: readonly ChartSpec[];
  readonly points: readonly GraphPoint[];
}

/** The text alternative of the charts, newest minute first. */
function PointTable({ charts, points }: PointTableProps) {
  const columns = charts.flatMap(({ series, format }) =>
    series.map(({ key, label }) => ({ key, label, format })),
  );
  return (
    <details class="graph-table">
      <summary>Show the graphs as a table</summary>
      <table>
        <thead>
          <tr>
            <th>Minute</th>
            {columns.map(({ key, label }) => (
              <th key={key} class="number">
                {label}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {points.toReversed().map((point) => (
            <tr key={point.time}>
              <th scope="row">{formatMinute(point.time)}</th>
              {columns.map(({ key, format }) => (
                <td key={key} class="number">
                  {point[key] === undefined ? '-' : format(point[key])}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </details>
  );
}
