/** Tests the agent's registry against a cluster that enforces access control. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { toLocalMachine } from '../../../src/agent/local-machine.js';
import { IDENTITIES_MAX } from '../../../src/agent/registry/limits.js';
import type { ServiceDefinition } from '../../../src/agent/registry/service-definition.js';
import type { Client } from '../../../src/client/index.js';
import { toHostEntry } from '../../../src/protocols/consul/registration-parser.js';
import {
  apiService,
  fileService,
  HOUR_MS,
  TestRegistry,
  ttlCheck,
} from '../../support/agent/registry.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const PASSING = { status: 'passing', output: '' } as const;

let harness: Harness;
let admin: Client;
let agentToken: string;

beforeAll(async () => {
  harness = await Harness.start();
  await eventually(() => harness.member.service.clusterVersion >= 7);
  const token = (await harness.readDataFile('owner.token')).trim();
  admin = connect(harness.address, { token, timeoutMs: WAIT_TIMEOUT_MS });
  agentToken = await admin.admin.access.createToken('agent', { roles: ['service'] });
  await admin.admin.access.setRoles('cert:ann', ['admin']);
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
});

afterAll(async () => {
  await admin.close();
  await harness.stop();
});

const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 10 });
const read = async (service: string) => (await admin.instances(service)).instances;
const createToken = (service: string) => admin.admin.access.createToken(service, { service });
const SETTINGS = { allowsLocalRegistration: false };

function startAgent(services: readonly ServiceDefinition[] = []): Promise<TestRegistry> {
  return new TestRegistry([harness.address], { token: agentToken }).start(services, SETTINGS);
}

const listSessionFiles = ({ dataDir }: TestRegistry) => readdir(join(dataDir, 'registry/sessions'));

test('a registration without a token, or with one that the cluster refuses, fails', async () => {
  const agent = await startAgent();
  const register = (token?: string) =>
    agent.instances.register(apiService('bank'), agent.caller(token));
  await expect(register()).rejects.toEqual(errorWith('DENIED', '--allow-local-registration'));
  await expect(register('wrong')).rejects.toEqual(errorWith('UNAUTHENTICATED'));
  await expect(register(await createToken('shop'))).rejects.toEqual(errorWith('DENIED', 'bank'));
  expect(await agent.list()).toEqual([]);
  await poll(() => listSessionFiles(agent)).toHaveLength(1);
});

test("a token's registration survives a restart, and ends when the token is revoked", async () => {
  const agent = await startAgent([fileService('other')]);
  await agent.instances.register(apiService('cart'), agent.caller(await createToken('cart')));
  const before = await read('cart');
  await agent.registry.close();
  await agent.start([fileService('other')], SETTINGS);
  await poll(() => agent.countSynced()).toBe(2);
  expect(await read('cart')).toEqual(before);
  await admin.admin.access.remove('token', 'cart', { allowDeregistrations: true });
  await poll(() => agent.list()).toEqual(['other:UP']);
  await poll(() => read('cart')).toEqual([]);
  expect(agent.logs).toMatchObject([{ event: 'agent.registration_ended', reason: 'denied' }]);
  await poll(() => listSessionFiles(agent)).toHaveLength(1);
});

test("a token's registration ends when its role loses the grant", async () => {
  const { access } = admin.admin;
  await access.setRole('news', ['read *', 'register news']);
  const agent = await startAgent();
  const token = await access.createToken('news', { roles: ['news'] });
  await agent.instances.register(apiService('news'), agent.caller(token));
  await access.setRole('news', ['read *'], { allowDeregistrations: true });
  await poll(() => agent.list()).toEqual([]);
  expect(agent.logs).toMatchObject([{ reason: 'denied' }]);
});

test("a token cannot change another's instance, or the definition of a file's", async () => {
  const [owner, other] = [await createToken('mail'), agentToken];
  const agent = await startAgent([
    { ...fileService('mail', [ttlCheck('beat')], { id: 'file' }), token: owner },
  ]);
  const { instances } = agent;
  await instances.register(apiService('mail', [ttlCheck('beat')]), agent.caller(owner));
  const changeDefinition = (id: string, token: string) => [
    instances.register(apiService('mail', [], { id }), agent.caller(token)),
    instances.deregister({ service: 'mail', id }, agent.caller(token)),
    instances.putCheck({ service: 'mail', id }, ttlCheck('new'), agent.caller(token)),
    instances.removeCheck({ service: 'mail', id }, 'beat', agent.caller(token)),
  ];
  const changeHealth = (id: string, token: string) => [
    instances.report({ service: 'mail', id, checkId: 'beat' }, PASSING, agent.caller(token)),
    instances.setMaintenance({ service: 'mail', id }, undefined, agent.caller(token)),
  ];
  const results = await Promise.allSettled([
    ...changeDefinition('a', other),
    ...changeDefinition('file', owner),
    ...changeHealth('a', other),
    ...changeHealth('file', other),
  ]);
  expect(results).toEqual(Array(12).fill({ status: 'rejected', reason: errorWith('DENIED') }));
  await Promise.all([...changeHealth('a', owner), ...changeHealth('file', owner)]);
  expect(await agent.list()).toEqual(['mail:UP', 'mail:UP']);
});

test('a rotated token takes over its instance by registering it again, and a forged one cannot', async () => {
  const agent = await startAgent();
  const register = (token: string) =>
    agent.instances.register(apiService('chat', [ttlCheck('beat')]), agent.caller(token));
  const report = (token: string) =>
    agent.instances.report(
      { service: 'chat', id: 'a', checkId: 'beat' },
      PASSING,
      agent.caller(token),
    );
  const oldToken = await createToken('chat');
  await register(oldToken);
  const options = { service: 'chat', overlapMs: HOUR_MS };
  const newToken = await admin.admin.access.createToken('chat', options);
  const forgedToken = newToken.replace(/\..*/, `.${'A'.repeat(43)}`);
  await expect(register(forgedToken)).rejects.toEqual(errorWith('UNAUTHENTICATED'));
  await register(newToken);
  await report(newToken);
  await expect(report(oldToken)).rejects.toEqual(errorWith('DENIED'));
  await poll(() => read('chat')).toMatchObject([{ id: 'a', state: 'UP' }]);
  await poll(() => listSessionFiles(agent)).toHaveLength(2);
  expect(await agent.list()).toEqual(['chat:UP']);
});

