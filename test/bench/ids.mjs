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
const LIBRARIES = {
  '@sapphire/snowflake': ['3.5.5', ({ Snowflake }) => bindMethod(new Snowflake(0), 'generate')],
  '@akashrajpurohit/snowflake-id': ['2.0.0', ({ SnowflakeId }) => SnowflakeId().generate],
  'flake-idgen': ['1.4.0', (FlakeId) => retryUntilSuccess(bindMethod(new FlakeId(), 'next'))],
  'nodejs-snowflake': ['2.0.1', ({ Snowflake }) => bindMethod(new Snowflake(), 'getUniqueID')],
};

const bindMethod = (generator, name) => () => generator[name]();

/**
 * Retries an ID function that throws when the current millisecond has no IDs left. The other
 * libraries wait on their own.
 */
function retryUntilSuccess(generateId) {
  return () => {
    for (;;) {
      try {
        return generateId();
      } catch {}
    }
  };
}

async function createIdGenerator(name, source) {
  if (name in LIBRARIES)
    return LIBRARIES[name][1](createRequire(join(source, 'package.json'))(name));
  const { connect, ids } = await import('rollcall');
  const generator = await ids(connect(source), 'measured');
  return bindMethod(generator, 'next');
}

/** Measures one library. Runs in that library's child process. */
function measure(generateId) {
  const startMs = performance.now();
  let generatedCount = 0;
  let elapsedMs = 0;
  for (; elapsedMs < ROUND_MS; elapsedMs = performance.now() - startMs) {
    for (let i = 0; i < BATCH; i++) generateId();
    generatedCount += BATCH;
  }
  const perSecond = (generatedCount * 1_000) / elapsedMs;
  const ids = Array.from({ length: COUNTED }, generateId);
  const texts = new Set(ids.map((id) => (Buffer.isBuffer(id) ? id.toString('hex') : String(id))));
  return { perSecond, repeats: COUNTED - texts.size };
}

function measureInChildProcess(name, source) {
  const args = [fileURLToPath(import.meta.url), name, source];
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
}

function median(values) {
  return values.sort((a, b) => a - b)[values.length >> 1];
}

async function compare() {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-ids-'));
  const cluster = await startCluster();
  try {
    writeFileSync(join(dir, 'package.json'), '{}');
    const packages = Object.entries(LIBRARIES).map(([name, [version]]) => `${name}@${version}`);
    const installFlags = ['--ignore-scripts', '--no-audit', '--no-fund', '--save-exact'];
    execFileSync('npm', ['install', ...installFlags, ...packages], { cwd: dir, stdio: 'ignore' });
    const sources = { rollcall: cluster.endpoints };
    for (const name of Object.keys(LIBRARIES)) sources[name] = dir;
    const rounds = Array.from({ length: ROUNDS }, () =>
      Object.entries(sources).map(([name, source]) => ({
        name,
        ...measureInChildProcess(name, source),
      })),
    ).flat();
    const rows = Object.keys(sources).map((name) => {
      const libraryRounds = rounds.filter((round) => round.name === name);
      const perSecond = Math.round(median(libraryRounds.map((round) => round.perSecond)));
      return {
        name,
        'ids/s': perSecond,
        repeats: median(libraryRounds.map(({ repeats }) => repeats)),
      };
    });
    console.table(rows);
  } finally {
    await cluster.stop();
    rmSync(dir, { recursive: true });
  }
}

const [name, source] = process.argv.slice(2);
if (name === undefined) await compare();
else {
  process.stdout.write(JSON.stringify(measure(await createIdGenerator(name, source))));
  process.exit();
}
