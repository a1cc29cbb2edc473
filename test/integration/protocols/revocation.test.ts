/**
 * Tests how quickly instances are deregistered after the client that registered them loses access,
 * for every registration method.
 */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import { Metadata } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Mirror } from '../../../src/cli/commands/mirror/reconciler.js';
import type { MirrorSource } from '../../../src/cli/commands/mirror/source-interface.js';
import { createProgram } from '../../../src/cli/program.js';
import type { Client } from '../../../src/client/index.js';
import { applySpecDefaults } from '../../../src/common/catalog/registration-spec.js';
import { TOKEN_EXPIRED } from '../../../src/common/model/audit-records.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { connect } from '../../support/client/connect.js';
import { type Listeners, send, startMembers } from '../../support/protocols/all-protocols.js';
import { serve } from '../../support/protocols/consul/checks.js';
import { callOn } from '../../support/protocols/grpc/harness.js';
import {
  auth,
  create,
  ZooKeeperWireClient,
} from '../../support/protocols/zookeeper/wire-client.js';
import { AUDIENCE, TestIssuer } from '../../support/security/issuer.js';

const { Catalog } = services;
const MAX_REMOVAL_MS = 5_000;
/** TTL far above `MAX_REMOVAL_MS`, so that no instance is removed because it timed out. */
const TTL_MS = 600_000;
const service = 'web';
const WEB = { service, id: 'a', address: '10.0.0.1', port: 80 };
const ZOOKEEPER_USER = `digest:web:${createHash('sha1').update('web:secret').digest('base64')}`;
const EPHEMERAL = 1;
const HOUR_MS = 3_600_000;
const ALLOW_DEREGISTRATIONS = { allowDeregistrations: true };

async function setUp(roles = ['registrar']) {
  const cluster = await startMembers(1);
  const listeners = cluster.listeners[0]!;
  await using bootstrapClient = connect(listeners.grpc);
  const admin = connectWithToken(
    listeners,
    await bootstrapClient.admin.access.createToken('ann', { roles: ['admin'] }),
  );
  const { access } = admin.admin;
  await access.setRole('registrar', ['register web', 'read /services']);
  const token = await access.createToken('web', { roles });
  await access.setRoles(ZOOKEEPER_USER, roles);
  await access.setMode('enforce', { ...ALLOW_DEREGISTRATIONS, allowUnauthenticatedPeers: true });
  const instances = async () => (await admin.instances(service)).instances;
  const waitUntilUp = () =>
    cluster.advanceUntil(async () => (await instances())[0]?.state === 'UP');
  const waitUntilDeregistered = () =>
    cluster.advanceUntil(async () => (await instances()).length === 0);
  return {
    ...cluster,
    listeners,
    admin,
    access,
    token,
    instances,
    waitUntilUp,
    waitUntilDeregistered,
  };
}

type Context = Awaited<ReturnType<typeof setUp>>;
type Register = (context: Context) => Promise<unknown>;

function connectWithToken(at: Listeners, token: string): Client {
  const client = connect(at.grpc, { token });
  onTestFinished(() => client.close());
  return client;
}

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

function registerViaRest({ listeners, token }: Context, fields: object = {}) {
  const body = { ...WEB, ttlMs: TTL_MS, ...fields };
  const url = `${listeners.http}/api/v1/services/web/instances/a`;
  return send(url, { method: 'PUT', headers: bearer(token), body });
}

function registerViaConsul({ listeners, token }: Context, Check?: object) {
  const headers = { 'x-consul-token': token };
  const body = { Name: service, Port: 80, Check };
  return send(`${listeners.consul}/v1/agent/service/register`, { method: 'PUT', headers, body });
}

/**
 * Returns a function that registers through Consul with an HTTP or TCP check. The check starts as
 * critical, so once the instance is UP, the member has run the check and updated the instance.
 */
function withConsulCheck(kind: 'HTTP' | 'TCP'): Register {
  return async (context) => {
    const { port } = await serve((_, response) => response.end());
    const target = `${kind === 'HTTP' ? 'http://' : ''}127.0.0.1:${port}`;
    await registerViaConsul(context, { [kind]: target, Interval: '60s' });
  };
}

