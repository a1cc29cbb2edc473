/** Tests what operators and Consul's clients see of a full cluster, and how it recovers. */
import { rmSync } from 'node:fs';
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

test('leaked Consul sessions leave the reserve to others, across a failover and a restore', async () => {
  const cluster = await ProcessCluster.start({ members: 3, consul: true });
  const [client, cli] = [connect(cluster.endpoints), new Processes()];
  cli.endpoints = cluster.endpoints;
  onTestFinished(async () => void (await Promise.all([client.close(), cli.stopAll()])));
  const token = await client.admin.access.createToken('batch', { service: 'batch' });
  await client.admin.setStorageQuota(2 ** 20);
  const createSession = async (name: string, headers = {}) => {
    const url = `http://127.0.0.1:${cluster.member(name).consulPort}/v1/session/create`;
    return (await fetch(url, { method: 'PUT', headers })).text();
  };
  const leak = async (name: string, port: number) => {
    let count = 0;
    const leakOne = () => createSession(name, { 'x-consul-token': token });
    while ((await leakOne()).includes('"ID"')) count++;
    expect(await leakOne()).toEqual(mentioning('token:batch', 'fair share'));
    expect(await createSession(name)).toContain('"ID"');
    const server = connect(cluster.endpoints, { token });
    onTestFinished(() => server.close());
    await server.register('batch', { address: '10.0.0.1', port });
    return count;
  };

  const leader = await cluster.untilLeader();
  expect(await leak(leader, 1)).toBeGreaterThan(300);
  expect((await cli.run('doctor')).out).toContain('most sessions and locks: token:batch');
  const file = join(cluster.dir, 'backup');
  expect(await cli.run('backup', 'save', file)).toMatchObject({ code: 0 });
  await cluster.kill(leader);
  expect(await leak(await cluster.untilLeader(), 2)).toBe(0);

  await cluster.killAll();
  const { dataDir } = cluster.member('r1');
  rmSync(dataDir, { recursive: true });
  await cli.run('backup', 'restore', file, '--to', dataDir, '--name', 'r1');
  cluster.start('r1');
  await cluster.untilReady('r1');
  expect(await leak('r1', 3)).toBeGreaterThan(300);
});
