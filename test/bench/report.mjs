/** Formats benchmark results as tables for the terminal and for Markdown, and as JSON. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';

const ABSENT = '–';
const UNITS = { Ms: 'ms', Mb: 'MB', Kb: 'kB' };

export function describeFigures({ cases, about }) {
  return [
    describeEnvironment(about),
    ...buildTables(cases).map((rows) => alignRows(rows)),
    ...collectNotes(cases),
  ].join('\n\n');
}

/**
 * Writes the results as Markdown. If the file has the begin and end markers, only the
 * text between them is replaced.
 */
export function writeMarkdown(file, { cases, about }) {
  const [begin, end] = ['begin', 'end'].map((edge) => `<!-- figures: ${edge} -->`);
  const notes = collectNotes(cases).map((note) => `- ${note}`);
  const parts = [describeEnvironment(about), ...buildTables(cases).map(markdownRows)];
  const text = [...parts, ...(notes.length > 0 ? [notes.join('\n')] : [])].join('\n\n');
  const markedSection = `${begin}\n\n${text}\n\n${end}`;
  const existing = existsSync(file) ? readFileSync(file, 'utf8') : '';
  const [from, to] = [existing.indexOf(begin), existing.indexOf(end)];
  const isMarked = from >= 0 && to > from;
  const content = isMarked
    ? existing.slice(0, from) + markedSection + existing.slice(to + end.length)
    : `${markedSection}\n`;
  writeFileSync(file, content);
}

export function writeJson(file, { cases, about }) {
  writeFileSync(file, `${JSON.stringify({ ...about, cases }, undefined, 2)}\n`);
}

function describeEnvironment({ command, date, node, cores, cpu, load, versions }) {
  const busy = load > 0.5 ? `; the machine was busy before the run began: load ${load}` : '';
  const peers = versions.map(({ name, version }) => `, ${name} ${version}`).join('');
  return `\`${command}\`, ${date}, Node ${node}${peers}, ${cores} cores (${cpu})${busy}.`;
}

function buildTables(cases) {
  return [resultRows(cases), costRows(cases)];
}

function resultRows(cases) {
  const names = [...new Set(cases.flatMap(({ systems }) => Object.keys(systems)))];
  const peers = [...new Set(cases.flatMap(({ ratios }) => Object.keys(ratios)))];
  const head = [
    'workload',
    'case',
    'unit',
    ...names,
    ...peers.map((peer) => `times better than ${peer}`),
    'goal',
  ];
  const rows = cases.map(({ workload, case: label, unit, systems, ratios, goal }) => [
    workload,
    label,
    unit,
    ...names.map((name) => describeSpread(systems[name])),
    ...peers.map((peer) => describeRatio(ratios[peer])),
    goal ?? ABSENT,
  ]);
  return [head, ...rows];
}

/** Formats the ratio to another system, as in "1.27 (1.19 – 1.31)". */
function describeRatio(ratio) {
  if (ratio === undefined) return ABSENT;
  const { values, median, lowest, highest } = ratio;
  const spread = values.length > 1 ? ` (${lowest.toFixed(2)} – ${highest.toFixed(2)})` : '';
  return `${median.toFixed(2)}${spread}`;
}

/** Formats the median, followed by the range of the values. */
function describeSpread(summary) {
  if (summary?.median === undefined) return ABSENT;
  const { values, lowest, highest } = summary;
  const middle = describeNumber(summary.median);
  if (values.length === 1) return middle;
  return `${middle} (${describeNumber(lowest)} – ${describeNumber(highest)})`;
}

function describeNumber(value) {
  if (value === 0) return '0';
  if (value >= 10_000) return `${(value / 1000).toFixed(1)} k`;
  if (value >= 100) return value.toFixed(0);
  return value.toFixed(value >= 10 ? 1 : 2);
}

function costRows(cases) {
  const head = [
    'workload',
    'case',
    'system',
    'details',
    'duration',
    'leader',
    'followers',
    'generator',
  ];
  const rows = cases.flatMap(({ workload, case: label, systems }) =>
    Object.entries(systems)
      .filter(([, { costs }]) => costs !== undefined)
      .map(([name, summary]) => [workload, label, name, ...describeCosts(summary)]),
  );
  return [head, ...rows];
}

function describeCosts({ details, seconds, costs, generatorCpu }) {
  const leader = costs.filter(({ isLeader }) => isLeader).map(describeCost);
  const others = costs.filter(({ isLeader }) => !isLeader).map(describeCost);
  return [
    Object.entries(details).map(describeDetail).join(', ') || ABSENT,
    `${seconds.toFixed(1)} s`,
    leader.join(', ') || ABSENT,
    others.join(', ') || ABSENT,
    generatorCpu > 0 ? `${Math.round(generatorCpu * 100)} % of a core` : ABSENT,
  ];
}

/**
 * Formats a member's CPU seconds during the measurement, its resident memory at the end, and its
 * longest event-loop stall.
 */
function describeCost({ cpuSeconds, residentMb, longestPauseMs }) {
  const cpu = cpuSeconds === undefined ? ABSENT : `${cpuSeconds.toFixed(1)} s`;
  const memory = residentMb === undefined ? ABSENT : `${residentMb.toFixed(0)} MB`;
  const pause = longestPauseMs === undefined ? '' : ` ${longestPauseMs.toFixed(0)} ms`;
  return `${cpu} ${memory}${pause}`;
}

/** Formats a detail using the unit in its name: `p99Ms` with 12.3 becomes "p99 12.3 ms". */
function describeDetail([name, value]) {
  const [, metric, unit] = /^(.*?)(Ms|Mb|Kb)$/.exec(name);
  const label = metric.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
  return `${label} ${describeNumber(value)} ${UNITS[unit]}`;
}

function collectNotes(cases) {
  return cases.flatMap(({ workload, case: label, systems }) =>
    Object.entries(systems).flatMap(([name, { notes }]) =>
      notes.map((note) => `${workload}, ${label}, ${name}: ${note}`),
    ),
  );
}

function alignRows(rows) {
  const widths = rows[0].map((_, i) => Math.max(...rows.map((row) => row[i].length)));
  return rows
    .map((row) =>
      row
        .map((cell, i) => cell.padEnd(widths[i]))
        .join('  ')
        .trimEnd(),
    )
    .join('\n');
}

function markdownRows([head, ...rows]) {
  const line = (cells) => `| ${cells.join(' | ')} |`;
  return [line(head), line(head.map(() => '---')), ...rows.map(line)].join('\n');
}
