/**
 * Benchmarks how many IDs one process generates per second, compared with npm's snowflake ID
 * libraries. Reports medians of several rounds, running each library in turn in its own process.
 * Also counts the duplicates among 200,000 IDs generated as fast as possible. Downloads the
 * libraries into a temporary directory.
 * Usage: node test/bench/ids.mjs
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startCluster } from '../../docs/examples/rolling-restart/children.mjs';

const ROUNDS = 5;
const ROUND_MS = 300;
/** Number of IDs generated between two clock reads. */
const BATCH = 1_000;
const COUNTED = 200_000;

/** The libraries to compare: for each package, its version and a factory for its ID function. */
const OTHERS = {
  '@sapphire/snowflake': ['3.5.5', ({ Snowflake }) => methodOf(new Snowflake(0), 'generate')],
  '@akashrajpurohit/snowflake-id': ['2.0.0', ({ SnowflakeId }) => SnowflakeId().generate],
  'flake-idgen': ['1.4.0', (FlakeId) => untilMade(methodOf(new FlakeId(), 'next'))],
  'nodejs-snowflake': ['2.0.1', ({ Snowflake }) => methodOf(new Snowflake(), 'getUniqueID')],
};

const methodOf = (maker, name) => () => maker[name]();

/**
 * Retries an ID function that throws when the current millisecond has no IDs left. The other
 * libraries wait on their own.
 */
function untilMade(make) {
  return () => {
    for (;;) {
      try {
        return make();
      } catch {}
    }
  };
}

async function makerOf(name, place) {
  if (name in OTHERS) return OTHERS[name][1](createRequire(join(place, 'package.json'))(name));
  const { connect, ids } = await import('rollcall');
  const maker = await ids(connect(place), 'measured');
  return methodOf(maker, 'next');
}

/** Measures one library. Runs in that library's child process. */
function measure(make) {
  const startMs = performance.now();
  let made = 0;
  let passedMs = 0;
  for (; passedMs < ROUND_MS; passedMs = performance.now() - startMs) {
    for (let i = 0; i < BATCH; i++) make();
    made += BATCH;
  }
  const perSecond = (made * 1_000) / passedMs;
  const ids = Array.from({ length: COUNTED }, make);
  const texts = new Set(ids.map((id) => (Buffer.isBuffer(id) ? id.toString('hex') : String(id))));
  return { perSecond, repeats: COUNTED - texts.size };
}

function inProcess(name, place) {
  const args = [fileURLToPath(import.meta.url), name, place];
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
}

function median(values) {
  return values.sort((a, b) => a - b)[values.length >> 1];
}

async function compare() {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-ids-'));
  const cluster = await startCluster();
  try {
    writeFileSync(join(folder, 'package.json'), '{}');
    const packages = Object.entries(OTHERS).map(([name, [version]]) => `${name}@${version}`);
    const quietly = ['--ignore-scripts', '--no-audit', '--no-fund', '--save-exact'];
    execFileSync('npm', ['install', ...quietly, ...packages], { cwd: folder, stdio: 'ignore' });
    const places = { rollcall: cluster.endpoints };
    for (const name of Object.keys(OTHERS)) places[name] = folder;
    const rounds = Array.from({ length: ROUNDS }, () =>
      Object.entries(places).map(([name, place]) => ({ name, ...inProcess(name, place) })),
    ).flat();
    const rows = Object.keys(places).map((name) => {
      const own = rounds.filter((round) => round.name === name);
      const perSecond = Math.round(median(own.map((round) => round.perSecond)));
      return { name, 'ids/s': perSecond, repeats: median(own.map(({ repeats }) => repeats)) };
    });
    console.table(rows);
  } finally {
    await cluster.stop();
    rmSync(folder, { recursive: true });
  }
}

const [name, place] = process.argv.slice(2);
if (name === undefined) await compare();
else {
  process.stdout.write(JSON.stringify(measure(await makerOf(name, place))));
  process.exit();
}
