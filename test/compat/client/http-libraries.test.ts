/** Runs popular HTTP libraries on the packed SDK, each beside a control without Rollcall. */
import { execFile } from 'node:child_process';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { serveHttp } from '../../support/agent/proxy.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { install } from '../../support/system/install.js';
import { readCodeBlocks } from '../../support/system/languages.js';
import { pack } from '../../support/system/npm-pack.js';

const PACKAGES = [
  'axios@1.23.0',
  'got@14.4.7',
  'ky@1.8.1',
  'http-proxy-middleware@3.0.5',
  '@nestjs/axios@4.0.1',
  '@nestjs/core@11.2.14',
  '@nestjs/common@11.2.14',
  'reflect-metadata@0.2.2',
  'rxjs@7.8.2',
  'undici@8.14.1',
];

test('HTTP libraries get the same bytes and errors as without Rollcall, and the axios example runs', {
  timeout: 600_000,
}, async (context) => {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, 'package.json'), '{}');
  skipIfMissing(context, await install(cwd, [`./${(await pack(cwd)).filename}`, ...PACKAGES]));
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const env = { ...process.env, ROLLCALL_ENDPOINTS: cluster.endpoints.join() };
  const run = async (file: string) =>
    (await promisify(execFile)(process.execPath, [file], { cwd, env })).stdout;

  cpSync(
    new URL('../../support/programs/http-libraries.mjs', import.meta.url),
    join(cwd, 'main.mjs'),
  );
  const { control, subject } = JSON.parse(await run('main.mjs'));
  for (const [call, result] of Object.entries(control))
    expect(result, call).toMatch(call.endsWith('/hang') ? /^failed/ : /^[1-9]/);
  expect(subject).toEqual(control);

  const port = await serveHttp(({ url }, response) => response.end(`orders of ${url}`));
  await cluster.connect().register('orders', { address: '127.0.0.1', port });
  const example = readCodeBlocks('docs/guides/integrations.md').find(({ text }) =>
    text.includes('axios.create'),
  );
  writeFileSync(join(cwd, 'example.mjs'), example!.text);
  expect(await run('example.mjs')).toBe('200 orders of /today\n');
});