test.each(['file', 'api'])(
  'a primary that is registered by %s stays listed, and keeps its role, when its token is rotated',
  async (source) => {
    const [service, fields] = [`db-${source}`, { tags: { role: 'primary' } }];
    const agent = await startAgent();
    const rotate = async () => {
      const token = await admin.admin.access.createToken(service, { service, overlapMs: HOUR_MS });
      if (source === 'file') await agent.reload([{ ...fileService(service, [], fields), token }]);
      else await agent.instances.register(apiService(service, [], fields), agent.caller(token));
      await poll(() => agent.countSynced()).toBe(1);
      await poll(() => listSessionFiles(agent)).toHaveLength(2);
      return (await read(service)).find(({ id }) => id === 'a')!;
    };
    const { createRevision, incarnation } = await rotate();
    await admin.register(service, { address: '10.0.0.2', port: 80, ...fields }, { id: 'standby' });
    const rotated = await rotate();
    expect(rotated).toMatchObject({ createRevision, annotations: { primary: 'current' } });
    expect(rotated.incarnation).not.toBe(incarnation);
  },
);

/** Starts and stops an agent that registers a primary, and returns its file with a new token. */
async function stopAndRotate(service: string) {
  const rotate = async () => ({
    ...fileService(service, [], { tags: { role: 'primary' } }),
    token: await admin.admin.access.createToken(service, { service, overlapMs: HOUR_MS }),
  });
  const agent = await startAgent([await rotate()]);
  await poll(() => agent.countSynced()).toBe(1);
  await agent.registry.close();
  return { agent, file: await rotate() };
}

test('a primary stays listed, and keeps its role, when its token is rotated across a restart', async () => {
  const { agent, file } = await stopAndRotate('pg');
  const { createRevision } = (await read('pg'))[0]!;
  await admin.register('pg', { address: '10.0.0.2', port: 80, tags: file.spec.tags }, { id: 'b' });
  await agent.start([file], SETTINGS);
  await poll(() => agent.countSynced()).toBe(1);
  await poll(() => listSessionFiles(agent)).toHaveLength(2);
  expect((await read('pg'))[0]).toMatchObject({
    createRevision,
    annotations: { primary: 'current' },
  });
});

test("the previous token's instance is pruned after a restart if the new token is refused", async () => {
  const { agent, file } = await stopAndRotate('refused');
  await agent.start([{ ...file, token: 'wrong' }], SETTINGS);
  await poll(() => read('refused')).toEqual([]);
});

test('a registration that gets no response delays pruning for a limited time', async () => {
  const { agent, file } = await stopAndRotate('slow');
  agent.endpointsByToken.set(file.token, ['127.0.0.1:1']);
  await agent.start([file, fileService('fast')], SETTINGS);
  await poll(() => agent.countSynced()).toBe(1);
  await agent.time.advance(5_000);
  expect(await read('slow')).toHaveLength(1);
  await agent.time.advance(20_000);
  await poll(() => read('slow')).toEqual([]);
});