async function registerListedSuspect(context: Context): Promise<void> {
  await context.admin.admin.setService(service, { minimumHealthy: 50 });
  await registerViaRest(context, { ttlMs: 2_000 });
  await context.advanceUntil(async () => (await context.instances())[0]?.suspect === true);
}

async function registerHttpCheckSuspect(context: Context): Promise<void> {
  await context.admin.admin.setService(service, { minimumHealthy: 50 });
  let isResponding = true;
  const { port } = await serve((_, response) => isResponding && response.end());
  await registerViaConsul(context, {
    HTTP: `http://127.0.0.1:${port}`,
    Interval: '1s',
    Timeout: '300ms',
  });
  await context.waitUntilUp();
  isResponding = false;
  await context.advanceUntil(async () => (await context.instances())[0]?.suspect === true);
}

function muteOutput(): void {
  for (const stream of [process.stdout, process.stderr]) {
    const spy = vi.spyOn(stream, 'write').mockImplementation((_, ...rest) => {
      for (const callback of rest) if (typeof callback === 'function') callback();
      return true;
    });
    onTestFinished(() => spy.mockRestore());
  }
}

async function registerViaCli({ listeners, token }: Context): Promise<void> {
  const { port } = await serve((_, response) => response.end());
  muteOutput();
  vi.stubEnv('ROLLCALL_TOKEN', token);
  const existingListeners = process.listeners('SIGTERM');
  const args =
    `register web --port ${port} --address 127.0.0.1 --endpoints ${listeners.grpc}`.split(' ');
  const finished = (await createProgram(args)).parseAsync(args, { from: 'user' }).catch(() => {});
  onTestFinished(async () => {
    for (const stop of process.listeners('SIGTERM'))
      if (!existingListeners.includes(stop)) stop('SIGTERM');
    await finished;
    vi.unstubAllEnvs();
  });
}

async function registerViaStream({ listeners, token }: Context): Promise<void> {
  const { path, requestSerialize, responseDeserialize } = Catalog.RegisterStream;
  const metadata = Metadata.fromHttp2Headers(bearer(token));
  const call = listeners.channel.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    WEB,
    metadata,
  );
  await once(call, 'data');
  call.on('error', () => {});
}

async function mirror({ listeners, token }: Context): Promise<void> {
  muteOutput();
  const instances = [applySpecDefaults({ ...WEB, registeredAt: 1 })];
  const source: MirrorSource = {
    name: 'other',
    graceMs: 0,
    async *watch(signal) {
      yield () => ({ instances, unusable: [], identity: 'anonymous' });
      await once(signal, 'abort');
    },
  };
  const stop = new AbortController();
  const finished = new Mirror(connectWithToken(listeners, token), source, 'other')
    .run(stop.signal)
    .catch(() => {});
  onTestFinished(() => {
    stop.abort();
    return finished;
  });
}

async function registerViaZooKeeper({ listeners, time }: Context): Promise<void> {
  // Wait for the member's first periodic check after the rule change, because it closes ZooKeeper
  // connections that have not authenticated yet.
  await time.advance(1_000);
  const zkClient = await ZooKeeperWireClient.begin(listeners.zookeeper);
  onTestFinished(() => zkClient.close());
  await zkClient.do(...auth('digest', 'web:secret'));
  for (const path of ['/services', '/services/web']) await zkClient.do(...create(path));
  await zkClient.do(...create('/services/web/a', JSON.stringify(WEB), EPHEMERAL));
}

const TTL_METHODS: Readonly<Record<string, Register>> = {
  RegisterTtl: ({ listeners, token }) =>
    callOn(listeners.channel, Catalog.RegisterTtl, { ...WEB, ttlMs: TTL_MS }, bearer(token)),
  REST: (context) => registerViaRest(context),
  Eureka: ({ listeners, token }) => {
    const body = { instance: { instanceId: 'a', ipAddr: WEB.address, port: 80 } };
    return send(`${listeners.eureka}/eureka/apps/WEB`, {
      method: 'POST',
      headers: bearer(token),
      body,
    });
  },
  'listed suspect': registerListedSuspect,
};

