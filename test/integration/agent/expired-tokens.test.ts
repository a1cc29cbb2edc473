/** Tests that an instance of the agent's Consul API outlasts its token, but not a revocation. */
import { expect, onTestFinished, test } from 'vitest';
import { Agent } from '../../../src/agent/agent.js';
import {
  DELEGATOR_VERSION,
  OUTLASTS_EXPIRY_VERSION,
} from '../../../src/common/model/access-versions.js';
import { JWT_LEEWAY_MS } from '../../../src/common/security/limits.js';
import { apiService, HOUR_MS, TestRegistry, ttlCheck } from '../../support/agent/registry.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { Harness, NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { AUDIENCE, TestIssuer } from '../../support/security/issuer.js';

const SETTINGS = { allowsLocalRegistration: false };
const FORCE = { allowDeregistrations: true };
const JOB = { roles: ['job'] };
const TARGET = { service: 'web', id: 'a' };
const CHECK = { ...ttlCheck('alive'), status: 'passing' } as const;

const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 10 });

const GROUP = 'group:corp:web team 100%';
const FIRST_GROUP = 'group:corp:other-0';

type Access = ReturnType<typeof connect>['admin']['access'];

const createApiToken = (access: Access) => access.createToken('job', { ...JOB, ttlMs: 20_000 });

/** The JWT has its role through a group, and more groups than a session's label can name. */
async function createJwt(access: Access): Promise<string> {
  const issuer = await TestIssuer.start();
  onTestFinished(() => issuer.stop());
  const keys = JSON.stringify(issuer.keys);
  const rule = { issuer: issuer.url, audience: AUDIENCE, groupsClaim: 'groups', keys };
  await access.setIssuer('corp', rule);
  await access.setRoles(GROUP, JOB.roles);
  await access.setRole('api', ['register api']);
  await access.setRoles('group:corp:api team', ['api']);
  const others = Array.from({ length: 60 }, (_, i) => `other-${i}`);
  const groups = others.toSpliced(20, 0, 'api team').toSpliced(40, 0, 'web team 100%');
  const exp = Math.floor((Date.now() + 20_000 - JWT_LEEWAY_MS) / 1000);
  return issuer.sign({ groups, exp });
}

async function startCluster({ agentRole = 'service', tuning = {} } = {}) {
  const harness = await Harness.start({ tuning });
  onTestFinished(() => harness.stop());
  const admin = connect(harness.address, {
    token: (await harness.readDataFile('owner.token')).trim(),
  });
  onTestFinished(() => admin.close());
  const { access } = admin.admin;
  await access.setRoles('cert:ann', ['admin']);
  await access.setRole('job', ['read *', 'register web']);
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const agentToken = await access.createToken('agent', { roles: [agentRole] });
  return { harness, admin, access, agentToken };
}

/** Registers `web/a` through an agent, with a token that has the role `job` for 20 s. */
async function setUp({ agentRole = 'service', createToken = createApiToken, tuning = {} } = {}) {
  const { harness, admin, access, agentToken } = await startCluster({ agentRole, tuning });
  const agent = await new TestRegistry([harness.address], { token: agentToken }).start(
    [],
    SETTINGS,
  );
  const token = await createToken(access);
  const register = (secret: string, port = 80) =>
    agent.instances.register(apiService('web', [CHECK], { port }), agent.caller(secret));
  await register(token);
  const read = async () => (await admin.instances('web')).instances;
  const listRemovals = async () =>
    (await admin.admin.departures('web')).filter(({ reason }) => reason !== 'replaced');
  const expire = () => harness.time.advance(25_000);
  /** Resolves once another session than the token's owns the instance. */
  const expireAndMove = async (count = 1) => {
    const [{ incarnation }] = await read();
    await expire();
    await poll(async () => (await read())[0]?.incarnation).toBeGreaterThan(incarnation);
    await poll(() => agent.countSynced()).toBe(count);
  };
  return { listRemovals, admin, access, agent, token, register, read, expire, expireAndMove };
}

type Context = Awaited<ReturnType<typeof setUp>>;

const TOKEN_KINDS = [
  ['API token', createApiToken],
  ['JWT', createJwt],
] as const;

test.each(TOKEN_KINDS)(
  'an instance stays without a gap when its %s expires, and through a lost session',
  async (_, createToken) => {
    const { listRemovals, agent, read, expireAndMove } = await setUp({ createToken });
    await expireAndMove();
    expect(await read()).toMatchObject([{ state: 'UP' }]);
    expect(await listRemovals()).toEqual([]);
    await agent.registry.leave();
    expect(await read()).toEqual([]);
    await agent.start([], SETTINGS);
    await poll(read).toMatchObject([{ state: 'UP' }]);
  },
);

