/** Tests the process of `rollcall agent`: startup, reload, restart and leave. */

import { once } from 'node:events';
import { readdirSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { Process } from '../../support/system/processes.js';

async function setUp() {
  const cluster = await ProcessCluster.start({ members: 1 });
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const agent = new AgentProcess(cluster.endpoints);
  agent.writeFile('web.yaml', { service: 'web', port: 8000, 'default-probe': false });
  const listPorts = async () => (await client.instances('web')).instances.map(({ port }) => port);
  return { cluster, client, agent, listPorts };
}

test('`agent check` names each broken file without a running agent', async () => {
  const { agent } = await setUp();
  const validate = () => agent.cli.run('agent', 'check', agent.servicesDir);
  expect(await validate()).toMatchObject({ code: 0, out: mentioning('1 service') });
  agent.writeFile('broken.yaml', { service: 'db', prot: 5432 });
  agent.writeFile('db.hcl', 'service {}');
  expect(await validate()).toMatchObject({
    code: 1,
    out: expect.stringMatching(/broken\.yaml.*db\.hcl/s),
  });
  const { out } = await agent.cli.run('agent', 'check', agent.servicesDir, '-o', 'json');
  expect(JSON.parse(out)).toMatchObject({
    services: 1,
    errors: [{ file: mentioning('broken.yaml') }, { file: mentioning('db.hcl') }],
  });
});

test('a leftover token in a service file is ignored until access control is enforced', async () => {
  const { client, agent } = await setUp();
  const token = '6a1253d2-1785-24fd-91c2-f8e78c745511';
  agent.writeFile('db.json', { service: { name: 'db', port: 5432, token, check: { ttl: '1h' } } });
  await agent.start('--allow-local-registration');
  expect(await agent.control('reload')).toMatchObject({ code: 0 });
  const url = `http://127.0.0.1:${agent.ports.consul}/v1/agent/check/pass/service:db?token=${token}`;
  expect((await fetch(url, { method: 'PUT' })).status).toBe(200);
  await expect.poll(() => client.instances('db')).toMatchObject({ instances: [{ state: 'UP' }] });
  expect(agent.process.err).toEqual(mentioning('db.json'));
  expect(agent.process.err).not.toContain(token);

  await client.admin.access.setRoles('ip:127.0.0.1', ['admin']);
  await client.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  await expect
    .poll(() => agent.control('reload'))
    .toMatchObject({ code: 1, err: mentioning('db.json') });
});

test('a broken file is skipped at startup, and makes a reload change nothing', async () => {
  const { agent, listPorts } = await setUp();
  agent.writeFile('broken.yaml', { service: 'db', prot: 5432 });
  await agent.start();
  await expect.poll(listPorts).toEqual([8000]);
  expect(agent.process.err).toEqual(mentioning('broken.yaml'));

  agent.writeFile('web.yaml', { service: 'web', port: 8001, 'default-probe': false });
  expect(await agent.control('reload')).toMatchObject({ code: 1, err: mentioning('broken.yaml') });
  expect(await listPorts()).toEqual([8000]);

  agent.writeFile('broken.yaml', { service: 'db', port: 5432, 'default-probe': false });
  agent.process.kill('SIGHUP');
  await expect.poll(listPorts).toEqual([8001]);
});

test('a restart keeps the instances of a file that has become invalid, unless they run commands', async () => {
  const { client, agent, listPorts } = await setUp();
  agent.writeFile('job.yaml', { service: 'job', port: 8001, checks: [{ command: ['true'] }] });
  const countJobs = async () => (await client.instances('job')).instances.length;
  await agent.start();
  await expect.poll(listPorts).toEqual([8000]);
  await expect.poll(countJobs).toBe(1);
  const { instances } = await client.instances('web');
  await agent.stop('SIGTERM');

  for (const name of ['web.yaml', 'job.yaml']) agent.writeFile(name, '{');
  await agent.start();
  await expect.poll(countJobs).toBe(0);
  expect((await client.instances('web')).instances).toEqual(instances);

  rmSync(join(agent.servicesDir, 'job.yaml'));
  rmSync(join(agent.servicesDir, 'web.yaml'));
  expect((await agent.control('reload')).code).toBe(0);
  await expect.poll(listPorts).toEqual([]);
});

test('a stopped agent leaves its instances registered, and leave deregisters them', async () => {
  const { client, agent, listPorts } = await setUp();
  await agent.start();
  await expect.poll(listPorts).toEqual([8000]);
  const { instances } = await client.instances('web');
  expect((await agent.stop('SIGTERM')).code).toBe(0);
  expect(await agent.control('leave')).toMatchObject({ code: 1, err: mentioning('running') });

  const flags = ['--data-dir', agent.dataDir, '--services', `${agent.servicesDir}-missing`];
  expect(await agent.cli.run('agent', ...flags)).toMatchObject({
    code: 1,
    err: mentioning('-missing'),
  });

  await agent.start();
  expect((await client.instances('web')).instances).toEqual(instances);
  expect((await agent.control('leave')).code).toBe(0);
  expect(await listPorts()).toEqual([]);
  expect((await fetch(`http://127.0.0.1:${agent.ports.http}/readyz`)).status).toBe(503);
});

test('a second agent is refused the data directory and the ports of the first', async () => {
  const { agent } = await setUp();
  await agent.start();
  const sameDirectory = await agent.cli.run('agent', '--data-dir', agent.dataDir);
  expect(sameDirectory).toMatchObject({ code: 1, err: mentioning(`${agent.process.pid}`) });
  const flags = ['--data-dir', `${agent.dataDir}2`, '--proxy-port', `${agent.ports.proxy}`];
  const samePort = await agent.cli.run('agent', ...flags);
  expect(samePort).toMatchObject({ code: 1, err: mentioning('--proxy-port') });
  expect((await agent.control('reload')).code).toBe(0);
});

test('an agent that starts while the cluster is down serves its cache', async () => {
  const { cluster, agent, listPorts } = await setUp();
  await agent.start();
  await expect.poll(listPorts).toEqual([8000]);
  const lookUp = () => fetch(`http://127.0.0.1:${agent.ports.http}/api/v1/services/web`);
  const expected = { instances: [{ port: 8000 }] };
  expect(await (await lookUp()).json()).toMatchObject(expected);
  await cluster.killAll();
  await agent.stop('SIGTERM');

  await agent.start();
  const response = await lookUp();
  expect(await response.json()).toMatchObject(expected);
  expect(response.headers.has('age')).toBe(true);
});

test('leave fails while the cluster is down, because the instances stay registered', async () => {
  const { cluster, agent, listPorts } = await setUp();
  await agent.start();
  await expect.poll(listPorts).toEqual([8000]);
  await cluster.killAll();
  expect(await agent.control('leave')).toMatchObject({ code: 1, err: mentioning('time out') });
});

test('an agent that cannot open a port changes no registration', async () => {
  const { agent, listPorts } = await setUp();
  await agent.start();
  await expect.poll(listPorts).toEqual([8000]);
  await agent.stop('SIGKILL');
  const occupant = createServer().listen(agent.ports.http, '127.0.0.1');
  onTestFinished(() => void occupant.close());
  await once(occupant, 'listening');
  agent.writeFile('web.yaml', { service: 'web', port: 8001, 'default-probe': false });
  const readState = () => readdirSync(join(agent.dataDir, 'registry', 'instances'));
  const state = readState();

  const flags = ['--services', agent.servicesDir, '--data-dir', agent.dataDir, '--name', 'host1'];
  const ports = Object.entries(agent.ports).flatMap(([name, port]) => [
    `--${name}-port`,
    `${port}`,
  ]);
  const result = await agent.cli.run('agent', ...flags, ...ports);
  expect(result).toMatchObject({ code: 1, err: mentioning('--http-port') });
  expect([readState(), await listPorts()]).toEqual([state, [8000]]);
});

test('environment variables configure the agent, and flags override them', async () => {
  const { dataDir } = new AgentProcess([]);
  const start = (variables: Record<string, string>, ...args: string[]) => {
    const ports = { PROXY_PORT: 'off', DNS_PORT: 'off', XDS_PORT: 'off', HTTP_PORT: 'off' };
    const all = Object.entries({ ...ports, CONSUL_PORT: 'auto', DATA_DIR: dataDir, ...variables });
    const env = Object.fromEntries(all.map(([name, text]) => [`ROLLCALL_AGENT_${name}`, text]));
    const child = new Process(['agent', ...args], { ...env, ROLLCALL_ENDPOINTS: '127.0.0.1:1' });
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await child.ended;
    });
    return child;
  };
  const variables = { NAME: 'a', SESSION_TIMEOUT: '', ALLOW_LOCAL_REGISTRATION: 'false' };
  const agent = start({ ...variables, ALLOWED_HOSTS: 'one, two' }, '--name', 'b');
  const address = await agent.until(
    ({ lines }) => /agent b {2}consul (\S+)$/.exec(lines[0] ?? '')?.[1],
  );
  const getStatus = async (host: string) => {
    const request = get(`http://${address}/v1/agent/services`, { headers: { host }, agent: false });
    return (await once(request, 'response'))[0].resume().statusCode;
  };
  expect([await getStatus('two:8500'), await getStatus('three')]).toEqual([200, 403]);
  const registration = { method: 'PUT', body: '{"Name":"web","Port":1}' };
  expect((await fetch(`http://${address}/v1/agent/service/register`, registration)).status).toBe(
    403,
  );
  expect((await start({}, 'reload').ended).code).toBe(0);
  for (const name of ['ALLOW_LOCAL_REGISTRATION', 'ALOWED_HOSTS', 'DNS_PORT'])
    expect(await start({ [name]: 'no' }).ended).toMatchObject({ code: 2, err: mentioning(name) });
});

test('a reload fails while the cluster refuses a registration, but not while it is down', async () => {
  const { cluster, client, agent, listPorts } = await setUp();
  const holder = await client.register('db', { address: '10.0.0.2', port: 80 }, { id: 'a' });
  await agent.start();
  agent.writeFile('db.yaml', { service: 'db', id: 'a', port: 5432, 'default-probe': false });
  agent.writeFile('web.yaml', { service: 'web', port: 8001, 'default-probe': false });
  const refused = { code: 1, err: expect.stringMatching(/db.yaml.*ID_IN_USE/) };
  expect(await agent.control('reload')).toMatchObject(refused);
  expect(await listPorts()).toContain(8001);
  expect(await agent.control('reload')).toMatchObject(refused);
  await holder.close();
  expect((await agent.control('reload')).code).toBe(0);
  await cluster.killAll();
  agent.writeFile('web.yaml', { service: 'web', port: 8002, 'default-probe': false });
  expect((await agent.control('reload')).code).toBe(0);
});