const MANAGED_METHODS: Readonly<Record<string, Register>> = {
  'Consul without a check': (context) => registerViaConsul(context),
  'Consul TTL check': (context) => registerViaConsul(context, { TTL: '10m', Status: 'passing' }),
  'Consul HTTP check': withConsulCheck('HTTP'),
  'Consul TCP check': withConsulCheck('TCP'),
  'listed suspect of an HTTP check': registerHttpCheckSuspect,
};

const CONNECTIONLESS_METHODS = { ...TTL_METHODS, ...MANAGED_METHODS };

const TOKEN_METHODS: Readonly<Record<string, Register>> = {
  SDK: ({ listeners, token }) =>
    connectWithToken(listeners, token).register(service, { address: WEB.address, port: 80 }),
  'rollcall register': registerViaCli,
  RegisterStream: registerViaStream,
  mirror,
  ...CONNECTIONLESS_METHODS,
};

async function expectDeregistered(context: Context): Promise<void> {
  const elapsedMs = await context.waitUntilDeregistered();
  expect(elapsedMs).toBeLessThanOrEqual(MAX_REMOVAL_MS);
  await context.time.advance(MAX_REMOVAL_MS);
  expect(await context.instances()).toEqual([]);
}

test.each(Object.entries(TOKEN_METHODS))(
  'an instance registered through %s is deregistered when its token is revoked',
  async (_, register) => {
    const context = await setUp();
    await register(context);
    await context.waitUntilUp();
    await context.access.remove('token', 'web', ALLOW_DEREGISTRATIONS);
    await expectDeregistered(context);
  },
);

test('an instance registered through ZooKeeper is deregistered when its user is revoked', async () => {
  const context = await setUp();
  await registerViaZooKeeper(context);
  await context.waitUntilUp();
  await context.access.remove('holder', ZOOKEEPER_USER, ALLOW_DEREGISTRATIONS);
  await expectDeregistered(context);
});

describe.each(Object.entries(CONNECTIONLESS_METHODS))(
  'an instance registered without a connection (%s)',
  (_, register) => {
    test('an instance is deregistered when its token loses the role', async () => {
      const context = await setUp();
      await register(context);
      await context.waitUntilUp();
      await context.access.setRoles('token:web', ['caller'], ALLOW_DEREGISTRATIONS);
      await expectDeregistered(context);
    });

    test('an instance is deregistered when its token is replaced without an overlap period', async () => {
      const context = await setUp();
      await register(context);
      await context.waitUntilUp();
      await context.access.createToken('web', { roles: ['registrar'] });
      await expectDeregistered(context);
    });
  },
);

/** Gives the token `web` an expiry, and returns a function that advances the clock to it. */
async function scheduleExpiry({ time, access }: Context): Promise<() => Promise<void>> {
  const expiresAt = time.wallMs() + 10_000;
  const ttlMs = expiresAt - Date.now();
  await access.createToken('web', { roles: ['registrar'], ttlMs, overlapMs: HOUR_MS });
  return () => time.advance(expiresAt - time.wallMs());
}

test.each(Object.entries(TTL_METHODS))(
  'a TTL registration (%s) is deregistered when its token expires, and not before',
  async (_, register) => {
    const context = await setUp();
    await register(context);
    await context.waitUntilUp();
    const expire = await scheduleExpiry(context);
    await context.time.advance(5_000);
    expect(await context.instances()).toHaveLength(1);
    await expire();
    await expectDeregistered(context);
    const departures = await context.admin.admin.departures(service);
    expect(departures.at(-1)).toMatchObject({ actorReason: TOKEN_EXPIRED });
  },
);

test.each(Object.entries(MANAGED_METHODS))(
  'a managed instance (%s) outlasts the expiry of its token, but not its removal',
  async (_, register) => {
    const context = await setUp();
    await register(context);
    await context.waitUntilUp();
    await (await scheduleExpiry(context))();
    await context.time.advance(MAX_REMOVAL_MS);
    expect(await context.instances()).toMatchObject([{ state: 'UP' }]);
    await context.access.remove('token', 'web', ALLOW_DEREGISTRATIONS);
    await expectDeregistered(context);
  },
);

