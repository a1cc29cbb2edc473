/** Tests that an instance of the agent's Consul API outlasts its token, but not a revocation. */
import { expect, onTestFinished, test } from 'vitest';
import { apiService, HOUR_MS, TestRegistry, ttlCheck } from '../../support/agent/registry.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const SETTINGS = { allowsLocalRegistration: false };
const FORCE = { allowDeregistrations: true };
const JOB = { roles: ['job'] };
const TARGET = { service: 'web', id: 'a' };
const CHECK = { ...ttlCheck('alive'), status: 'passing' } as const;

const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 10 });

/** Registers `web/a` through an agent, with the token `job`. */
async function setUp(agentRole = 'service') {
  const harness = await Harness.start();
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
  const agent = await new TestRegistry([harness.address], { token: agentToken }).start(
    [],
    SETTINGS,
  );
  const token = await access.createToken('job', { ...JOB, ttlMs: 20_000 });
  const register = (secret: string, port = 80) =>
    agent.instances.register(apiService('web', [CHECK], { port }), agent.caller(secret));
  await register(token);
  const read = async () => (await admin.instances('web')).instances;
  const listRemovals = async () =>
    (await admin.admin.departures('web')).filter(({ reason }) => reason !== 'replaced');
  const expire = () => harness.time.advance(25_000);
  /** Resolves once another session than the token's owns the instance. */
  const expireAndMove = async () => {
    const [{ incarnation }] = await read();
    await expire();
    await poll(async () => (await read())[0]?.incarnation).toBeGreaterThan(incarnation);
    await poll(() => agent.countSynced()).toBe(1);
  };
  return { listRemovals, access, agent, token, register, read, expire, expireAndMove };
}

type Context = Awaited<ReturnType<typeof setUp>>;

test('an instance stays without a gap when its token expires, and through a lost session', async () => {
  const { listRemovals, agent, read, expireAndMove } = await setUp();
  await expireAndMove();
  expect(await read()).toMatchObject([{ state: 'UP' }]);
  expect(await listRemovals()).toEqual([]);
  await agent.registry.leave();
  expect(await read()).toEqual([]);
  await agent.start([], SETTINGS);
  await poll(read).toMatchObject([{ state: 'UP' }]);
});

test('an instance returns if its token has expired while the agent was stopped', async () => {
  const { agent, read, expire } = await setUp();
  await agent.registry.leave();
  await expire();
  await agent.start([], SETTINGS);
  await poll(read).toMatchObject([{ state: 'UP' }]);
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

test.each<[string, (context: Context) => Promise<unknown>]>([
  ['is removed', ({ access }) => access.remove('token', 'job', FORCE)],
  ['loses the grant', ({ access }) => access.setRole('job', ['read *'], FORCE)],
])('the instance leaves when its expired token %s', async (_, revoke) => {
  const context = await setUp();
  await context.expireAndMove();
  await revoke(context);
  await poll(context.read).toEqual([]);
  await poll(() => context.agent.list()).toEqual([]);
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
  const { agent, expire } = await setUp('caller');
  await expire();
  await poll(() => agent.list()).toEqual([]);
  expect(agent.logs.at(-1)).toMatchObject({ event: 'agent.registration_ended', reason: 'denied' });
});
