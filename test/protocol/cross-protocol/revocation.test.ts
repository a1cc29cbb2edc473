/**
 * Tests how quickly instances are deregistered after the client that registered them loses access,
 * for every registration method.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import { Metadata } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { applySpecDefaults } from '../../../src/catalog/spec.js';
import { Mirror } from '../../../src/cli/commands/mirror/mirror.js';
import type { MirrorSource } from '../../../src/cli/commands/mirror/source.js';
import { createProgram } from '../../../src/cli/program.js';
import type { Client } from '../../../src/client/index.js';
import { TOKEN_EXPIRED } from '../../../src/model/audit-records.js';
import { services } from '../../../src/rpc/definitions.js';
import { connect } from '../../support/client.js';
import { type Listeners, send, startMembers } from '../../support/protocols/all-protocols.js';
import { serve } from '../../support/protocols/consul/checks.js';
import { callOn } from '../../support/protocols/grpc/harness.js';
import { auth, create, ZooKeeperWireClient } from '../../support/protocols/zookeeper/talk.js';

const { Catalog } = services;
const GOAL_MS = 5_000;
/** TTL far above `MAX_REMOVAL_MS`, so that no instance is removed because it timed out. */
const TTL_MS = 600_000;
const service = 'web';
const WEB = { service, id: 'a', address: '10.0.0.1', port: 80 };
const ZOOKEEPER_USER = `digest:web:${createHash('sha1').update('web:secret').digest('base64')}`;
const EPHEMERAL = 1;
const HOUR_MS = 3_600_000;
const FORCED = { allowDeregistrations: true };

async function setUp(roles = ['registrar']) {
  const cluster = await startMembers(1);
  const listeners = cluster.listeners[0]!;
  await using founder = connect(listeners.grpc);
  const admin = clientOf(
    listeners,
    await founder.admin.access.createToken('ann', { roles: ['admin'] }),
  );
  const { access } = admin.admin;
  await access.setRole('registrar', ['register web', 'read /services']);
  const token = await access.createToken('web', { roles });
  await access.setRoles(ZOOKEEPER_USER, roles);
  await access.setMode('enforce', { ...FORCED, allowUnauthenticatedPeers: true });
  const instances = async () => (await admin.instances(service)).instances;
  const untilUp = () => cluster.advanceUntil(async () => (await instances())[0]?.state === 'UP');
  const untilGone = () => cluster.advanceUntil(async () => (await instances()).length === 0);
  return { ...cluster, listeners, admin, access, token, instances, untilUp, untilGone };
}

type Context = Awaited<ReturnType<typeof setUp>>;
type Register = (context: Context) => Promise<unknown>;

function clientOf(at: Listeners, token: string): Client {
  const client = connect(at.grpc, { token });
  onTestFinished(() => client.close());
  return client;
}

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

function rest({ listeners, token }: Context, fields: object = {}) {
  const body = { ...WEB, ttlMs: TTL_MS, ...fields };
  const url = `${listeners.http}/api/v1/services/web/instances/a`;
  return send(url, { method: 'PUT', headers: bearer(token), body });
}

function consul({ listeners, token }: Context, Check?: object) {
  const headers = { 'x-consul-token': token };
  const body = { Name: service, Port: 80, Check };
  return send(`${listeners.consul}/v1/agent/service/register`, { method: 'PUT', headers, body });
}

/**
 * Registers through Consul with an HTTP or TCP check. The check starts as critical, so an instance
 * that is UP has been rewritten by the member.
 */
function consulChecked(kind: 'HTTP' | 'TCP'): Register {
  return async (context) => {
    const { port } = await serve((_, response) => response.end());
    const target = `${kind === 'HTTP' ? 'http://' : ''}127.0.0.1:${port}`;
    await consul(context, { [kind]: target, Interval: '60s' });
  };
}

async function listedSuspect(context: Context): Promise<void> {
  await context.admin.admin.setService(service, { minimumHealthy: 50 });
  await rest(context, { ttlMs: 2_000 });
  await context.advanceUntil(async () => (await context.instances())[0]?.suspect === true);
}

async function probeSuspect(context: Context): Promise<void> {
  await context.admin.admin.setService(service, { minimumHealthy: 50 });
  let isResponding = true;
  const { port } = await serve((_, response) => isResponding && response.end());
  await consul(context, { HTTP: `http://127.0.0.1:${port}`, Interval: '1s', Timeout: '300ms' });
  await context.untilUp();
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

async function commandLine({ listeners, token }: Context): Promise<void> {
  const { port } = await serve((_, response) => response.end());
  muteOutput();
  vi.stubEnv('ROLLCALL_TOKEN', token);
  const others = process.listeners('SIGTERM');
  const words =
    `register web --port ${port} --address 127.0.0.1 --endpoints ${listeners.grpc}`.split(' ');
  const ended = (await createProgram(words)).parseAsync(words, { from: 'user' }).catch(() => {});
  onTestFinished(async () => {
    for (const stop of process.listeners('SIGTERM')) if (!others.includes(stop)) stop('SIGTERM');
    await ended;
    vi.unstubAllEnvs();
  });
}

async function hold({ listeners, token }: Context): Promise<void> {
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
      yield () => ({ instances, unusable: [] });
      await once(signal, 'abort');
    },
  };
  const stop = new AbortController();
  const ended = new Mirror(clientOf(listeners, token), source, 'other')
    .run(stop.signal)
    .catch(() => {});
  onTestFinished(() => {
    stop.abort();
    return ended;
  });
}