test.each(TOKEN_KINDS)(
  'an instance returns if its %s has expired while the agent was stopped',
  async (_, createToken) => {
    const { agent, read, expire } = await setUp({ createToken });
    await agent.registry.leave();
    await expire();
    await agent.start([], SETTINGS);
    await poll(read).toMatchObject([{ state: 'UP' }]);
  },
);

test('the instances of one JWT stay if it has registered them through different groups', async () => {
  const { admin, agent, token, expireAndMove } = await setUp({ createToken: createJwt });
  await agent.instances.register(apiService('api', [CHECK]), agent.caller(token));
  const readApi = async () => (await admin.instances('api')).instances;
  const [{ incarnation }] = await readApi();
  await expireAndMove(2);
  await poll(async () => (await readApi())[0]?.incarnation).toBeGreaterThan(incarnation);
  expect(await agent.list()).toHaveLength(2);
});

test('the agent keeps running the checks, and the expired token can change nothing', async () => {
  const { agent, token, register, read, expireAndMove } = await setUp();
  await expireAndMove();
  const caller = agent.caller(token);
  const expired = errorWith('UNAUTHENTICATED', 'expired');
  await expect(register(token, 81)).rejects.toEqual(expired);
  await expect(agent.instances.deregister(TARGET, caller)).rejects.toEqual(expired);
  const heartbeat = agent.instances.report({ ...TARGET, checkId: 'alive' }, CHECK, caller);
  await expect(heartbeat).rejects.toEqual(expired);
  await agent.time.advance(2 * HOUR_MS);
  await poll(read).toMatchObject([{ port: 80, checks: [{ status: 'critical' }] }]);
});

test('an expired token cannot register an instance', async () => {
  const { read, agent, token, expireAndMove } = await setUp();
  await expireAndMove();
  await expect(
    agent.instances.register(apiService('web', [], { id: 'b', port: 81 }), agent.caller(token)),
  ).rejects.toEqual(errorWith('UNAUTHENTICATED'));
  expect(await agent.list()).toEqual(['web:UP']);
  expect(await read()).toMatchObject([{ id: 'a' }]);
});

test('a token that may register the service can maintain and deregister the instance', async () => {
  const { access, agent, read, expireAndMove } = await setUp();
  const next = agent.caller(await access.createToken('next', JOB));
  const reader = agent.caller(await access.createToken('reader', { roles: ['caller'] }));
  await expect(agent.instances.deregister(TARGET, next)).rejects.toEqual(errorWith('DENIED'));
  await expireAndMove();
  await expect(agent.instances.deregister(TARGET, reader)).rejects.toEqual(errorWith('DENIED'));
  await agent.instances.setMaintenance(TARGET, 'new disk', next);
  await poll(read).toMatchObject([{ state: 'DOWN' }]);
  await agent.instances.deregister(TARGET, next);
  await poll(read).toEqual([]);
});

test('another token replaces the instance, which then no longer depends on the first', async () => {
  const { listRemovals, access, register, read, expireAndMove } = await setUp();
  await expireAndMove();
  await register(await access.createToken('next', JOB));
  await access.remove('token', 'job');
  expect(await read()).toMatchObject([{ state: 'UP' }]);
  expect(await listRemovals()).toEqual([]);
});

test('a token that may not register the service cannot displace the instance', async () => {
  const { listRemovals, access, register, read, expireAndMove } = await setUp();
  await expireAndMove();
  const reader = await access.createToken('reader', { roles: ['caller'] });
  await expect(register(reader)).rejects.toEqual(errorWith('DENIED'));
  expect(await read()).toMatchObject([{ state: 'UP' }]);
  expect(await listRemovals()).toEqual([]);
});

test.each<[string, typeof createJwt, (context: Context) => Promise<unknown>]>([
  ['token is removed', createApiToken, ({ access }) => access.remove('token', 'job', FORCE)],
  [
    'token loses the grant',
    createApiToken,
    ({ access }) => access.setRole('job', ['read *'], FORCE),
  ],
  ['JWT loses its role', createJwt, ({ access }) => access.remove('holder', GROUP, FORCE)],
  ['JWT loses its issuer', createJwt, ({ access }) => access.remove('issuer', 'corp', FORCE)],
])('the instance leaves when its expired %s', async (_, createToken, revoke) => {
  const context = await setUp({ createToken });
  await context.expireAndMove();
  await revoke(context);
  await poll(context.read).toEqual([]);
  await poll(() => context.agent.list()).toEqual([]);
});

