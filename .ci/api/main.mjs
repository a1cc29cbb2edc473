/**
 * `npm run api:check` compares the public API with the reports in baseline/ and with the release,
 * and checks the packages as they are published. It ends with the totals, like a test run.
 * `npm run api:update` rewrites the reports; with `--release`, it also records the API as released.
 */
import '../../scripts/setup.mjs';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { packPackages } from '../../scripts/release/packages.mjs';
import { root } from '../../scripts/staleness.mjs';
import { TestReport } from '../../scripts/test-report.mjs';
import { lintProtobuf } from './protobuf.mjs';
import { installTools, runTool } from './tools.mjs';

const { values, positionals } = parseArgs({
  options: { release: { type: 'boolean' } },
  allowPositionals: true,
});
installTools();
// Import these only now, because they need the packages and the build of the setup.
const { checkReports, updateReports } = await import('./sdk-reports.mjs');
const { checkRelease, recordRelease } = await import('./release.mjs');
const report = new TestReport((line) => process.stdout.write(`${line}\n`), { paths: [] });

/** @param {() => string | undefined | Promise<string | undefined>} step Returns a description of what failed. */
async function runStep(name, step) {
  const startedMs = performance.now();
  const failure = await step();
  report.addCheck(name, failure, performance.now() - startedMs);
}

async function check() {
  await runStep('buf lint', () => lintProtobuf(root));
  await runStep('API reports', () => checkReports(root));
  await runStep('compatibility with the release', () => checkRelease(root));
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-packages-'));
  try {
    for (const tarball of packPackages(dir)) {
      await runStep(`publint ${tarball}`, () =>
        runTool('publint', ['run', '--strict', tarball], dir),
      );
      // This profile leaves out the resolution `node10`, which cannot read `exports`.
      await runStep(`attw ${tarball}`, () =>
        runTool('attw', [tarball, '--profile', 'node16'], dir),
      );
    }
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

async function update() {
  await runStep('update the API reports', () => updateReports(root));
  if (values.release) await runStep('record the release', () => recordRelease(root));
}

if (positionals[0] === 'update') await update();
else await check();
process.exitCode = report.finish() ? 0 : 1;
