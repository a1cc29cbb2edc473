/**
 * Load-balancing lab, run with `node test/bench/lab/main.mjs`: runs every contender through every
 * scenario, with real server and member processes. Progress goes to stderr and tables to stdout.
 * All child processes are stopped on any exit.
 */
import { writeFileSync } from 'node:fs';
import { cpus, loadavg } from 'node:os';
import { build } from '../../../scripts/build.mjs';
import { buildIsCurrent } from '../../../scripts/staleness.mjs';
import { endEverything, endOnSignals } from '../processes.mjs';
import { parseOptions, USAGE } from './options.mjs';

const logProgress = (text) => process.stderr.write(`${text}\n`);
const print = (text) => process.stdout.write(`${text}\n`);

async function lab(options) {
  if (!options['no-build'] && !buildIsCurrent()) await build();
  const { runScenarios } = await import('./rounds.mjs');
  const results = await runScenarios(options, { say: logProgress, print });
  if (options.json !== undefined) writeFileSync(options.json, toJson(options, results));
}

function toJson({ rate, seconds, servers }, results) {
  const about = {
    date: new Date().toISOString().slice(0, 10),
    node: process.versions.node,
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: cpus().length,
    load: Number(loadavg()[0].toFixed(1)),
    rate,
    seconds,
    servers,
  };
  // JSON has no Infinity, so times of events that never happened become null.
  return `${JSON.stringify({ about, results }, roundNumbers, 1)}\n`;
}

const roundNumbers = (_, value) =>
  typeof value === 'number' && Number.isFinite(value) ? Math.round(value * 1000) / 1000 : value;

endOnSignals();
try {
  const options = parseOptions(process.argv.slice(2));
  if (options.help) print(USAGE);
  else await lab(options);
} catch (error) {
  logProgress(`lab: ${error.message}`);
  process.exitCode = 1;
} finally {
  await endEverything();
}
process.exit();
