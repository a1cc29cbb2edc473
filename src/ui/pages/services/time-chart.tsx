/** A line chart of per-minute values, drawn with uPlot. Events are marked with vertical lines. */
import { signal } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import type { GraphPoint, ServiceGraphs } from '../../../common/model/ui-views.js';
import { formatTimeOfDay, zone } from '../../format/time-format.js';

interface SeriesSpec {
  readonly key: Exclude<keyof GraphPoint, 'time'>;
  readonly label: string;
  /** The name of a color variable of the style sheet. */
  readonly color: string;
  readonly isDashed?: boolean;
}

export interface ChartSpec {
  readonly title: string;
  readonly format: (value: number) => string;
  readonly series: readonly SeriesSpec[];
  /** The lowest upper end of the value axis, so that noise does not fill the chart. Default: 1. */
  readonly scaleMin?: number;
  /** Whether the values are whole numbers that change in steps. */
  readonly isCount?: boolean;
}

const MINUTE_MS = 60_000;
const HEIGHT = 190;
const FONT_PIXELS = 12;
const FONT_FAMILY = 'system-ui, sans-serif';
const COUNT_TICKS = [1, 10, 100, 1_000, 10_000].flatMap((unit) => [unit, 2 * unit, 5 * unit]);

/** The kinds of events that stand out. Where labels would overlap, the later kind wins. */
const MAJOR_KINDS = ['lost', 'drain', 'config', 'deploy', 'rollout'];

export const formatMinute = (time: number): string => formatTimeOfDay(time).slice(0, 5);

/** The index of the minute under the pointer, in any chart. */
const hoveredIndex = signal<number | undefined>(undefined);

/** Counts changes of the color scheme, which a canvas does not follow by itself. */
const schemeChanges = signal(0);
const onSchemeChange = () => void schemeChanges.value++;
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', onSchemeChange);
new MutationObserver(onSchemeChange).observe(document.documentElement, {
  attributeFilter: ['data-scheme'],
});

interface TimeChartProps {
  readonly spec: ChartSpec;
  readonly graphs: ServiceGraphs;
  /** Receives the times between which the user has dragged. */
  readonly onZoom: (from: number, to: number) => void;
}

export function TimeChart({ spec, graphs, onZoom }: TimeChartProps) {
  const containerRef = useRef<HTMLDivElement>(null);
  const plotRef = useRef<uPlot | undefined>(undefined);
  const graphsRef = useRef(graphs);
  graphsRef.current = graphs;
  useLayoutEffect(() => {
    const container = containerRef.current!;
    const options = buildOptions(spec, container, () => graphsRef.current);
    options.hooks!.setSelect = [
      (chart) => {
        const { left, width } = chart.select;
        // The other charts repeat the selection, without an event of their own.
        if (width > 0 && chart.cursor.event)
          onZoom(chart.posToVal(left, 'x'), chart.posToVal(left + width, 'x'));
        chart.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
      },
    ];
    const plot = new uPlot(options, toColumns(spec, graphs), container);
    plotRef.current = plot;
    const observer = new ResizeObserver(() =>
      plot.setSize({ width: container.clientWidth, height: HEIGHT }),
    );
    observer.observe(container);
    return () => {
      observer.disconnect();
      plot.destroy();
      hoveredIndex.value = undefined;
    };
  }, [spec, schemeChanges.value, zone.value]);
  useLayoutEffect(() => plotRef.current!.setData(toColumns(spec, graphs)), [graphs]);
  return (
    <figure class="card chart">
      <figcaption>
        <h2>{spec.title}</h2>
        <Legend spec={spec} graphs={graphs} />
      </figcaption>
      <div ref={containerRef} class="plot" role="img" aria-label={describeChart(spec, graphs)} />
    </figure>
  );
}

/** Shows the values of the minute under the pointer, or else the latest values. */
function Legend({ spec: { series, format }, graphs: { points } }: Omit<TimeChartProps, 'onZoom'>) {
  const point =
    points[hoveredIndex.value ?? points.findLastIndex((point) => series[0]!.key in point)];
  if (point === undefined) return <p class="faint">No data yet</p>;
  return (
    <p>
      <span class="faint">{formatMinute(point.time)}</span>
      {series.map(({ key, label, color, isDashed }) => (
        <span key={key}>
          <i class={`swatch-${color} ${isDashed ? 'dashed' : ''}`} />
          {series.length > 1 && `${label} `}
          <b>{point[key] === undefined ? '-' : format(point[key])}</b>
        </span>
      ))}
    </p>
  );
}

function describeChart({ title, series, format }: ChartSpec, { points }: ServiceGraphs): string {
  const ranges = series.map(({ key, label }) => {
    const values = points.flatMap((point) => point[key] ?? []);
    if (values.length === 0) return `${label}: no data`;
    return `${label}: from ${format(Math.min(...values))} to ${format(Math.max(...values))}`;
  });
  return `${title} by minute. ${ranges.join('. ')}.`;
}