test.each([
  ['agent/service/register', { Name: service, Port: 80 }],
  [
    'catalog/register',
    { Node: 'db', Address: '10.0.0.1', Service: { Service: service, Port: 80 } },
  ],
])(
  'another token can replace a service through %s once its token has expired',
  async (path, body) => {
    const context = await setUp();
    const { listeners, access, time, instances } = context;
    const url = `http://${listeners.consul}/v1/${path}`;
    const registerWith = async (token: string) =>
      (await fetch(url, { method: 'PUT', headers: bearer(token), body: JSON.stringify(body) }))
        .status;
    const nextToken = await access.createToken('next', { roles: ['registrar'] });
    const ttlMs = time.wallMs() + 10_000 - Date.now();
    const token = await access.createToken('web', { roles: ['registrar'], ttlMs });
    expect(await registerWith(token)).toBe(200);
    expect(await registerWith(nextToken)).toBe(403);
    await time.advance(10_000 + MAX_REMOVAL_MS);
    expect(await instances()).toHaveLength(1);
    expect(await registerWith(token)).toBe(403);
    expect(await registerWith(nextToken)).toBe(200);
    await access.remove('token', 'web');
    await time.advance(MAX_REMOVAL_MS);
    expect(await instances()).toMatchObject([{ state: 'UP' }]);
  },
);

test('an instance is deregistered when its session resumes with a JWT that has lost the group', async () => {
  const context = await setUp();
  const { admin, access, listeners, time, instances } = context;
  const issuer = await TestIssuer.start();
  onTestFinished(() => issuer.stop());
  const keys = JSON.stringify(issuer.keys);
  const rule = { issuer: issuer.url, audience: AUDIENCE, groupsClaim: 'groups', keys };
  await access.setIssuer('corp', rule);
  await access.setRoles('group:corp:team', ['registrar']);
  await access.setRoles('group:corp:all', ['caller']);
  const exp = Math.ceil(time.wallMs() / 1000) + 1;
  let token = await issuer.sign({ sub: 'ann', groups: ['team', 'all'], exp });
  const client = connect(listeners.grpc, { token: () => token });
  onTestFinished(() => client.close());
  await client.register(service, { address: WEB.address, port: 80 }, { sessionTimeoutMs: TTL_MS });
  token = await issuer.sign({ sub: 'ann', groups: ['all'] });
  // Members accept a JWT for 30 s after its expiry.
  await time.advance(32_000);
  await context.waitUntilDeregistered();
  expect(await admin.admin.departures(service)).toMatchObject([{ reason: 'revoked' }]);
  await time.advance(MAX_REMOVAL_MS);
  expect(await instances()).toEqual([]);
});

test("a health-checked instance registered with a replaced token's new secret survives a later rotation", async () => {
  const context = await setUp();
  const { access, time, instances } = context;
  const token = await access.createToken('web', { roles: ['registrar'] });
  await withConsulCheck('HTTP')({ ...context, token });
  await context.waitUntilUp();
  await access.createToken('web', { roles: ['registrar'], overlapMs: 1 });
  await time.advance(2 * MAX_REMOVAL_MS);
  expect(await instances()).toMatchObject([{ state: 'UP' }]);
});

test('a timed-out instance is never listed again once the token it registered with was replaced as leaked, even after a later rotation', async () => {
  const context = await setUp();
  const { admin, access, time, instances, advanceUntil } = context;
  await admin.admin.setService(service, { minimumHealthy: 50 });
  const otherRegistrations = await Promise.all(
    ['b', 'c'].map((id) => admin.register(service, { address: '10.0.0.2', port: 80 }, { id })),
  );
  await registerViaRest(context, { ttlMs: 2_000 });
  await advanceUntil(async () => (await instances()).length === 2);
  await access.createToken('web', { roles: ['registrar'] });
  await access.createToken('web', { roles: ['registrar'], overlapMs: HOUR_MS });
  await time.advanceUntil(Promise.all(otherRegistrations.map((other) => other.close())));
  await time.advance(MAX_REMOVAL_MS);
  expect(await instances()).toEqual([]);
});

