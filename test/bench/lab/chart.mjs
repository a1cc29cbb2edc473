/** Draws one chart of a lab figure: a line per server over time, with one server highlighted. */
import { line, lines, text } from './svg.mjs';

const TICKS = [0, 0.5, 1];
const ROUND_STEPS = [1, 2, 2.5, 5, 10];

/**
 * Returns the SVG elements of a chart. `box` has left, top, width and height, and `series` has the
 * values of each server. Values above the top of the scale are clipped.
 */
export function chart({ box, title, unit, seconds, marks }, series) {
  const top = roundUpToNice(Math.max(1, ...series.map(({ values }) => highest(values))));
  const x = (second) => box.left + (second / seconds) * box.width;
  const y = (value) => box.top + box.height * (1 - Math.min(1, value / top));
  const points = ({ values }) =>
    values.map((value, i) => {
      return [x(((i + 0.5) * seconds) / values.length), value === null ? null : y(value)];
    });
  const getLineStyle = ({ isChosen }) => (isChosen ? 'chosen' : 'others');
  const drawOrder = [...series].sort((a, b) => Number(a.isChosen) - Number(b.isChosen));
  return [
    text({ x: box.left, y: box.top - 8 }, `${title}, ${unit}`),
    ...TICKS.flatMap((fraction) =>
      gridLine({ box, at: y(top * fraction), name: formatTick(top * fraction) }),
    ),
    ...marks.flatMap(({ second, name }) => eventMarker({ box, at: x(second), name })),
    ...drawOrder.flatMap((entry) => lines(points(entry), getLineStyle(entry))),
  ];
}

/** Returns the labels of the time axis below the charts, in seconds. */
export function timeAxis({ left, top, width }, seconds) {
  const step = roundUpToNice(seconds / 6);
  const ticks = [];
  for (let second = 0; second <= seconds; second += step) {
    const x = left + (second / seconds) * width;
    ticks.push(text({ x, y: top, anchor: 'middle' }, `${formatTick(second)} s`));
  }
  return ticks;
}

function gridLine({ box, at, name }) {
  const right = box.left + box.width;
  return [
    line({ from: [box.left, at], to: [right, at], kind: 'axis' }),
    text({ x: box.left - 6, y: at + 4, anchor: 'end' }, name),
  ];
}

function eventMarker({ box, at, name }) {
  return [
    line({ from: [at, box.top], to: [at, box.top + box.height], kind: 'mark' }),
    text({ x: at + 4, y: box.top + 12 }, name),
  ];
}

/**
 * Returns the 98th percentile, so that one latency spike is clipped instead of flattening the other
 * lines.
 */
function highest(values) {
  const sorted = values.filter((value) => value !== null).sort((a, b) => a - b);
  return sorted[Math.floor((sorted.length - 1) * 0.98)] ?? 0;
}

function roundUpToNice(value) {
  const scale = 10 ** Math.floor(Math.log10(value));
  return scale * ROUND_STEPS.find((nice) => nice * scale >= value);
}

const formatTick = (value) => String(Math.round(value * 100) / 100);
