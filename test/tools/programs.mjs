/**
 * Helpers for test programs that run without a test runner. Each is compiled together with
 * everything it imports.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { root } from '../../scripts/staleness.mjs';

/** Runs Node.js in the project root with inherited stdio, and returns its exit code. */
export function runNode(args) {
  return spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' }).status ?? 1;
}

/**
 * Compiles the project `test/<testDir>/tsconfig.json`. Returns the output directory, or undefined
 * if compilation fails.
 */
export function buildPrograms(testDir) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  if (runNode([compiler, '--noCheck', '-p', join(root, 'test', testDir, 'tsconfig.json')]) !== 0)
    return undefined;
  return join(root, 'node_modules', '.cache', `rollcall-${testDir}`);
}

/** Parses a positive integer, or throws an error that names the option. */
export function readNumber(text, name) {
  const number = Number(text);
  if (!Number.isSafeInteger(number) || number < 1)
    throw new Error(`--${name} must be a positive integer`);
  return number;
}