test.each([
  ['an agent of 0.2.0', DELEGATOR_VERSION - 1, false],
  ['an agent of 0.2.0', DELEGATOR_VERSION, false],
  ['this agent', DELEGATOR_VERSION - 1, true],
])('a revocation removes the instance of %s at cluster version %i', async (_, version, sends) => {
  const tuning = { maxSupportedVersion: version };
  const context = await setUp({ createToken: createJwt, tuning });
  context.agent.sendsDelegator = sends;
  await context.expireAndMove();
  // The label omits this group, so only the field could keep the instance.
  await context.access.setRoles(FIRST_GROUP, JOB.roles);
  await context.access.remove('holder', GROUP, FORCE);
  await poll(context.read).toEqual([]);
  await poll(() => context.agent.list()).toEqual([]);
});

test('the instance stays while a group that does not fit the label may register it', async () => {
  const { harness, admin, access, agentToken } = await startCluster();
  // This is a whole agent, because the test registry connects in its own way.
  const agent = await Agent.start({
    endpoints: [harness.address],
    clientOptions: { token: agentToken },
    logger: NOOP_LOGGER,
    ports: { consul: 0 },
    settings: {
      host: 'host1',
      address: '10.0.0.1',
      servicesDir: undefined,
      dataDir: temporaryDirectory(),
      sessionTimeoutMs: 60_000,
      stickyHeader: 'x-user',
      ...SETTINGS,
    },
  });
  onTestFinished(() => agent.close());
  const response = await fetch(`http://${agent.addresses.consul}/v1/agent/service/register`, {
    method: 'PUT',
    headers: { 'x-consul-token': await createJwt(access) },
    body: JSON.stringify({ Name: 'web', Port: 80 }),
  });
  expect(response.status).toBe(200);
  const read = async () => (await admin.instances('web')).instances;
  const [{ incarnation }] = await read();
  await harness.time.advance(25_000);
  await poll(async () => (await read())[0]?.incarnation).toBeGreaterThan(incarnation);
  await access.setRoles(FIRST_GROUP, JOB.roles);
  // Without confirmation, this fails if it would deregister an instance.
  await access.remove('holder', GROUP);
  expect(await read()).toMatchObject([{ state: 'UP' }]);
  await access.remove('holder', FIRST_GROUP, FORCE);
  await poll(read).toEqual([]);
});

test('the instance does not return if its expired token was removed while the agent was stopped', async () => {
  const { access, agent, read, expireAndMove } = await setUp();
  await expireAndMove();
  await agent.registry.leave();
  await access.remove('token', 'job');
  await agent.start([], SETTINGS);
  await poll(() => agent.list()).toEqual([]);
  expect(await read()).toEqual([]);
});

test('the removal of an expired token that would deregister its instance needs confirmation', async () => {
  const { access, expireAndMove } = await setUp();
  await expireAndMove();
  await expect(access.remove('token', 'job')).rejects.toMatchObject({
    message: expect.stringContaining('web'),
  });
});

test("the instance ends with its token if the agent's own token may not register it", async () => {
  const { agent, expire } = await setUp({ agentRole: 'caller' });
  await expire();
  await poll(() => agent.list()).toEqual([]);
  expect(agent.logs.at(-1)).toMatchObject({ event: 'agent.registration_ended', reason: 'denied' });
});

test('the instance ends with its token in a cluster that could not revoke it afterwards', async () => {
  const tuning = { maxSupportedVersion: OUTLASTS_EXPIRY_VERSION - 1 };
  const { agent, expire } = await setUp({ tuning });
  await expire();
  await poll(() => agent.list()).toEqual([]);
  expect(agent.logs.at(-1)).toMatchObject({ event: 'agent.registration_ended', reason: 'denied' });
});

test('a refused JWT takes its instance back once it is valid again', async () => {
  const { access, agent, token, register, read } = await setUp({ createToken: createJwt });
  const { issuer, keys } = (await access.rules()).find(({ kind }) => kind === 'issuer')!;
  const setAudience = (audience: string) =>
    access.setIssuer('corp', { issuer, audience, groupsClaim: 'groups', keys }, FORCE);
  const heartbeat = () =>
    agent.instances.report({ ...TARGET, checkId: 'alive' }, CHECK, agent.caller(token));
  await setAudience('other');
  await poll(() => heartbeat().catch((error) => error)).toEqual(errorWith('UNAUTHENTICATED'));
  await setAudience(AUDIENCE);
  await register(token);
  await heartbeat();
  expect(await read()).toMatchObject([{ state: 'UP' }]);
});
