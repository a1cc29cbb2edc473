/**
 * Tests that only the owner of a TTL registration can renew, change or remove it, in every
 * protocol.
 */
import { describe, expect, test } from 'vitest';
import { toStateEnum } from '../../../src/rpc/convert.js';
import { services } from '../../../src/rpc/definitions.js';
import { connect } from '../../support/client.js';
import { type Listeners, send, startMembers } from '../../support/protocols/all-protocols.js';
import { type CallFailure, callOn } from '../../support/protocols/grpc/harness.js';

const { Catalog } = services;
const service = 'web';
const TTL_MS = 30_000;
const [FIRST, SECOND, UNKNOWN] = ['127.0.0.2', '127.0.0.3', '127.0.0.4'];
const ACCEPTED = 200;
const FORBIDDEN = 403;
const CONFLICT = 409;

interface Protocol {
  register(at: Listeners, address: string, options?: object): Promise<number>;
  leave(at: Listeners, address: string): Promise<number>;
}

const restUrl = (at: Listeners) => `${at.http}/api/v1/services/web/instances/a`;
const REST: Protocol = {
  register: (at, from, options) =>
    send(restUrl(at), { method: 'PUT', from, body: { port: 80, ttlMs: TTL_MS, ...options } }),
  leave: (at, from) => send(restUrl(at), { method: 'DELETE', from }),
};

function statusOf(call: Promise<unknown>): Promise<number> {
  return call.then(
    () => ACCEPTED,
    (error: CallFailure) => (error.detail?.code === 'ID_IN_USE' ? CONFLICT : Promise.reject(error)),
  );
}

const GRPC: Protocol = {
  register: ({ channel }, address, options) => {
    const message = { service, id: 'a', address, port: 80, ttlMs: TTL_MS, ...options };
    return statusOf(callOn(channel, Catalog.RegisterTtl, message));
  },
  leave: ({ channel }, address) =>
    statusOf(callOn(channel, Catalog.DeregisterTtl, { service, id: 'a', address, port: 80 })),
};

const eurekaUrl = (at: Listeners) => `${at.eureka}/eureka/apps/WEB`;
const EUREKA: Protocol = {
  register: async (at, from) => {
    const leaseInfo = { durationInSecs: TTL_MS / 1_000 };
    const body = { instance: { instanceId: 'a', ipAddr: from, port: 80, leaseInfo } };
    const status = await send(eurekaUrl(at), { method: 'POST', from, body });
    return status === 204 ? ACCEPTED : status;
  },
  leave: (at, from) => send(`${eurekaUrl(at)}/a`, { method: 'DELETE', from }),
};

/** Starts three members. Successive calls of `nextMember` return their listeners round-robin. */
async function setUp() {
  const cluster = await startMembers(3);
  let turn = 0;
  const next = () => cluster.listeners[turn++ % cluster.listeners.length]!;
  const instances = async () =>
    (await callOn(next().channel, Catalog.Instances, { service })).instances;
  const healthy = async () =>
    (await instances())
      .filter(({ suspect, state }) => !suspect && state === toStateEnum('UP'))
      .map(({ address, port }) => `${address}:${port}`);
  /** Runs `action` every five seconds until slightly more than one TTL has passed. */
  const forOneTtl = async (act: () => Promise<unknown>) => {
    for (let ms = 0; ms <= TTL_MS; ms += 5_000) {
      await act();
      await cluster.time.advance(5_000);
    }
  };
  return { ...cluster, next, instances, healthy, forOneTtl };
}

describe.each([
  ['REST', REST],
  ['gRPC', GRPC],
])('a rejected %s registration', (_, { register }) => {
  test.each([
    ['the same TTL', TTL_MS],
    ['another TTL', 600_000],
  ])('a conflicting registration with %s does not renew the current one, and succeeds once that expires', async (_, ttlMs) => {
    const { next, healthy, forOneTtl } = await setUp();
    await register(next(), FIRST);
    const statuses: number[] = [];
    await forOneTtl(async () => statuses.push(await register(next(), SECOND, { ttlMs })));
    expect(statuses.slice(0, 3)).toEqual([CONFLICT, CONFLICT, CONFLICT]);
    expect(await register(next(), SECOND, { ttlMs })).toBe(ACCEPTED);
    expect(await healthy()).toEqual([`${SECOND}:80`]);
  });

  test("a conflicting registration opens no session and leaves the current owner's session unchanged", async () => {
    const { next } = await setUp();
    const sessions = async () =>
      (await callOn(next().channel, services.Sessions.List, {})).sessions;
    await register(next(), FIRST);
    const before = await sessions();
    expect(await register(next(), FIRST, { port: 81, ttlMs: 2_000 })).toBe(CONFLICT);
    expect(await sessions()).toEqual(before);
  });
});

