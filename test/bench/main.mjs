/**
 * Entry point of `npm run bench`: benchmarks this build on this machine, optionally alongside
 * another system. Progress goes to stderr and results to stdout. All child processes are stopped on
 * any exit.
 */
import '../../scripts/require-posix.mjs';
import { mkdirSync } from 'node:fs';
import { cpus, loadavg } from 'node:os';
import { fileURLToPath } from 'node:url';
import { build } from '../../scripts/build.mjs';
import { extractNodeOption, runOnNode } from '../../scripts/node.mjs';
import { buildIsCurrent } from '../../scripts/staleness.mjs';
import { endEverything, endOnSignals } from './processes.mjs';

/** Builds the project if needed, then imports the benchmark modules, which depend on the build. */
async function prepare(args) {
  if (!args.includes('--no-build') && !buildIsCurrent()) await build();
  const [{ parseOptions, commandOf, USAGE }, { runRounds }, { versionOf }] = await Promise.all([
    import('./options.mjs'),
    import('./rounds.mjs'),
    import('./systems/index.mjs'),
  ]);
  const options = parseOptions(args);
  if (options.profile !== undefined) mkdirSync(options.profile, { recursive: true });
  const versions = options.beside.map((name) => ({ name, version: versionOf(name) }));
  return { options, command: commandOf(options), versions, USAGE, runRounds };
}

function describeRun({ command, versions }) {
  return {
    command,
    date: new Date().toISOString().slice(0, 10),
    node: process.versions.node,
    cores: cpus().length,
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    load: Number(loadavg()[0].toFixed(1)),
    versions,
  };
}

async function bench(args) {
  const { options, command, versions, USAGE, runRounds } = await prepare(args);
  const print = (text) => process.stdout.write(`${text}\n`);
  if (options.help) return print(USAGE);
  const about = describeRun({ command, versions });
  const progress = (text) => process.stderr.write(`${text}\n`);
  const samples = await runRounds(options, { print, progress });
  await publish({ samples, about, options, print });
}

async function publish({ samples, about, options, print }) {
  const { summarize } = await import('./summary.mjs');
  const { describeFigures, writeJson, writeMarkdown } = await import('./report.mjs');
  const figures = { cases: summarize(samples), about };
  print(`\n${describeFigures(figures)}`);
  if (options.json !== undefined) writeJson(options.json, figures);
  if (options.markdown !== undefined) writeMarkdown(options.markdown, figures);
  if (samples.some(({ values }) => values.length === 0)) process.exitCode = 1;
}

async function main() {
  const { versionOrPath, rest } = extractNodeOption(process.argv.slice(2));
  if (versionOrPath !== undefined)
    return runOnNode(versionOrPath, fileURLToPath(import.meta.url), rest);
  endOnSignals();
  await bench(rest);
  return process.exitCode;
}

try {
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(`bench: ${error.message}\n`);
  process.exitCode = 1;
} finally {
  await endEverything();
}
process.exit();