/** Places each value in the middle of its minute, where it lines up best with the markers. */
function toColumns({ series }: ChartSpec, { points }: ServiceGraphs): uPlot.AlignedData {
  return [
    points.map(({ time }) => time + MINUTE_MS / 2),
    ...series.map(({ key }) => points.map((point) => point[key] ?? null)),
  ];
}

function getTimeRange({ points }: ServiceGraphs): [number, number] {
  return [points[0]!.time, points.at(-1)!.time + MINUTE_MS];
}

/** Resolves a color variable for the canvas, which does not understand `light-dark()`. */
function resolveColor(element: HTMLElement, name: string): string {
  element.style.color = `var(--${name})`;
  return getComputedStyle(element).color;
}

function buildOptions(
  { series, format, scaleMin = 1, isCount }: ChartSpec,
  container: HTMLElement,
  getGraphs: () => ServiceGraphs,
): uPlot.Options {
  const getColor = (name: string) => resolveColor(container, name);
  const [soft, sunk] = [getColor('soft'), getColor('sunk')];
  const axis = { stroke: soft, font: `${FONT_PIXELS}px ${FONT_FAMILY}`, ticks: { show: false } };
  return {
    width: container.clientWidth,
    height: HEIGHT,
    padding: [20, 20, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { setScale: false, dist: 8 }, sync: { key: 'service' } },
    scales: {
      x: { time: false, range: () => getTimeRange(getGraphs()) },
      y: { range: (_, _min, max) => [0, Math.max(scaleMin, max ?? 0) * 1.1] },
    },
    axes: [
      {
        ...axis,
        size: 30,
        gap: 9,
        space: 60,
        grid: { show: false },
        incrs: [1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE_MS),
        values: (_, times) => times.map(formatMinute),
      },
      {
        ...axis,
        size: 60,
        grid: { stroke: getColor('line'), width: 1 },
        values: (_, values) => values.map(format),
        ...(isCount && { incrs: COUNT_TICKS }),
      },
    ],
    series: [
      {},
      ...series.map(({ key, color, isDashed }) => ({
        stroke: getColor(color),
        width: isDashed ? 1.5 : 2,
        points: {
          show: false,
          filter: () => listIsolated(getGraphs(), key),
          fill: getColor(color),
        },
        ...(isDashed && { dash: [4 * devicePixelRatio, 3 * devicePixelRatio] }),
      })),
    ],
    hooks: {
      drawClear: [(plot) => isCount || shadeGap(plot, getGraphs(), sunk)],
      drawAxes: [(plot) => drawMarkers(plot, getGraphs(), soft)],
      setCursor: [
        ({ cursor }) => {
          hoveredIndex.value = cursor.idx ?? undefined;
        },
      ],
    },
  };
}

/** Returns the indexes of the values without a neighbor, which a line cannot show. */
function listIsolated({ points }: ServiceGraphs, key: SeriesSpec['key']): number[] {
  const hasValue = (i: number) => points[i]?.[key] !== undefined;
  return [...points.keys()].filter((i) => hasValue(i) && !hasValue(i - 1) && !hasValue(i + 1));
}

/** Shades the time for which the call statistics are incomplete. */
function shadeGap(plot: uPlot, { gap }: ServiceGraphs, color: string): void {
  if (gap === undefined) return;
  const { ctx, bbox } = plot;
  const width = Math.min(bbox.width, plot.valToPos(gap.until, 'x', true) - bbox.left);
  ctx.save();
  ctx.fillStyle = color;
  ctx.fillRect(bbox.left, bbox.top, Math.max(0, width), bbox.height);
  ctx.restore();
}

function drawMarkers(plot: uPlot, { markers }: ServiceGraphs, color: string): void {
  const { ctx, bbox } = plot;
  const scale = devicePixelRatio;
  ctx.save();
  ctx.strokeStyle = color;
  ctx.fillStyle = color;
  ctx.lineWidth = scale;
  ctx.font = `${FONT_PIXELS * scale}px ${FONT_FAMILY}`;
  ctx.textAlign = 'left';
  ctx.textBaseline = 'bottom';
  ctx.setLineDash([2 * scale, 3 * scale]);
  const labels: { readonly left: number; readonly right: number }[] = [];
  const rank = (kind: string) => -MAJOR_KINDS.indexOf(kind);
  for (const { time, kind } of markers.toSorted((a, b) => rank(a.kind) - rank(b.kind))) {
    const x = Math.round(plot.valToPos(time, 'x', true));
    ctx.globalAlpha = MAJOR_KINDS.includes(kind) ? 1 : 0.4;
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    const { width } = ctx.measureText(kind);
    const left = Math.min(x - width / 2, ctx.canvas.width - width);
    const right = left + width + 4 * scale;
    if (labels.some((label) => left < label.right && label.left < right)) continue;
    labels.push({ left, right });
    ctx.globalAlpha = 1;
    ctx.fillText(kind, left, bbox.top - 2 * scale);
  }
  ctx.restore();
}
