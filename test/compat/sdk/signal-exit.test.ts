/** Many libraries load `signal-exit`, which ends the process only if no other listener exists. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { useServerFixture } from '../../support/integrations/servers/setup.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { install } from '../../support/system/install.js';

const PROGRAM = fileURLToPath(new URL('../../support/programs/served-app.mjs', import.meta.url));
const HOOKS = `require('v3')(() => console.error('hook 3'));
  require('v4').onExit(() => console.error('hook 4'));`;
const stage = useServerFixture();

test('SIGTERM ends a process that uses signal-exit, and its hooks run', async (context) => {
  const cwd = mkdtempSync(join(tmpdir(), 'rollcall-signal-exit-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  writeFileSync(join(cwd, 'package.json'), '{}');
  writeFileSync(join(cwd, 'hooks.cjs'), HOOKS);
  const packages = ['v3@npm:signal-exit@3.0.7', 'v4@npm:signal-exit@4.1.0'];
  skipIfMissing(context, await install(cwd, packages));
  const args = ['-r', './hooks.cjs', PROGRAM, stage.cluster.endpoints.join(), 'web', '0', 'port'];
  const child = spawn(process.execPath, args, { cwd });
  onTestFinished(() => void child.kill('SIGKILL'));
  const output = text(child.stderr);
  await once(child.stdout, 'data');
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([143, null]);
  expect((await output).match(/hook \d/g)?.sort()).toEqual(['hook 3', 'hook 4']);
  expect(await stage.find('web')).toBeUndefined();
});