test('a Consul registration is rejected with 403 if its token is replaced before the request body arrives', async () => {
  const { listeners, token, access, instances } = await setUp();
  const headers = { 'x-consul-token': token, expect: '100-continue' };
  const url = `http://${listeners.consul}/v1/agent/service/register`;
  const pendingRequest = request(url, { method: 'PUT', headers, agent: false });
  await once(pendingRequest, 'continue');
  await access.createToken('web', { roles: ['registrar'] });
  pendingRequest.end(JSON.stringify({ Name: service, Port: 80, Check: { TCP: '127.0.0.1:1' } }));
  const [response] = await once(pendingRequest, 'response');
  expect(response.resume().statusCode).toBe(403);
  expect(await instances()).toEqual([]);
});

test('a TTL registration stays exactly until its token expires, even if the clock was once far ahead', async () => {
  const context = await setUp();
  const { admin, access, time, instances } = context;
  const token = await access.createToken('web', { roles: ['registrar'], ttlMs: 30_000 });
  // Log timestamps never decrease, so they stay in the future after the clock is corrected.
  const wrongClock = vi.spyOn(time, 'wallMs').mockReturnValue(time.wallMs() + 2 * HOUR_MS);
  await admin.put('/written', 'x');
  await time.advance(500);
  wrongClock.mockRestore();
  await registerViaRest({ ...context, token });
  await context.waitUntilUp();
  await access.setRole('unrelated', ['read /config']);
  await time.advance(MAX_REMOVAL_MS);
  expect(await instances()).toMatchObject([{ state: 'UP' }]);
  await time.advance(30_000);
  expect(await instances()).toEqual([]);
});

test('a TTL registration is deregistered when its token expires, even after the clock was set back', async () => {
  const context = await setUp();
  const { access, time, instances } = context;
  const token = await access.createToken('web', { roles: ['registrar'], ttlMs: 30_000 });
  const wrongClock = vi.spyOn(time, 'wallMs').mockReturnValue(time.wallMs() + HOUR_MS);
  await time.advance(500);
  wrongClock.mockRestore();
  await registerViaRest({ ...context, token });
  await context.waitUntilUp();
  await time.advance(30_000 + MAX_REMOVAL_MS);
  expect(await instances()).toEqual([]);
});

test('a health-checked instance is deregistered when its token is revoked, even if a wildcard binding gives all tokens the role', async () => {
  const context = await setUp();
  await context.access.setRoles('token:*', ['registrar']);
  await withConsulCheck('HTTP')(context);
  await context.waitUntilUp();
  await context.access.remove('token', 'web', ALLOW_DEREGISTRATIONS);
  await expectDeregistered(context);
});

test('a static instance stays registered after its token is revoked', async () => {
  const { listeners, token, access, time, instances } = await setUp(['operator']);
  await callOn(listeners.channel, Catalog.Register, { ...WEB, static: true }, bearer(token));
  await access.remove('token', 'web', ALLOW_DEREGISTRATIONS);
  await time.advance(2 * MAX_REMOVAL_MS);
  expect(await instances()).toMatchObject([{ state: 'UP' }]);
});

test("a Consul health check forged into the tags of another client's instance is never run", async () => {
  const context = await setUp();
  const { admin, instances, time } = context;
  let probes = 0;
  const { port } = await serve((_, response) => response.end(String(++probes)));
  await registerViaRest(context, { state: 'DOWN', ttlMs: 30_000 });
  const path = '/services/web/a';
  const check = { http: `http://127.0.0.1:${port}`, everyMs: 1_000, withinMs: 1_000 };
  const tag = { id: 'a', from: '127.0.0.1', tags: [], meta: [], by: 'token:web', probes: [check] };
  const data = JSON.parse(Buffer.from((await admin.get(path))!.data).toString());
  await admin.set(path, JSON.stringify({ ...data, tags: { consul: JSON.stringify(tag) } }));
  await time.advance(5_000);
  expect(await instances()).toMatchObject([{ state: 'DOWN' }]);
  await time.advance(31_000);
  expect([await instances(), probes]).toEqual([[], 0]);
});
