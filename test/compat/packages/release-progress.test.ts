import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const SCRIPT = fileURLToPath(new URL('../../../scripts/release.mjs', import.meta.url));
/** Only root builds the container image, which takes minutes. */
const NOT_ROOT = 'data:text/javascript,process.getuid = () => 1000';

test('a release reports each step before it runs it', async () => {
  const out = temporaryDirectory();
  const release = spawn(process.execPath, ['--import', NOT_ROOT, SCRIPT, '--out', out], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exit = once(release, 'exit');
  const steps: { verb: string; isFinished: boolean }[] = [];
  for await (const line of createInterface({ input: release.stdout })) {
    const verb = /^\[ *\d+ s\] (\w+)/.exec(line)?.[1];
    if (verb !== undefined) steps.push({ verb, isFinished: readdirSync(out).includes('NOTES.md') });
  }
  expect(await exit).toEqual([0, null]);
  expect(steps.map(({ verb }) => verb)).toEqual(['packing', 'building', 'writing']);
  expect(steps[0]!.isFinished).toBe(false);
}, 300_000);