describe.each([
  ['REST', REST],
  ['gRPC', GRPC],
  ['Eureka', EUREKA],
])('the former owner of a TTL registration in %s', (_, { register, leave }) => {
  test('a former owner cannot deregister the server that took over its ID, before or after a leader failover', async () => {
    const { next, healthy, stopLeader } = await setUp();
    await register(next(), FIRST);
    await register(next(), SECOND, { takeover: true });
    expect(await leave(next(), FIRST)).toBe(CONFLICT);
    await stopLeader();
    expect(await leave(next(), FIRST)).toBe(CONFLICT);
    expect(await healthy()).toEqual([`${SECOND}:80`]);
    expect(await leave(next(), SECOND)).toBe(ACCEPTED);
    expect(await healthy()).toEqual([]);
  });

  test('a former owner cannot deregister the server that replaced it while it was a suspect', async () => {
    const { next, instances, healthy, time, advanceUntil } = await setUp();
    const settings = { minimumHealthy: 50 };
    await callOn(next().channel, Catalog.SetService, { service, settings });
    await register(next(), FIRST);
    await time.advance(TTL_MS);
    await advanceUntil(async () => (await instances())[0]?.suspect === true);
    expect(await register(next(), SECOND)).toBe(ACCEPTED);
    expect(await leave(next(), FIRST)).toBe(CONFLICT);
    expect(await healthy()).toEqual([`${SECOND}:80`]);
  });
});

test('the former owner of a Eureka registration can neither renew its successor nor change its status', async () => {
  const { next, healthy, forOneTtl } = await setUp();
  const put = (path: string) => send(eurekaUrl(next()) + path, { method: 'PUT', from: FIRST });
  await EUREKA.register(next(), FIRST);
  await EUREKA.register(next(), SECOND);
  expect([await put('/a'), await put('/a/status?value=DOWN')]).toEqual([CONFLICT, CONFLICT]);
  expect(await healthy()).toEqual([`${SECOND}:80`]);
  await forOneTtl(() => put('/a'));
  expect(await healthy()).toEqual([]);
  // A Eureka client registers again when it receives 404.
  expect(await put('/a')).toBe(404);
});

test.each([
  ['REST', REST],
  ['Eureka', EUREKA],
])('the owner of a %s registration can deregister from a new source address', async (_, { register, leave }) => {
  const { next, healthy } = await setUp();
  await register(next(), FIRST);
  await register(next(), SECOND, { takeover: true });
  expect(await leave(next(), UNKNOWN)).toBe(ACCEPTED);
  expect(await healthy()).toEqual([]);
});

describe('a read-only client when roles are bound to IP addresses', () => {
  async function setUpRoles() {
    const cluster = await setUp();
    const { grpc } = cluster.listeners[0]!;
    await using founder = connect(grpc);
    const token = await founder.admin.access.createToken('ann', { roles: ['admin'] });
    await using admin = connect(grpc, { token });
    const { access } = admin.admin;
    await access.setRoles(`ip:${FIRST}`, ['service']);
    await access.setRoles('anonymous', ['caller']);
    await access.setMode('enforce', { allowUnauthenticatedPeers: true });
    return cluster;
  }

  test.each([
    ['REST', REST],
    ['Eureka', EUREKA],
  ])('a read-only client cannot remove a %s registration', async (_, { register, leave }) => {
    const { next, healthy } = await setUpRoles();
    await register(next(), FIRST);
    expect(await leave(next(), UNKNOWN)).toBe(FORBIDDEN);
    expect(await healthy()).toEqual([`${FIRST}:80`]);
    expect(await leave(next(), FIRST)).toBe(ACCEPTED);
  });

  test.each([TTL_MS, 600_000])('a read-only client cannot renew a registration with a TTL of %i ms', async (ttlMs) => {
    const { next, healthy, forOneTtl } = await setUpRoles();
    await REST.register(next(), FIRST);
    await forOneTtl(async () =>
      expect(await REST.register(next(), UNKNOWN, { address: FIRST, ttlMs })).toBe(FORBIDDEN),
    );
    expect(await healthy()).toEqual([]);
  });
});

