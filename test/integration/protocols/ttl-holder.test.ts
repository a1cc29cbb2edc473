/**
 * Tests that only the owner of a TTL registration can renew, change or remove it, in every
 * protocol.
 */
import { describe, expect, test } from 'vitest';
import { toStateEnum } from '../../../src/common/rpc/proto-conversions.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { connect } from '../../support/client/connect.js';
import { type Listeners, send, startMembers } from '../../support/protocols/all-protocols.js';
import { type CallFailure, callOn } from '../../support/protocols/grpc/harness.js';

const { Catalog } = services;
const service = 'web';
const TTL_MS = 30_000;
const [FIRST_HOST, SECOND_HOST, UNKNOWN_HOST] = ['127.0.0.2', '127.0.0.3', '127.0.0.4'];
const ACCEPTED = 200;
const FORBIDDEN = 403;
const CONFLICT = 409;

interface Protocol {
  register(listeners: Listeners, address: string, options?: object): Promise<number>;
  deregister(listeners: Listeners, address: string): Promise<number>;
}

const restUrl = (listeners: Listeners) => `${listeners.http}/api/v1/services/web/instances/a`;
const REST: Protocol = {
  register: (listeners, from, options) =>
    send(restUrl(listeners), {
      method: 'PUT',
      from,
      body: { port: 80, ttlMs: TTL_MS, ...options },
    }),
  deregister: (listeners, from) => send(restUrl(listeners), { method: 'DELETE', from }),
};

function toHttpStatus(call: Promise<unknown>): Promise<number> {
  return call.then(
    () => ACCEPTED,
    (error: CallFailure) => (error.detail?.code === 'ID_IN_USE' ? CONFLICT : Promise.reject(error)),
  );
}

const GRPC: Protocol = {
  register: ({ channel }, address, options) => {
    const message = { service, id: 'a', address, port: 80, ttlMs: TTL_MS, ...options };
    return toHttpStatus(callOn(channel, Catalog.RegisterTtl, message));
  },
  deregister: ({ channel }, address) =>
    toHttpStatus(callOn(channel, Catalog.DeregisterTtl, { service, id: 'a', address, port: 80 })),
};

const eurekaUrl = (listeners: Listeners) => `${listeners.eureka}/eureka/apps/WEB`;
const EUREKA: Protocol = {
  register: async (listeners, from) => {
    const leaseInfo = { durationInSecs: TTL_MS / 1_000 };
    const body = { instance: { instanceId: 'a', ipAddr: from, port: 80, leaseInfo } };
    const status = await send(eurekaUrl(listeners), { method: 'POST', from, body });
    return status === 204 ? ACCEPTED : status;
  },
  deregister: (listeners, from) => send(`${eurekaUrl(listeners)}/a`, { method: 'DELETE', from }),
};

/** Starts three members. Successive calls of `nextMember` return their listeners round-robin. */
async function setUp() {
  const cluster = await startMembers(3);
  let callCount = 0;
  const nextMember = () => cluster.listeners[callCount++ % cluster.listeners.length]!;
  const instances = async () =>
    (await callOn(nextMember().channel, Catalog.Instances, { service })).instances;
  const healthyAddresses = async () =>
    (await instances())
      .filter(({ suspect, state }) => !suspect && state === toStateEnum('UP'))
      .map(({ address, port }) => `${address}:${port}`);
  /** Runs `action` every five seconds until slightly more than one TTL has passed. */
  const repeatForOneTtl = async (action: () => Promise<unknown>) => {
    for (let ms = 0; ms <= TTL_MS; ms += 5_000) {
      await action();
      await cluster.time.advance(5_000);
    }
  };
  return { ...cluster, nextMember, instances, healthyAddresses, repeatForOneTtl };
}

describe.each([
  ['REST', REST],
  ['gRPC', GRPC],
])('a rejected %s registration', (_, { register }) => {
  test.each([
    ['the same TTL', TTL_MS],
    ['another TTL', 600_000],
  ])(
    'a rejected registration of a taken ID with %s does not renew the existing instance, and succeeds once that instance expires',
    async (_, ttlMs) => {
      const { nextMember, healthyAddresses, repeatForOneTtl } = await setUp();
      await register(nextMember(), FIRST_HOST);
      const statuses: number[] = [];
      await repeatForOneTtl(async () =>
        statuses.push(await register(nextMember(), SECOND_HOST, { ttlMs })),
      );
      expect(statuses.slice(0, 3)).toEqual([CONFLICT, CONFLICT, CONFLICT]);
      expect(await register(nextMember(), SECOND_HOST, { ttlMs })).toBe(ACCEPTED);
      expect(await healthyAddresses()).toEqual([`${SECOND_HOST}:80`]);
    },
  );

  test("a conflicting registration opens no session and leaves the current owner's session unchanged", async () => {
    const { nextMember } = await setUp();
    const sessions = async () =>
      (await callOn(nextMember().channel, services.Sessions.List, {})).sessions;
    await register(nextMember(), FIRST_HOST);
    const before = await sessions();
    expect(await register(nextMember(), FIRST_HOST, { port: 81, ttlMs: 2_000 })).toBe(CONFLICT);
    expect(await sessions()).toEqual(before);
  });
});

