/**
 * Tests that `npm test -- --node VERSION` runs everything on that Node.js version, or fails without
 * running anything.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';

const run = promisify(execFile);
const SCRIPT = fileURLToPath(new URL('../../../../scripts/test.mjs', import.meta.url));

test('child processes started as "node" use the Node.js version that runs the tests', async () => {
  const { stdout } = await run('node', ['--version']);
  expect(stdout.trim()).toBe(process.version);
});

test('`npm test -- --node VERSION` fails with an explanation, and runs no tests, when that Node.js version cannot be installed', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-node-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const runWithMissingVersion = () =>
    run(process.execPath, [SCRIPT, '--node', '19.0.97'], { env: { ...process.env, PATH: dir } });
  const failureWith = (text: string) => ({
    code: 1,
    stdout: '',
    stderr: expect.stringContaining(text),
  });
  await expect(runWithMissingVersion()).rejects.toMatchObject(
    failureWith('micromamba was not found. Install micromamba'),
  );
  const failingScript = '#!/bin/sh\necho "no package nodejs" >&2; exit 1\n';
  writeFileSync(join(dir, 'micromamba'), failingScript, { mode: 0o755 });
  await expect(runWithMissingVersion()).rejects.toMatchObject(failureWith('no package nodejs'));
});

test('`npm test -- --node PATH` accepts only the path of a Node.js executable', async () => {
  // The script reruns itself under the Node.js given by the first `--node`. That run rejects the
  // second, invalid `--node`, which shows that the rerun happened.
  const args = ['--node', process.execPath, '--node', 'latest'];
  const expectedOutput = `node   ${process.versions.node}\ntest: --node needs a version`;
  await expect(run(process.execPath, [SCRIPT, ...args])).rejects.toMatchObject({
    stderr: expect.stringContaining(expectedOutput),
  });
  await expect(run(process.execPath, [SCRIPT, '--node=/bin/true'])).rejects.toMatchObject({
    stderr: expect.stringContaining('/bin/true is not a Node.js executable'),
  });
});

test('`npm test -- --node` rejects a value that is neither a Node.js version nor a path', async () => {
  for (const args of [['--node'], ['--node', 'latest'], ['--node=24x']])
    await expect(run(process.execPath, [SCRIPT, ...args])).rejects.toMatchObject({
      code: 1,
      stderr: expect.stringContaining('--node needs a version such as 24'),
    });
});
