/** Tests hosts with real agent registries, through the CLI, the SDK and Consul's API. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Failure, UsageError } from '../../../src/cli/errors.js';
import { createProgram } from '../../../src/cli/program.js';
import { type Client, getHostName } from '../../../src/client/index.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { fileService, TestRegistry } from '../../support/agent/registry.js';
import { connect } from '../../support/client/connect.js';
import { findShellBlock } from '../../support/docs/blocks.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const DRAIN_ONE = ['drain', '--host', 'one', '--reason', 'reboot'];
const WAIT = { timeout: WAIT_TIMEOUT_MS, interval: 20 };
const at = (host: number, port = 81) => ({ address: `10.0.0.${host}`, port });

const readAgents = async ({ admin }: Client, host: string) => (await admin.host(host))?.agents;

/**
 * Host `one` has an agent with web/a and db/a, and the SDK instance web/sdk. Host `idle` has an
 * agent without instances, and 10.0.0.2 has web/b and no agent.
 */
async function setUp() {
  const harness = await Harness.start({ extraListeners: [startConsulServer] });
  onTestFinished(() => harness.stop());
  const cluster = {
    endpoints: [harness.address],
    consul: harness.member.protocolServers[1]!.address,
    connect() {
      const connected = connect(harness.address);
      onTestFinished(() => connected.close());
      return connected;
    },
  };
  const client = cluster.connect();
  const sdk = await client.register('web', at(1), { id: 'sdk' });
  await client.register('web', at(2), { id: 'b' });
  const services = [fileService('web'), fileService('db', [], { state: 'DOWN', port: 90 })];
  const agent = await new TestRegistry(cluster.endpoints).start(services, { host: 'one' });
  await new TestRegistry(cluster.endpoints).start([], { host: 'idle', address: '10.0.0.9' });
  const summarize = async () =>
    (await client.admin.hosts()).map(({ name, instances }) => `${name} ${instances.length}`);
  await expect.poll(summarize, WAIT).toEqual(['10.0.0.2 1', 'idle 0', 'one 3']);
  const output = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const notes = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void vi.restoreAllMocks());
  const run = async (...words: string[]): Promise<string> => {
    output.mockClear();
    const args = [...words, '--endpoints', cluster.endpoints[0]!];
    await (await createProgram(args)).parseAsync(args, { from: 'user' });
    return output.mock.calls.map(([text]) => text).join('');
  };
  const listDrained = async () =>
    (await client.admin.hosts())
      .flatMap(({ instances }) => instances.filter(({ overridden }) => overridden))
      .map(({ service, id }) => `${service}/${id}`)
      .sort();
  return { cluster, client, sdk, agent, run, notes, listDrained };
}

test('`hosts` lists each machine once, and one whose agent has left until it is removed', async () => {
  const { agent, run } = await setUp();
  const [header, ...rows] = (await run('hosts')).trimEnd().split('\n');
  expect(header!.split(/ +/)).toEqual(['HOST', 'STATE', 'AGENT', 'ADDRESS', 'UP', 'INSTANCES']);
  expect(rows).toEqual([
    expect.stringMatching(/^10.0.0.2 +UP +none .*1\/1 +web\/b$/),
    expect.stringMatching(/^idle +UP +up .* 10.0.0.9 +0\/0/),
    expect.stringMatching(/^one +DEGRADED +up .* 2\/3 +db\/a \(DOWN\), web\/a, web\/sdk$/),
  ]);
  expect(await run('instances', 'web', '-o', 'wide')).toMatch(/^sdk .* one /m);
  await expect(run('hosts', 'remove', 'one')).rejects.toThrow(/running agent/);
  await agent.registry.leave();
  expect(JSON.parse(await run('hosts', '-o', 'json'))[2]).toMatchObject({
    host: 'one',
    state: 'DEGRADED',
    agents: [{ address: '10.0.0.1', up: false }],
    instances: [{ id: 'sdk', state: 'UP' }],
  });
  await run('hosts', 'remove', 'ONE');
  expect(await run('hosts', '-o', 'name')).toBe('10.0.0.1\n10.0.0.2\nidle\n');
});