describe.each([
  ['REST', REST],
  ['gRPC', GRPC],
  ['Eureka', EUREKA],
])('the former owner of a TTL registration in %s', (_, { register, deregister }) => {
  test('a former owner cannot deregister the server that took over its ID, before or after a leader failover', async () => {
    const { nextMember, healthyAddresses, stopLeader } = await setUp();
    await register(nextMember(), FIRST_HOST);
    await register(nextMember(), SECOND_HOST, { takeover: true });
    expect(await deregister(nextMember(), FIRST_HOST)).toBe(CONFLICT);
    await stopLeader();
    expect(await deregister(nextMember(), FIRST_HOST)).toBe(CONFLICT);
    expect(await healthyAddresses()).toEqual([`${SECOND_HOST}:80`]);
    expect(await deregister(nextMember(), SECOND_HOST)).toBe(ACCEPTED);
    expect(await healthyAddresses()).toEqual([]);
  });

  test('a server whose registration timed out cannot deregister the new server that took over its ID', async () => {
    const { nextMember, instances, healthyAddresses, time, advanceUntil } = await setUp();
    const settings = { minimumHealthy: 50 };
    await callOn(nextMember().channel, Catalog.SetService, { service, settings });
    await register(nextMember(), FIRST_HOST);
    await time.advance(TTL_MS);
    await advanceUntil(async () => (await instances())[0]?.suspect === true);
    expect(await register(nextMember(), SECOND_HOST)).toBe(ACCEPTED);
    expect(await deregister(nextMember(), FIRST_HOST)).toBe(CONFLICT);
    expect(await healthyAddresses()).toEqual([`${SECOND_HOST}:80`]);
  });
});

test("a Eureka client whose instance ID was taken over can neither renew the new instance's lease nor change its status", async () => {
  const { nextMember, healthyAddresses, repeatForOneTtl } = await setUp();
  const put = (path: string) =>
    send(eurekaUrl(nextMember()) + path, { method: 'PUT', from: FIRST_HOST });
  await EUREKA.register(nextMember(), FIRST_HOST);
  await EUREKA.register(nextMember(), SECOND_HOST);
  expect([await put('/a'), await put('/a/status?value=DOWN')]).toEqual([CONFLICT, CONFLICT]);
  expect(await healthyAddresses()).toEqual([`${SECOND_HOST}:80`]);
  await repeatForOneTtl(() => put('/a'));
  expect(await healthyAddresses()).toEqual([]);
  // A Eureka client registers again when it receives 404.
  expect(await put('/a')).toBe(404);
});

test.each([
  ['REST', REST],
  ['Eureka', EUREKA],
])(
  'the owner of a %s registration can deregister from a new source address',
  async (_, { register, deregister }) => {
    const { nextMember, healthyAddresses } = await setUp();
    await register(nextMember(), FIRST_HOST);
    await register(nextMember(), SECOND_HOST, { takeover: true });
    expect(await deregister(nextMember(), UNKNOWN_HOST)).toBe(ACCEPTED);
    expect(await healthyAddresses()).toEqual([]);
  },
);

describe('a read-only client when roles are bound to IP addresses', () => {
  async function setUpRoles() {
    const cluster = await setUp();
    const { grpc } = cluster.listeners[0]!;
    await using bootstrapClient = connect(grpc);
    const token = await bootstrapClient.admin.access.createToken('ann', { roles: ['admin'] });
    await using admin = connect(grpc, { token });
    const { access } = admin.admin;
    await access.setRoles(`ip:${FIRST_HOST}`, ['service']);
    await access.setRoles('anonymous', ['caller']);
    await access.setMode('enforce', { allowUnauthenticatedPeers: true });
    return cluster;
  }

  test.each([
    ['REST', REST],
    ['Eureka', EUREKA],
  ])('a read-only client cannot remove a %s registration', async (_, { register, deregister }) => {
    const { nextMember, healthyAddresses } = await setUpRoles();
    await register(nextMember(), FIRST_HOST);
    expect(await deregister(nextMember(), UNKNOWN_HOST)).toBe(FORBIDDEN);
    expect(await healthyAddresses()).toEqual([`${FIRST_HOST}:80`]);
    expect(await deregister(nextMember(), FIRST_HOST)).toBe(ACCEPTED);
  });

  test.each([TTL_MS, 600_000])(
    'a read-only client cannot renew a registration with a TTL of %i ms',
    async (ttlMs) => {
      const { nextMember, healthyAddresses, repeatForOneTtl } = await setUpRoles();
      await REST.register(nextMember(), FIRST_HOST);
      await repeatForOneTtl(async () =>
        expect(
          await REST.register(nextMember(), UNKNOWN_HOST, { address: FIRST_HOST, ttlMs }),
        ).toBe(FORBIDDEN),
      );
      expect(await healthyAddresses()).toEqual([]);
    },
  );
});

