/**
 * `node test/bench/lab/pictures.mjs FILE` draws SVG charts from the lab's JSON output: the request
 * rate and latency of each server over time while one fails, slows down or joins. It writes one
 * file per scenario.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from '../../../scripts/staleness.mjs';
import { chart, timeAxis } from './chart.mjs';
import { SCENARIOS } from './scenarios.mjs';
import { picture, text } from './svg.mjs';

const USAGE = `node test/bench/lab/pictures.mjs FILE [options]

FILE is what \`node test/bench/lab/main.mjs --json FILE\` has written.

  --contender NAME    contender to plot (default: p2c-ewma)
  --out DIR           output directory (default: docs/img/balancing)
`;
/** @satisfies {import('node:util').ParseArgsConfig['options']} */
const OPTIONS = {
  contender: { type: 'string', default: 'p2c-ewma' },
  out: { type: 'string', default: join(root, 'docs', 'img', 'balancing') },
  help: { type: 'boolean', short: 'h', default: false },
};
const [WIDTH, HEIGHT] = [760, 430];
const LOAD = { left: 60, top: 70, width: 680, height: 130 };
const LATENCY = { ...LOAD, top: 245 };
/** Chart labels for the start and end of the fault, by scenario. */
const MARKER_LABELS = {
  slow: ['slow', 'recovered'],
  failing: ['fails', 'recovered'],
  hanging: ['hangs', 'recovered'],
  frozen: ['paused', 'resumed'],
  killed: ['killed', 'restarted'],
  joins: ['starts', 'registered'],
  'joins-slowly': ['starts', 'registered'],
};

function draw(result, seconds) {
  const { scenario: name, contender } = result;
  const scenario = SCENARIOS.find((candidate) => candidate.name === name);
  const chosen = scenario.addsServer ? lastServerIndex(result) : scenario.faultySlot;
  const chartOptions = { seconds, marks: toMarkers(result) };
  const label = `${contender}: ${scenario.about}`;
  const legend = 'red: the affected server; gray: the others';
  return picture({ width: WIDTH, height: HEIGHT, label }, [
    text({ x: LOAD.left, y: 24, kind: 'title' }, label),
    text({ x: LOAD.left, y: 42 }, legend),
    ...chart(
      { ...chartOptions, box: LOAD, title: 'load', unit: 'requests per second' },
      toSeries(result, { chosen, value: 'perSecond' }),
    ),
    ...chart(
      { ...chartOptions, box: LATENCY, title: 'median latency', unit: 'ms' },
      toSeries(result, { chosen, value: 'latencyMs' }),
    ),
    ...timeAxis({ ...LATENCY, top: LATENCY.top + LATENCY.height + 20 }, seconds),
  ]);
}

const lastServerIndex = ({ timeline }) => Math.max(...timeline.servers.map(({ slot }) => slot));

function toSeries({ timeline }, { chosen, value }) {
  return timeline.servers.map((server) => {
    return { values: server[value], isChosen: server.slot === chosen };
  });
}

function toMarkers({ scenario, marks }) {
  const [started, ended] = MARKER_LABELS[scenario];
  const markers = [
    { second: marks.started / 1000, name: started },
    { second: marks.ended / 1000, name: ended },
  ];
  return markers.filter(({ second }) => Number.isFinite(second));
}

function main({ values, positionals }) {
  const [file] = positionals;
  if (values.help || file === undefined) return process.stdout.write(USAGE);
  const { about, results } = JSON.parse(readFileSync(file, 'utf8'));
  const contenderResults = results.filter(
    ({ contender, scenario }) => contender === values.contender && scenario in MARKER_LABELS,
  );
  if (contenderResults.length === 0)
    throw new Error(`${file} has no fault scenario for contender ${values.contender}`);
  mkdirSync(values.out, { recursive: true });
  for (const result of contenderResults) {
    const path = join(values.out, `${result.scenario}.svg`);
    writeFileSync(path, draw(result, about.seconds));
    process.stdout.write(`${path}\n`);
  }
}

try {
  main(parseArgs({ options: OPTIONS, allowPositionals: true }));
} catch (error) {
  process.stderr.write(`pictures: ${error.message}\n`);
  process.exitCode = 1;
}