test('`drain --host` covers every kind of instance and waits, and `undrain` leaves other drains', async () => {
  const { client, sdk, run, notes, listDrained } = await setUp();
  await run('drain', 'db/a', '--reason', 'corrupt disk');
  expect(await run(...DRAIN_ONE, '--dry-run')).toContain('web/sdk would be drained');
  expect(await listDrained()).toEqual(['db/a']);
  expect(await run(...DRAIN_ONE)).toMatch(
    /web\/sdk is drained.*web: 1 of 3 remain UP.*\none is drained.*open connections/s,
  );
  expect(notes.mock.calls.join('')).toMatch(/waiting 250 ?ms/);
  const late = await client.register('web', at(1, 82), { id: 'late' });
  expect(late.instance).toMatchObject({ state: 'DRAINING', override: { host: 'one' } });
  await expect.poll(() => sdk.instance.state, WAIT).toBe('DRAINING');
  expect(await listDrained()).toEqual(['db/a', 'web/a', 'web/late', 'web/sdk']);
  expect(await run('hosts')).toMatch(/one +DRAINING/);
  expect(await run('why', 'web/sdk')).toMatch(/undrain --host one.*DRAINING.*on host one/s);
  await expect(run('undrain', 'web/sdk')).rejects.toThrow(/host one is drained/);
  expect(await run('undrain', '--host', 'one')).toMatch(/db\/a stays drained.*corrupt disk/);
  expect(await listDrained()).toEqual(['db/a']);
  await expect.poll(() => late.instance.state, WAIT).toBe('UP');
  await expect(run('undrain', '--host', 'one')).rejects.toBeInstanceOf(Failure);
});

test('`hosts` and `undrain --host` show the critical checks and the stopped agent of a drained host', async () => {
  const { sdk, agent, run, notes } = await setUp();
  expect(await run(...DRAIN_ONE)).toContain('drained until `rollcall undrain --host one`');
  expect(await run('undrain', '--host', 'one', '--dry-run')).not.toContain('warning');
  await sdk.reportCheck({ id: 'ready', status: 'critical', output: '503' });
  await agent.registry.leave();
  expect(await run('hosts')).toContain('web/sdk (DRAINING, critical)');
  expect(JSON.parse(await run('hosts', '-o', 'json'))[2].instances).toMatchObject([
    { state: 'DRAINING', checkStatus: 'critical' },
  ]);
  const faults = /agent of one has been down.*web\/sdk on one fails a check: ready critical: 503/s;
  expect(notes.mock.calls.join('')).toMatch(faults);
  expect(await run('undrain', '--host', 'one')).toMatch(faults);
  for (const name of ['web/a', 'web/sdk'])
    expect(await run('why', name)).toContain('The agent of its host one has been down');
});

test('`drain --host` says before it waits that the drain ends before all callers know', async () => {
  const { client, run, notes } = await setUp();
  const drain = run(...DRAIN_ONE, '--for', '100ms');
  // Its outcome depends on how soon the leader lifts the drain.
  await drain.catch((error) => expect(error).toBeInstanceOf(Failure));
  expect(notes.mock.calls.join('')).toMatch(/ends after 100 ?ms, before all callers.*waiting/s);
  await expect.poll(async () => (await client.admin.host('one'))!.drain, WAIT).toBeUndefined();
});

test('`drain` needs --force for the last capacity, and drains none of several instances without it', async () => {
  const { run, listDrained } = await setUp();
  const drainAll = run('drain', 'web/a', 'web/b', 'web/sdk', '--reason', 'x');
  await expect(drainAll).rejects.toThrow(/no instance of web/);
  await expect(drainAll).rejects.toMatchObject({ hint: expect.stringMatching(/^start another/) });
  await run('drain', '--host', '10.0.0.2', '--reason', 'x');
  await expect(run(...DRAIN_ONE)).rejects.toThrow(/no instance of web/);
  expect(await listDrained()).toEqual(['web/b']);
  await run(...DRAIN_ONE, '--force');
  expect(await listDrained()).toEqual(['db/a', 'web/a', 'web/b', 'web/sdk']);
});

