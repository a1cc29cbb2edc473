/** The Graphs tab of a service: its calls and instances in the last hour, and what changed. */
import { describeLatency } from '../../../format/units.js';
import type { GraphPoint, ServiceGraphs } from '../../../model/ui-views.js';
import { EventList } from '../../components/event-list.js';
import { formatInteger, formatPercent, formatRate } from '../../format/number-format.js';
import { StatsGapNotice } from './stats-gap-notice.js';
import { type ChartSpec, formatMinute, TimeChart } from './time-chart.js';
import './service-graphs.css';

const CHARTS: readonly ChartSpec[] = [
  {
    title: 'Requests per second',
    format: formatRate,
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
      { key: 'instances', label: 'Registered', color: 'accent' },
      { key: 'fewestInstances', label: 'Lowest', color: 'risk', isDashed: true },
    ],
  },
];

interface GraphsTabProps {
  readonly name: string;
  readonly graphs: ServiceGraphs;
}

export function GraphsTab({ name, graphs }: GraphsTabProps) {
  const { points, markers, gap } = graphs;
  const hasCalls = points.some(({ failedShare }) => failedShare !== undefined);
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
      <div class="charts">
        {charts.map((spec) => (
          <TimeChart key={spec.title} spec={spec} graphs={graphs} />
        ))}
      </div>
      <section class="graph-events">
        <h2>Changes in the last hour</h2>
        {markers.length === 0 ? (
          <p class="faint">No change was recorded.</p>
        ) : (
          <EventList list={markers} subject={name} />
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