describe('REST DELETE of an instance', () => {
  const remove = (listeners: Listeners, query: string) =>
    send(restUrl(listeners) + query, { method: 'DELETE', from: FIRST_HOST });

  test('DELETE with a port distinguishes two servers on the same host', async () => {
    const { nextMember } = await setUp();
    await REST.register(nextMember(), FIRST_HOST);
    await REST.register(nextMember(), FIRST_HOST, { port: 81, takeover: true });
    expect(await remove(nextMember(), '?port=80')).toBe(CONFLICT);
    expect(await remove(nextMember(), `?address=${SECOND_HOST}&port=81`)).toBe(CONFLICT);
    expect(await remove(nextMember(), `?address=${FIRST_HOST}&port=81`)).toBe(ACCEPTED);
  });

  test('a REST DELETE is accepted from the host that sent the current registration, even if a previous owner used that host', async () => {
    const { nextMember } = await setUp();
    await REST.register(nextMember(), FIRST_HOST);
    await REST.register(nextMember(), FIRST_HOST, { address: 'web.example.org', takeover: true });
    expect(await remove(nextMember(), '')).toBe(ACCEPTED);
  });

  test('DELETE with a reason removes the instance regardless of its owner, and rejects a port parameter', async () => {
    const { nextMember, healthyAddresses } = await setUp();
    await REST.register(nextMember(), FIRST_HOST);
    await REST.register(nextMember(), SECOND_HOST, { takeover: true });
    expect(await remove(nextMember(), '?reason=broken&port=80')).toBe(400);
    expect(await remove(nextMember(), '?reason=broken')).toBe(ACCEPTED);
    expect(await healthyAddresses()).toEqual([]);
  });
});

describe('Consul', () => {
  const callAgent = (listeners: Listeners, path: string, options: object) =>
    send(`${listeners.consul}/v1/agent/${path}`, { method: 'PUT', from: FIRST_HOST, ...options });
  const registration = (Port: number) => ({
    ID: 'a',
    Name: service,
    Port,
    Check: { TTL: '30s', Status: 'passing' },
  });

  test('a Consul client whose service ID was taken over with another token cannot renew, change or remove the new instance', async () => {
    const { listeners, nextMember, healthyAddresses, repeatForOneTtl } = await setUp();
    const [former, successor] = await Promise.all(
      ['former', 'successor'].map(async (name) => {
        await using client = connect(listeners[0]!.grpc);
        const token = await client.admin.access.createToken(name, { roles: ['service'] });
        return { 'x-consul-token': token };
      }),
    );
    await callAgent(listeners[0]!, 'service/register', { headers: former, body: registration(80) });
    await callAgent(listeners[1]!, 'service/register', {
      headers: successor,
      body: registration(81),
    });
    const passCheck = () => callAgent(listeners[0]!, 'check/pass/service:a', { headers: former });
    expect(await passCheck()).not.toBe(ACCEPTED);
    for (const path of ['check/fail/service:a', 'service/maintenance/a?enable=true'])
      expect(await callAgent(nextMember(), path, { headers: former })).not.toBe(ACCEPTED);
    expect(await healthyAddresses()).toEqual([`${FIRST_HOST}:81`]);
    await callAgent(listeners[1]!, 'service/deregister/a', { headers: former });
    expect(await healthyAddresses()).toEqual([`${FIRST_HOST}:81`]);
    await repeatForOneTtl(passCheck);
    expect(await healthyAddresses()).not.toContain(`${FIRST_HOST}:81`);
  });

  test('a Consul request from another host does not affect a registration with the same ID', async () => {
    const { nextMember, healthyAddresses, repeatForOneTtl } = await setUp();
    await callAgent(nextMember(), 'service/register', { body: registration(80) });
    await callAgent(nextMember(), 'service/deregister/a', { from: SECOND_HOST });
    expect(await healthyAddresses()).toEqual([`${FIRST_HOST}:80`]);
    await repeatForOneTtl(() =>
      callAgent(nextMember(), 'check/pass/service:a', { from: SECOND_HOST }),
    );
    expect(await healthyAddresses()).toEqual([]);
  });
});