test('`drain --host` needs --force for a primary, and says that it stays the primary', async () => {
  const { client, run } = await setUp();
  await client.register('pg', at(1, 5432), { id: 'a', tags: { role: 'primary' } });
  await client.register('pg', at(2, 5432), { id: 'b' });
  const drain = run(...DRAIN_ONE);
  await expect(drain).rejects.toThrow(/pg would have no primary/);
  await expect(drain).rejects.toMatchObject({ hint: expect.stringMatching(/^promote another/) });
  expect(await run(...DRAIN_ONE, '--force')).toMatch(/does not move.*the primary pg\/a/s);
});

test('of two parallel drains that would empty a service, exactly one succeeds in each of 20 rounds', async () => {
  const { cluster } = await setUp();
  const operators = ['one', '10.0.0.2'].map((host) => ({ host, admin: cluster.connect().admin }));
  for (let round = 0; round < 20; round++) {
    const drains = operators.map(({ host, admin }) =>
      admin.drainHost(host).then(
        () => 'OK',
        ({ code }) => code,
      ),
    );
    expect((await Promise.all(drains)).sort()).toEqual(['CONFIRMATION_REQUIRED', 'OK']);
    for (const { host, admin } of operators) await admin.undrainHost(host);
  }
});

test('`drain` rejects an unknown host, and needs either instances or a host', async () => {
  const { run } = await setUp();
  await expect(run('drain', '--host', 'onw', '--reason', 'x')).rejects.toThrow(/onw.*one/);
  await expect(run(...DRAIN_ONE, 'web/b')).rejects.toBeInstanceOf(UsageError);
  await expect(run('drain', '--reason', 'x')).rejects.toBeInstanceOf(UsageError);
  expect(await run('drain', '--host', 'idle', '--reason', 'x')).toContain('idle is drained');
  expect(await run('drain', '--host', 'new', '--reason', 'x', '--force')).toContain(
    'new is drained',
  );
});

test('`drain --host` warns of an instance at its address that names another host', async () => {
  const { client, run, listDrained } = await setUp();
  await client.register('web', at(1, 82), { id: 'remote', host: 'idle' });
  expect(await run(...DRAIN_ONE)).toMatch(/does not cover web\/remote.* idle/);
  expect(await listDrained()).toEqual(['db/a', 'web/a', 'web/sdk']);
});

test('`status` lists only the instances that registered after their drain', async () => {
  const { client, sdk, run } = await setUp();
  await client.admin.drain('web', 'sdk');
  await client.admin.drainHost('10.0.0.2');
  expect(await run('status')).not.toContain('drain');
  await sdk.close();
  await client.register('web', at(1), { id: 'sdk' });
  await client.register('web', at(2, 82), { id: 'c' });
  expect(await run('status')).toMatch(/undrain web\/sdk`\n +web\/c .*undrain --host 10.0.0.2`/);
  expect(JSON.parse(await run('status', '-o', 'json')).registeredIntoDrain).toEqual([
    { service: 'web', id: 'sdk', host: null },
    { service: 'web', id: 'c', host: '10.0.0.2' },
  ]);
});

test('the drain of the autoscaling guide outlasts a reboot, and not a new data directory', async () => {
  const { cluster, client, agent, run, listDrained } = await setUp();
  const [command] = findShellBlock('docs/operations/hosts.md', 'scale-in').split('#');
  await run(...command!.replace('node7', 'one').trim().split(' ').slice(1));
  await agent.registry.leave();
  await agent.start([fileService('web')], { host: 'one' });
  await expect.poll(() => run('status'), WAIT).toContain('web/a registered into a drain');
  await agent.registry.leave();
  expect((await client.admin.host('one'))!.drain!.until).toBeGreaterThan(0);
  await new TestRegistry(cluster.endpoints).start([fileService('web')], { host: 'one' });
  await expect.poll(listDrained, WAIT).toEqual([]);
});

test('the leader lifts a drain of a host when it expires', async () => {
  const { client, listDrained } = await setUp();
  await client.admin.drainHost('one', { until: Date.now() + 200 });
  await expect.poll(listDrained, WAIT).toEqual([]);
  const { value } = await client.admin.audit()[Symbol.asyncIterator]().next();
  expect(value).toMatchObject({ action: 'hostDrainExpired', subject: 'one' });
});