async function zookeeper({ listeners, time }: Context): Promise<void> {
  // Let the first tick after the rule change pass: it closes connections that have not
  // authenticated yet.
  await time.advance(1_000);
  const talk = await ZooKeeperWireClient.begin(listeners.zookeeper);
  onTestFinished(() => talk.close());
  await talk.do(...auth('digest', 'web:secret'));
  for (const path of ['/services', '/services/web']) await talk.do(...create(path));
  await talk.do(...create('/services/web/a', JSON.stringify(WEB), EPHEMERAL));
}

const WITHOUT_CONNECTION: Readonly<Record<string, Register>> = {
  RegisterTtl: ({ listeners, token }) =>
    callOn(listeners.channel, Catalog.RegisterTtl, { ...WEB, ttlMs: TTL_MS }, bearer(token)),
  REST: (context) => rest(context),
  Eureka: ({ listeners, token }) => {
    const body = { instance: { instanceId: 'a', ipAddr: WEB.address, port: 80 } };
    return send(`${listeners.eureka}/eureka/apps/WEB`, {
      method: 'POST',
      headers: bearer(token),
      body,
    });
  },
  'Consul TTL check': (context) => consul(context, { TTL: '10m', Status: 'passing' }),
  'Consul HTTP check': consulChecked('HTTP'),
  'Consul TCP check': consulChecked('TCP'),
  'listed suspect': listedSuspect,
  'listed suspect of an HTTP check': probeSuspect,
};

const WITH_TOKEN: Readonly<Record<string, Register>> = {
  SDK: ({ listeners, token }) =>
    clientOf(listeners, token).register(service, { address: WEB.address, port: 80 }),
  'rollcall register': commandLine,
  RegisterStream: hold,
  mirror,
  ...WITHOUT_CONNECTION,
};

async function expectGone(context: Context): Promise<void> {
  const ms = await context.untilGone();
  expect(ms).toBeLessThanOrEqual(GOAL_MS);
  await context.time.advance(GOAL_MS);
  expect(await context.instances()).toEqual([]);
}

test.each(Object.entries(WITH_TOKEN))(
  'an instance registered through %s is deregistered when its token is revoked',
  async (_, register) => {
    const context = await setUp();
    await register(context);
    await context.untilUp();
    await context.access.remove('token', 'web', FORCED);
    await expectGone(context);
  },
);

test('an instance registered through ZooKeeper is deregistered when its user is revoked', async () => {
  const context = await setUp();
  await zookeeper(context);
  await context.untilUp();
  await context.access.remove('holder', ZOOKEEPER_USER, FORCED);
  await expectGone(context);
});

describe.each(Object.entries(WITHOUT_CONNECTION))('an instance registered without a connection (%s)', (_, register) => {
  test('an instance is deregistered when its token loses the role', async () => {
    const context = await setUp();
    await register(context);
    await context.untilUp();
    await context.access.setRoles('token:web', ['caller'], FORCED);
    await expectGone(context);
  });

  test('an instance is deregistered when its token is replaced without an overlap period', async () => {
    const context = await setUp();
    await register(context);
    await context.untilUp();
    await context.access.createToken('web', { roles: ['registrar'] });
    await expectGone(context);
  });

  test('an instance is deregistered when its token expires, and not before', async () => {
    const context = await setUp();
    const { time, access } = context;
    await register(context);
    await context.untilUp();
    const expiresAt = time.wallMs() + 10_000;
    const ttlMs = expiresAt - Date.now();
    await access.createToken('web', { roles: ['registrar'], ttlMs, overlapMs: HOUR_MS });
    await time.advance(5_000);
    expect(await context.instances()).toHaveLength(1);
    await time.advance(expiresAt - time.wallMs());
    await expectGone(context);
    const departures = await context.admin.admin.departures(service);
    expect(departures.at(-1)).toMatchObject({ actorReason: TOKEN_EXPIRED });
  });
});

test("a health-checked instance registered with a replaced token's new secret survives a later rotation", async () => {
  const context = await setUp();
  const { access, time, instances } = context;
  const token = await access.createToken('web', { roles: ['registrar'] });
  await consulChecked('HTTP')({ ...context, token });
  await context.untilUp();
  await access.createToken('web', { roles: ['registrar'], overlapMs: 1 });
  await time.advance(2 * GOAL_MS);
  expect(await instances()).toMatchObject([{ state: 'UP' }]);
});