test('a token that was rotated without an overlap registers its instance again at once', async () => {
  const agent = await startAgent();
  await agent.instances.register(apiService('feed'), agent.caller(await createToken('feed')));
  const rotated = apiService('feed', [], { weight: 7 });
  await agent.instances.register(rotated, agent.caller(await createToken('feed')));
  await poll(() => read('feed')).toMatchObject([{ id: 'a', weight: 7 }]);
  await poll(() => listSessionFiles(agent)).toHaveLength(2);
  expect(await agent.list()).toEqual(['feed:UP']);
});

test("maintenance of the host needs an operator's token", async () => {
  const agent = await startAgent();
  const enable = (token?: string) =>
    agent.instances.setMaintenance(undefined, 'kernel', agent.caller(token));
  await expect(enable()).rejects.toEqual(errorWith('DENIED'));
  await expect(enable('wrong')).rejects.toEqual(errorWith('UNAUTHENTICATED'));
  await expect(enable(await createToken('blog'))).rejects.toEqual(errorWith('DENIED'));
  await enable(await admin.admin.access.createToken('ops', { roles: ['operator'] }));
  expect(await agent.instances.getHostMaintenance(agent.caller())).toBe('kernel');
});

test('while the cluster is unreachable, the number of unverified tokens is bounded', async () => {
  const agent = await new TestRegistry(['127.0.0.1:1'], { failFast: true }).start();
  const register = (id: string) =>
    agent.instances.register(apiService('web', [], { id }), agent.caller(id));
  await Promise.all(Array.from({ length: IDENTITIES_MAX }, (_, i) => register(`t${i}`)));
  await expect(register('extra')).rejects.toEqual(errorWith('QUOTA_EXCEEDED', 'tokens'));
  await register('t0');
});

test("a critical node check makes the agent's services DOWN even if the cluster refuses it", async () => {
  const token = await createToken('ledger');
  const files = [
    fileService('_hosts', [ttlCheck('disk')], { id: 'a@host9', port: 1 }),
    fileService('ledger'),
  ];
  const agent = await new TestRegistry([harness.address], { token }).start(files, {
    host: 'host9',
  });
  const expectState = (state: string) => poll(() => read('ledger')).toMatchObject([{ state }]);
  await expectState('DOWN');
  const passing = fileService('_hosts', [{ ...ttlCheck('load'), ...PASSING }], {
    id: 'a@host9',
    port: 1,
  });
  const addExpiredCheck = () => agent.reload(files).then(() => agent.time.advance(HOUR_MS));
  await agent.reload([passing, files[1]!]);
  await expectState('UP');
  await addExpiredCheck();
  await expectState('DOWN');
  await agent.reload(files.slice(1));
  await expectState('UP');
  await addExpiredCheck();
  await expectState('DOWN');
  await admin.admin.access.setRoles('token:ledger', ['service']);
  await agent.registry.findRefusals();
  await poll(() => read('_hosts')).toHaveLength(1);
  await poll(async () => (await read('ledger'))[0]?.maintenance ?? []).toEqual([]);
  await expectState('DOWN');
});

test("a refused node check of a container's token does not affect the agent's services", async () => {
  const agent = await startAgent([fileService('store')]);
  await agent.registry.containers.set('c1', {
    ...fileService('_hosts'),
    token: await createToken('tool'),
    startedAt: '',
    engineCheck: { id: 'engine', kind: 'custom', status: 'critical', output: '' },
  });
  await poll(() => agent.logs).toMatchObject([{ event: 'agent.registration_failed' }]);
  await agent.registry.findRefusals();
  expect(await read('store')).toMatchObject([{ state: 'UP' }]);
});

test("an agent with the role service writes its host's checks from its first start on", async () => {
  const { id } = toHostEntry('disk', toLocalMachine('host7')).spec;
  const files = [fileService('_hosts', [ttlCheck('disk')], { id })];
  const settings = { host: 'host7', address: undefined };
  await admin.register('sdk', { address: '10.0.0.7', port: 80 }, { host: 'host7' });
  const agent = await new TestRegistry([harness.address], { token: agentToken }).start(
    files,
    settings,
  );
  const expectState = (state: string) => poll(() => read('sdk')).toMatchObject([{ state }]);
  const report = (status: 'passing' | 'critical') =>
    agent.instances.report(
      { service: '_hosts', id, checkId: 'disk' },
      { status, output: '' },
      agent.caller(),
    );
  await expectState('DOWN');
  await agent.registry.close();
  await agent.start(files, settings);
  await report('passing');
  await expectState('UP');
  await report('critical');
  await expectState('DOWN');
  await agent.registry.close();
  await agent.start([], settings);
  await expectState('UP');
  expect(agent.logs).toEqual([]);
});
