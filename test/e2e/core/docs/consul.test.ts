/** Tests that each command in docs/compatibility/consul.md behaves as documented. */
import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { DocsShell } from '../../../support/docs/shell.js';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../../support/system/languages.js';

const DOC_URL = new URL('../../../../docs/compatibility/consul.md', import.meta.url);
const COMMAND = /^\$ (curl .*)$/gm;

test('the curl commands in the Consul guide register, list and deregister a service', async (context) => {
  skipIfMissing(context, hasCommand('curl --version') ? undefined : 'not installed: curl');
  const shell = await DocsShell.start({ consul: true });
  const markdown = await readFile(DOC_URL, 'utf8');
  const responses: string[] = [];
  for (const [, command] of markdown.matchAll(COMMAND))
    responses.push(await shell.run('service:web', `${command} --fail-with-body`));
  const [registered, found, services, deregistered] = responses;
  expect([registered, deregistered]).toEqual(['', '']);
  expect(JSON.parse(found!)).toMatchObject([{ Service: { ID: 'web-1', Port: 8080 } }]);
  expect(JSON.parse(services!)).toEqual({ consul: [], web: ['v=1'] });
  expect((await shell.cluster.admin.instances('web')).instances).toEqual([]);
});
