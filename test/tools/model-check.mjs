/**
 * Model checker for the Raft core. Exhaustively explores small scenarios ("worlds"): every order of
 * messages, losses, duplicates, timeouts, fsyncs and crashes within the published bounds.
 * `--world NAME` selects one scenario. If an invariant is violated, prints the shortest trace to it
 * and exits with code 1.
 */
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { root } from '../../scripts/staleness.mjs';
import { compile, copyBuild, exposePrivateFields, programPath } from './builds.mjs';

/** Heap size needed for the state space of the largest scenarios. */
const HEAP_MB = 8_000;

try {
  const { values } = parseArgs({ options: { world: { type: 'string' } } });
  const compiled = compile('test/support/raft/worlds/tsconfig.json', 'rollcall-worlds');
  const build = copyBuild(compiled, 'rollcall-worlds-opened');
  exposePrivateFields(build, 'src/server/raft');
  const program = programPath(build, 'worlds.js');
  const args = [`--max-old-space-size=${HEAP_MB}`, program, JSON.stringify(values)];
  process.exitCode = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' }).status ?? 1;
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 2;
}
