/** The static checks of `npm run lint`, which `npm test` also runs. They need a current build. */
import { execFile } from 'node:child_process';
import { root } from './staleness.mjs';

/** @type {[name: string, args: string[]][]} */
const CHECKS = [
  ['format and lint', ['node_modules/@biomejs/biome/bin/biome', 'check', '--error-on-warnings']],
  ['types of scripts', ['node_modules/typescript/bin/tsc', '-p', 'scripts/tsconfig.json']],
  ['generated code', ['scripts/proto.mjs', '--check']],
];

/**
 * Runs the checks one after another, and adds their results to the report.
 *
 * @param {import('./test-report.mjs').TestReport} report
 */
export async function runChecks(report) {
  for (const [name, args] of CHECKS) {
    const startedMs = performance.now();
    const failure = await new Promise((resolve) => {
      execFile(process.execPath, args, { cwd: root }, (error, stdout, stderr) =>
        resolve(error === null ? undefined : `${stdout}${stderr}`),
      );
    });
    report.addCheck(name, failure, performance.now() - startedMs);
  }
}