test('an agent announces its host again in a new session, and with a new address after a restart', async () => {
  const { client, agent } = await setUp();
  const [before] = (await readAgents(client, 'idle'))!;
  for await (const { id, label } of client.admin.sessions())
    if (label === 'agent idle') await client.admin.revokeSession(id);
  const isBack = async () =>
    (await readAgents(client, 'idle'))!.some(({ isUp, since }) => isUp && since > before!.since);
  await expect.poll(isBack, WAIT).toBe(true);
  await agent.registry.close();
  await agent.start([], { host: 'one', address: '10.0.0.2' });
  await expect
    .poll(() => readAgents(client, 'one'), WAIT)
    .toMatchObject([{ address: '10.0.0.2', isUp: true }]);
});

test('ROLLCALL_HOST is the default host of a registration, unless it is static', async () => {
  const { client } = await setUp();
  vi.stubEnv('ROLLCALL_HOST', 'idle');
  onTestFinished(() => void vi.unstubAllEnvs());
  await client.register('pay', at(5, 1), { id: 'a' });
  await client.register('pay', at(5, 2), { id: 'b', host: 'one' });
  await client.register('pay', at(5, 3), { id: 'c', static: true });
  const { instances } = await client.instances('pay');
  expect(instances.map(getHostName)).toEqual(['idle', 'one', '10.0.0.5']);
  await expect(client.register('pay', at(5), { host: 'a\nb' })).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});

test('a host is one Consul node, and the end of its drain wakes a blocking query', async () => {
  const { cluster, client } = await setUp();
  const consul = (path: string, body?: object) =>
    fetch(
      `http://${cluster.consul}/v1/${path}`,
      body && { method: 'PUT', body: JSON.stringify(body) },
    );
  const read = async (path: string) => (await consul(path)).json();
  await consul('agent/service/register', { Name: 'pay', Address: '10.0.0.1', Port: 1 });
  const Service = { Service: 'mail', Port: 2 };
  await consul('catalog/register', { Node: 'One', Address: '10.0.0.1', Service });
  expect(await read('catalog/nodes?filter=Address!="127.0.0.1"')).toMatchObject([
    { Node: '10.0.0.2' },
    { Node: 'idle' },
    { Node: 'one' },
  ]);
  expect(await read('catalog/node-services/one')).toMatchObject({ Services: { length: 5 } });
  await client.admin.drainHost('one', { force: true });
  const index = (await consul('health/service/pay')).headers.get('x-consul-index');
  expect(await read('health/service/pay?passing')).toEqual([]);
  const blocked = read(`health/service/pay?passing&index=${index}`);
  await client.admin.undrainHost('one');
  expect(await blocked).toMatchObject([{ Node: { Node: 'one', Address: '10.0.0.1' } }]);
});

test('catalog/register does not add a copy of a service that the agent API registered', async () => {
  const { cluster, client } = await setUp();
  const put = (path: string, body: object) =>
    fetch(`http://${cluster.consul}/v1/${path}`, { method: 'PUT', body: JSON.stringify(body) });
  const spec = { service: 'kv', id: 'kv@h1', address: '10.0.0.7', port: 1 };
  await new TestRegistry(cluster.endpoints).start([fileService('kv', [], spec)], { host: 'h1' });
  await put('agent/service/register', { Name: 'kv', Port: 2, EnableTagOverride: true });
  const listIds = async () => (await client.instances('kv')).instances.map(({ id }) => id).sort();
  await expect.poll(listIds, WAIT).toEqual(['kv@127.0.0.1', 'kv@h1']);
  const Service = { Service: 'kv', Port: 1, Tags: ['primary'], EnableTagOverride: true };
  for (const Node of ['h1', '127.0.0.1']) {
    const response = await put('catalog/register', { Node, Address: '10.0.0.7', Service });
    expect(await response.text()).toContain(`was registered by the agent of "${Node}"`);
    expect(response.status).toBe(400);
  }
  await put('catalog/register', { Node: 'h2', Address: '10.0.0.8', Service });
  expect(await listIds()).toEqual(['kv@127.0.0.1', 'kv@h1', 'kv@node:h2']);
});
