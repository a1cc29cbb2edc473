/** Programs of the tests that run without a test runner: compiled next to everything that they import. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { root } from '../../scripts/staleness.mjs';

/** In this project's folder, with what it prints passed through; the exit code. */
export function runNode(args) {
  return spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' }).status ?? 1;
}

/** Compiles what `test/<room>/tsconfig.json` includes; answers where, or undefined when it does not compile. */
export function buildPrograms(room) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  if (runNode([compiler, '-p', join(root, 'test', room, 'tsconfig.json')]) !== 0) return undefined;
  return join(root, 'node_modules', '.cache', `rollcall-${room}`);
}

/** A whole number from 1, or an error that names the option. */
export function readNumber(text, name) {
  const number = Number(text);
  if (!Number.isSafeInteger(number) || number < 1)
    throw new Error(`--${name} must be a positive integer`);
  return number;
}