describe('REST DELETE of an instance', () => {
  const remove = (at: Listeners, query: string) =>
    send(restUrl(at) + query, { method: 'DELETE', from: FIRST });

  test('DELETE with a port distinguishes two servers on the same host', async () => {
    const { next } = await setUp();
    await REST.register(next(), FIRST);
    await REST.register(next(), FIRST, { port: 81, takeover: true });
    expect(await remove(next(), '?port=80')).toBe(CONFLICT);
    expect(await remove(next(), `?address=${SECOND}&port=81`)).toBe(CONFLICT);
    expect(await remove(next(), `?address=${FIRST}&port=81`)).toBe(ACCEPTED);
  });

  test("DELETE from a former owner's address is accepted if the current owner also registered from there", async () => {
    const { next } = await setUp();
    await REST.register(next(), FIRST);
    await REST.register(next(), FIRST, { address: 'web.example.org', takeover: true });
    expect(await remove(next(), '')).toBe(ACCEPTED);
  });

  test('DELETE with a reason removes the instance regardless of its owner, and rejects a port parameter', async () => {
    const { next, healthy } = await setUp();
    await REST.register(next(), FIRST);
    await REST.register(next(), SECOND, { takeover: true });
    expect(await remove(next(), '?reason=broken&port=80')).toBe(400);
    expect(await remove(next(), '?reason=broken')).toBe(ACCEPTED);
    expect(await healthy()).toEqual([]);
  });
});

describe('Consul', () => {
  const agent = (at: Listeners, path: string, options: object) =>
    send(`${at.consul}/v1/agent/${path}`, { method: 'PUT', from: FIRST, ...options });
  const registration = (Port: number) => ({
    ID: 'a',
    Name: service,
    Port,
    Check: { TTL: '30s', Status: 'passing' },
  });

  test('a former Consul owner with a different token cannot renew, change or remove its successor', async () => {
    const { listeners, next, healthy, forOneTtl } = await setUp();
    const [former, successor] = await Promise.all(
      ['former', 'successor'].map(async (name) => {
        await using client = connect(listeners[0]!.grpc);
        const token = await client.admin.access.createToken(name, { roles: ['service'] });
        return { 'x-consul-token': token };
      }),
    );
    await agent(listeners[0]!, 'service/register', { headers: former, body: registration(80) });
    await agent(listeners[1]!, 'service/register', { headers: successor, body: registration(81) });
    // The first member still remembers the former registration.
    const pass = () => agent(listeners[0]!, 'check/pass/service:a', { headers: former });
    expect(await pass()).not.toBe(ACCEPTED);
    for (const path of ['check/fail/service:a', 'service/maintenance/a?enable=true'])
      expect(await agent(next(), path, { headers: former })).not.toBe(ACCEPTED);
    expect(await healthy()).toEqual([`${FIRST}:81`]);
    await agent(listeners[1]!, 'service/deregister/a', { headers: former });
    expect(await healthy()).toEqual([`${FIRST}:81`]);
    await forOneTtl(pass);
    expect(await healthy()).not.toContain(`${FIRST}:81`);
  });

  test('a Consul request from another host does not affect a registration with the same ID', async () => {
    const { next, healthy, forOneTtl } = await setUp();
    await agent(next(), 'service/register', { body: registration(80) });
    await agent(next(), 'service/deregister/a', { from: SECOND });
    expect(await healthy()).toEqual([`${FIRST}:80`]);
    await forOneTtl(() => agent(next(), 'check/pass/service:a', { from: SECOND }));
    expect(await healthy()).toEqual([]);
  });
});
