/** Tests that each command in docs/compatibility/consul.md behaves as documented. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { hasCommand } from '../../../support/languages.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { skipIfMissing } from '../../../support/skip-if-missing.js';

const DOC_URL = new URL('../../../../docs/compatibility/consul.md', import.meta.url);
const COMMAND = /^\$ (curl .*)$/gm;

test('the curl commands in the Consul guide register, list and deregister a service', async (context) => {
  skipIfMissing(context, hasCommand('curl --version') ? undefined : 'not installed: curl');
  const consul = await ConsulHarness.start();
  onTestFinished(() => consul.stop());
  const markdown = await readFile(DOC_URL, 'utf8');
  const responses: string[] = [];
  for (const [, command] of markdown.matchAll(COMMAND)) {
    const line = command!.replace('127.0.0.1:8500', consul.base.replace('http://', ''));
    const { stdout } = await promisify(execFile)('bash', ['-c', `${line} --fail-with-body`]);
    responses.push(stdout);
  }
  const [registered, found, services, deregistered] = responses;
  expect([registered, deregistered]).toEqual(['', '']);
  expect(JSON.parse(found!)).toMatchObject([{ Service: { ID: 'web-1', Port: 8080 } }]);
  expect(JSON.parse(services!)).toEqual({ web: ['v=1'] });
  expect((await consul.request('/v1/health/service/web')).body).toEqual([]);
});
