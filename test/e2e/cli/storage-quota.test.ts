/** Tests what operators and Consul's clients see of a full cluster, and how it recovers. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { Processes } from '../../support/system/processes.js';

test('a full cluster warns, rejects values, keeps its reserve, and resumes after a delete', async () => {
  const cluster = await ProcessCluster.start({ members: 1, consul: true });
  const { httpAddress, consulPort } = cluster.member('r1');
  const [client, cli] = [connect(cluster.endpoints), new Processes()];
  cli.endpoints = cluster.endpoints;
  onTestFinished(async () => void (await Promise.all([client.close(), cli.stopAll()])));
  const get = async (path: string) => (await fetch(`http://${httpAddress}${path}`)).text();
  const put = async (path: string, body = '') =>
    (await fetch(`http://127.0.0.1:${consulPort}/v1/${path}`, { method: 'PUT', body })).text();
  await expect.poll(async () => (await client.status()).storage?.limitBytes).toBeGreaterThan(0);
  await client.put('/results/1', new Uint8Array(900_000));

  expect(await cli.run('quota', 'set', '1M')).toMatchObject({
    code: 1,
    err: mentioning('--force'),
  });
  expect(await cli.run('quota', 'set', '1M', '--force')).toMatchObject({ code: 0 });
  expect(await cli.run('status')).toMatchObject({ code: 0, err: mentioning('storage quota') });
  expect((await cli.run('doctor')).out).toContain('largest: /results 879 KiB');
  expect(await get('/ui/views/overview')).toContain('storage quota');
  expect(await get('/metrics')).toContain('\nrollcall_storage_bytes_limit 1048576\n');

  expect(await put('kv/a/value', 'x')).toEqual(mentioning('storage quota', 'rollcall quota set'));
  const { ID } = JSON.parse(await put('session/create'));
  expect(await put(`kv/a/b/lock?acquire=${ID}`, 'me')).toContain('true');
  expect(await put('agent/service/register', '{"Name":"web","Port":80}')).toBe('');
  await client.lock('/locks/job').acquire();

  await client.admin.setStorageQuota(1000);
  await cluster.restart('r1');
  expect(await cli.run('backup', 'save', join(cluster.dir, 'backup'))).toMatchObject({ code: 0 });
  expect(await cli.run('tree', 'remove', '/results/1')).toMatchObject({ code: 0 });
  expect((await cli.run('quota', 'remove')).out).toContain('the default');
  expect(await put('kv/a/value', 'x')).toContain('true');
});