test('an unlisted suspect registered with a leaked and replaced token is not listed again, even after a rotation', async () => {
  const context = await setUp();
  const { admin, access, time, instances, advanceUntil } = context;
  await admin.admin.setService(service, { minimumHealthy: 50 });
  const others = await Promise.all(
    ['b', 'c'].map((id) => admin.register(service, { address: '10.0.0.2', port: 80 }, { id })),
  );
  await rest(context, { ttlMs: 2_000 });
  await advanceUntil(async () => (await instances()).length === 2);
  await access.createToken('web', { roles: ['registrar'] });
  await access.createToken('web', { roles: ['registrar'], overlapMs: HOUR_MS });
  await time.advanceUntil(Promise.all(others.map((other) => other.close())));
  await time.advance(GOAL_MS);
  expect(await instances()).toEqual([]);
});

test('a Consul registration is rejected with 403 if its token is replaced before the request body arrives', async () => {
  const { listeners, token, access, instances } = await setUp();
  const headers = { 'x-consul-token': token, expect: '100-continue' };
  const url = `http://${listeners.consul}/v1/agent/service/register`;
  const pending = request(url, { method: 'PUT', headers, agent: false });
  await once(pending, 'continue');
  await access.createToken('web', { roles: ['registrar'] });
  pending.end(JSON.stringify({ Name: service, Port: 80, Check: { TCP: '127.0.0.1:1' } }));
  const [response] = await once(pending, 'response');
  expect(response.resume().statusCode).toBe(403);
  expect(await instances()).toEqual([]);
});

test('a health-checked instance stays exactly until its token expires, even if the clock was once far ahead', async () => {
  const context = await setUp();
  const { admin, access, time, instances } = context;
  const token = await access.createToken('web', { roles: ['registrar'], ttlMs: 30_000 });
  // Log timestamps never decrease, so they stay in the future after the clock is corrected.
  const wrongClock = vi.spyOn(time, 'wallMs').mockReturnValue(time.wallMs() + 2 * HOUR_MS);
  await admin.put('/written', 'x');
  await time.advance(500);
  wrongClock.mockRestore();
  await consulChecked('HTTP')({ ...context, token });
  await context.untilUp();
  await access.setRole('unrelated', ['read /config']);
  await time.advance(GOAL_MS);
  expect(await instances()).toMatchObject([{ state: 'UP' }]);
  await time.advance(30_000);
  expect(await instances()).toEqual([]);
});

test('a health-checked instance is deregistered when its token expires, even after the clock was set back', async () => {
  const context = await setUp();
  const { access, time, instances } = context;
  const token = await access.createToken('web', { roles: ['registrar'], ttlMs: 30_000 });
  const wrongClock = vi.spyOn(time, 'wallMs').mockReturnValue(time.wallMs() + HOUR_MS);
  await time.advance(500);
  wrongClock.mockRestore();
  await consulChecked('HTTP')({ ...context, token });
  await context.untilUp();
  await time.advance(30_000 + GOAL_MS);
  expect(await instances()).toEqual([]);
});

test('a health-checked instance is deregistered when its token is revoked, even if token:* has the role', async () => {
  const context = await setUp();
  await context.access.setRoles('token:*', ['registrar']);
  await consulChecked('HTTP')(context);
  await context.untilUp();
  await context.access.remove('token', 'web', FORCED);
  await expectGone(context);
});

test.each<[string, Register]>([
  [
    'Register',
    ({ listeners, token }) =>
      callOn(listeners.channel, Catalog.Register, { ...WEB, static: true }, bearer(token)),
  ],
  ['Consul without a check', (context) => consul(context)],
])('a static instance registered through %s stays registered after its token is revoked', async (_, register) => {
  const context = await setUp(['operator']);
  await register(context);
  await context.access.remove('token', 'web', FORCED);
  await context.time.advance(2 * GOAL_MS);
  expect(await context.instances()).toMatchObject([{ state: 'UP' }]);
});

test("a health check forged into the consul tag of another client's instance neither changes nor renews it", async () => {
  const context = await setUp();
  const { admin, instances, time } = context;
  let probes = 0;
  const { port } = await serve((_, response) => response.end(String(++probes)));
  await rest(context, { state: 'DOWN', ttlMs: 30_000 });
  const path = '/services/web/a';
  const check = { http: `http://127.0.0.1:${port}`, everyMs: 1_000, withinMs: 1_000 };
  const tag = { id: 'a', from: '127.0.0.1', tags: [], meta: [], by: 'token:web', probes: [check] };
  const data = JSON.parse(Buffer.from((await admin.get(path))!.data).toString());
  await admin.set(path, JSON.stringify({ ...data, tags: { consul: JSON.stringify(tag) } }));
  await context.advanceUntil(() => probes >= 3);
  expect(await instances()).toMatchObject([{ state: 'DOWN' }]);
  await time.advance(31_000);
  expect(await instances()).toEqual([]);
});
