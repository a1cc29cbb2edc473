/**
 * Soak test, run with `node test/tools/soak.mjs`: a cluster of real processes under all kinds of
 * faults at once, verified by the simulator's checkers. Options: `--minutes N` (default 3),
 * `--seed S` (default random), `--members 3|5` (default 3). It runs a copy of the build, so
 * rebuilding meanwhile does not affect it. Exits with code 1 if a guarantee is violated.
 */
import '../../scripts/setup.mjs';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from '../../scripts/staleness.mjs';

const COPIED_PATHS = ['dist', 'proto', 'package.json'];

function readOptions() {
  const { values } = parseArgs({
    options: { minutes: { type: 'string' }, seed: { type: 'string' }, members: { type: 'string' } },
  });
  const randomSeed = String(1 + Math.floor(Math.random() * 1_000_000));
  const { minutes = '3', seed = randomSeed, members = '3' } = values;
  if (!(Number(minutes) > 0)) throw new Error('--minutes must be a number above 0');
  if (!Number.isSafeInteger(Number(seed))) throw new Error('--seed must be an integer');
  if (!['3', '5'].includes(members)) throw new Error('--members must be 3 or 5');
  return [minutes, seed, members];
}

function prepare() {
  const cache = join(root, 'node_modules', '.cache');
  mkdirSync(cache, { recursive: true });
  const dir = mkdtempSync(join(cache, 'rollcall-soak-'));
  for (const name of COPIED_PATHS) cpSync(join(root, name), join(dir, name), { recursive: true });
  cpSync(join(root, 'test', 'support', 'programs'), join(dir, 'test', 'support', 'programs'), {
    recursive: true,
    filter: (path) => !path.endsWith('.ts'),
  });
  return dir;
}

function compile(dir) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const project = join(root, 'test', 'support', 'programs', 'soak.tsconfig.json');
  const args = [compiler, '--noCheck', '-p', project, '--outDir', dir];
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' });
  if (status !== 0) throw new Error('the soak test does not compile');
}

async function main() {
  const options = readOptions();
  const dir = prepare();
  const forwardSignal = (signal) => program?.kill(signal);
  let program;
  process.on('SIGINT', forwardSignal).on('SIGTERM', forwardSignal);
  try {
    compile(dir);
    const [minutes, seed, members] = options;
    process.stdout.write(`soak: ${minutes} minutes, ${members} members, seed ${seed}\n`);
    const file = join(dir, 'test', 'support', 'programs', 'soak.js');
    const args = ['--enable-source-maps', file, ...options];
    program = spawn(process.execPath, args, { cwd: root, stdio: 'inherit' });
    const [code] = await once(program, 'exit');
    return code ?? 1;
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

try {
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(`soak: ${error.message}\n`);
  process.exitCode = 2;
}
