/**
 * Searches the small worlds of the raft core exhaustively: every order of messages, losses, repeats, time-outs,
 * syncs and crashes within published bounds. `--world NAME` searches one of them. Ends with 1 when an invariant
 * breaks, after the shortest way to it.
 */
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { root } from '../../scripts/staleness.mjs';
import { compile, copyBuild, openFields, programOf } from './builds.mjs';

/** States of the largest worlds need room. */
const HEAP_MB = 8_000;

try {
  const { values } = parseArgs({ options: { world: { type: 'string' } } });
  const compiled = compile('test/support/raft/worlds/tsconfig.json', 'rollcall-worlds');
  const build = copyBuild(compiled, 'rollcall-worlds-opened');
  openFields(build, 'src/raft');
  const program = programOf(build, 'worlds.js');
  const args = [`--max-old-space-size=${HEAP_MB}`, program, JSON.stringify(values)];
  process.exitCode = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' }).status ?? 1;
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 2;
}
