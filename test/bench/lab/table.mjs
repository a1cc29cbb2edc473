/** Formats the lab's results as one human-readable table per scenario. */

const formatMs = (value) => (Number.isFinite(value) ? value.toFixed(1) : '–');
const formatSeconds = (value) => {
  if (value === undefined || Number.isNaN(value)) return '–';
  return Number.isFinite(value) ? `${(value / 1000).toFixed(1)} s` : 'never';
};
const formatRatio = (value) => (Number.isFinite(value) ? value.toFixed(2) : '–');

/** @typedef {ReturnType<typeof import('./measure.mjs').measure>} Result */

/** @type {[title: string, format: (result: Result) => string][]} */
const COLUMNS = [
  ['contender', ({ contender }) => contender],
  ['requests', ({ requests }) => String(requests)],
  // Round down, so that one failure in a million is not shown as 100 % success.
  ['ok %', ({ successPercent }) => String(Math.floor(successPercent * 1000) / 1000)],
  ['failed', ({ failed }) => String(failed)],
  ['p50 ms', ({ p50 }) => formatMs(p50)],
  ['p99 ms', ({ p99 }) => formatMs(p99)],
  ['p99.9 ms', ({ p999 }) => formatMs(p999)],
  ['p99 before', ({ p99Before }) => formatMs(p99Before)],
  ['×', ({ p99Times }) => formatRatio(p99Times)],
  ['spread', ({ spread }) => formatRatio(spread)],
  ['tries', ({ attemptsEach }) => formatRatio(attemptsEach)],
  ['leaves', ({ leaveMs }) => formatSeconds(leaveMs)],
  ['returns', ({ returnMs }) => formatSeconds(returnMs)],
  ['lag p99', ({ lagP99, isCallerBusy }) => `${formatMs(lagP99)}${isCallerBusy ? ' !' : ''}`],
];

export const LEGEND = `p50, p99, p99.9: latency during the fault, from each request's due time. ×: p99 divided by p99 before.
spread: max/mean load of the healthy servers. tries: attempts per request. leaves: time from the fault until the faulty
server gets less than a tenth of its share; returns: time from its recovery or join until it gets half of it.
lag: scheduling delay of the load process; "!": the load process was the bottleneck, so latencies are unreliable.`;

export function describeScenario({ name, about }, results) {
  const header = COLUMNS.map(([title]) => title);
  const rows = results.map((result) => COLUMNS.map(([, cell]) => cell(result)));
  const lines = alignColumns([header, ...rows]);
  return [`${name}: ${about}`, ...lines, ...results.flatMap(formatRemarks)].join('\n');
}

function alignColumns(rows) {
  const widths = rows[0].map((_, i) => Math.max(...rows.map((row) => row[i].length)));
  return rows.map((row) => {
    const cells = row.map((cell, i) =>
      i === 0 ? cell.padEnd(widths[i]) : cell.padStart(widths[i]),
    );
    return `  ${cells.join('  ')}`.trimEnd();
  });
}

function formatRemarks({ contender, reasons, notes, scenario }) {
  const failures = Object.entries(reasons).map(
    ([reason, count]) => `    ${contender}: ${count} × ${reason}`,
  );
  if (scenario !== 'cluster-down') return failures;
  const states = notes.filter(({ text }) => text.startsWith('state '));
  const path = states
    .map(({ atMs, text }) => `${text.slice(6)} at ${formatSeconds(atMs)}`)
    .join(', ');
  return path === '' ? failures : [...failures, `    ${contender}: ${path}`];
}
