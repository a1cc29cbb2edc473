/**
 * Tests an unmodified Envoy against a real member and an agent, with the output of
 * `rollcall xds bootstrap --envoy`.
 */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import {
  createServer,
  get,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { Client, credentials } from '@grpc/grpc-js';
import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import { parse } from 'yaml';
import { CONNECTIONS_MAX, HEADER_BYTES_MAX } from '../../../src/agent/proxy/limits.js';
import { AgentProcess } from '../../support/agent/process.js';
import { serveHttp } from '../../support/agent/proxy.js';
import type { CommandOrReason } from '../../support/consul/programs.js';
import { describeSecured, startDocsMembers } from '../../support/docs/cluster.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { startPair } from '../../support/regions/region.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { issueMemberCertificate, mintAuthority } from '../../support/security/credentials.js';
import { COMPILE_TIMEOUT_MS, Program, removeDir } from '../../support/system/languages.js';
import { Process } from '../../support/system/processes.js';
import { installEnvoy } from '../../support/xds/programs.js';

const GRPC_SERVER = fileURLToPath(
  new URL('../../support/programs/xds/server.mjs', import.meta.url),
);
const SERVERS = ['a member', 'an agent'] as const;
const SAMPLE_CALLS = 1_000;

const dir = mkdtempSync(join(tmpdir(), 'rollcall-envoy-'));
const poll = <T>(read: () => T) => expect.poll(read, { timeout: 45_000, interval: 100 });
let command: CommandOrReason;

vi.setConfig({ testTimeout: 180_000 });
beforeAll(async () => {
  command = await installEnvoy(dir);
}, COMPILE_TIMEOUT_MS);
beforeEach((context) => skipIfMissing(context, typeof command === 'string' ? command : undefined));
afterAll(() => removeDir(dir));

/** Returns the body of a successful response, or else the status. */
async function request(port: number, host: string, headers = {}): Promise<string> {
  const outgoing = get({ host: '127.0.0.1', port, headers: { ...headers, host } });
  const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
  const body = await text(response);
  return response.statusCode === 200 ? body : `${response.statusCode}`;
}

async function startFixture(server: (typeof SERVERS)[number]) {
  const cluster = await startDocsMembers({ xds: true });
  onTestFinished(() => cluster.close());
  const run = async (line: string, role = 'admin', cwd = dir) => {
    const { code, out, err } = await new Process(line.split(' '), await cluster.createEnv(role), {
      cwd,
    }).ended;
    expect(code, `${line}: ${err}`).toBe(0);
    return out;
  };
  const [port = 0] = await freePorts(1);
  let bootstrap = `xds bootstrap --envoy 127.0.0.1:${port}`;
  if (server === 'an agent') {
    const agent = new AgentProcess(cluster.endpoints);
    const tokenFile = join(dir, 'agent.token');
    writeFileSync(tokenFile, (await cluster.createEnv('admin')).ROLLCALL_TOKEN ?? '', {
      mode: 0o600,
    });
    await agent.start(
      ...(cluster.caFile ? ['--ca', cluster.caFile, '--token-file', tokenFile] : []),
    );
    bootstrap += ` --agent --server 127.0.0.1:${agent.ports.xds}`;
  }
  /** Registers an HTTP server that responds with its ID. */
  const startServer = async (service: string, id: string, version = '7', status = 200) => {
    const backend = createServer((_, response) => response.writeHead(status).end(id));
    await once(backend.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => backend.close().closeAllConnections());
    const { address, port: backendPort } = backend.address() as AddressInfo;
    const instance = { address, port: backendPort, tags: { version } };
    await cluster.admin.register(service, instance, { id, static: true });
  };
  const call = (host: string) => request(port, host);
  /** Returns the number of calls for each result. */
  const sample = async (host: string, count = 100, headers = {}) => {
    const counts: Record<string, number> = {};
    for (let i = 0; i < count; i++) {
      const result = await request(port, host, headers);
      counts[result] = (counts[result] ?? 0) + 1;
    }
    return counts;
  };
  return { cluster, port, bootstrap, run, startServer, call, sample };
}

function startEnvoy(bootstrap: string): Program {
  const file = join(dir, 'envoy.json');
  writeFileSync(file, bootstrap);
  const envoy = new Program(
    [...command, '-c', file, '--disable-hot-restart', '--concurrency', '1'],
    dir,
  );
  onTestFinished(async ({ task }) => {
    await envoy.kill();
    if (task.result?.state === 'fail') console.error(envoy.stderr.slice(-4_000));
    expect(
      envoy.stderr.match(/.*(rejected|initial fetch timed out|deprecated option).*/g),
    ).toBeNull();
  });
  return envoy;
}

/** Replaces CDS with a cluster that has default settings, and adds a wildcard for listeners. */
function withStaticCluster(bootstrap: string): string {
  const config = JSON.parse(bootstrap);
  const { ads_config } = config.dynamic_resources;
  config.dynamic_resources = { ads_config, lds_config: { ads: {} } };
  const eds_cluster_config = { service_name: 'web', eds_config: { ads: {} } };
  config.static_resources.clusters.push({ name: 'shop', type: 'EDS', eds_cluster_config });
  return JSON.stringify(config);
}

describe.for(SERVERS)('connected to %s', (server) => {
  test.for([
    ['the printed file', 'web', String],
    ['a static EDS cluster', 'shop', withStaticCluster],
  ] as const)(
    'with %s, a 5 percent split gets 3 to 7, and calls are reported',
    async ([title, host, edit]) => {
      const { cluster, bootstrap, run, startServer, call, sample } = await startFixture(server);
      await startServer('web', 'a');
      await run('split web version=8 --weight 0');
      await startServer('web', 'canary', '8');
      startEnvoy(edit(await run(bootstrap)));
      await poll(() => call(host)).toBe('a');
      await run('split web version=8 --weight 50');
      await poll(() => sample(host)).toHaveProperty('canary');
      // This update changes only the weights.
      await run('split web version=8 --weight 5');
      await poll(async () => (await sample(host)).a).toBeGreaterThan(70);
      const { a = 0, canary = 0 } = await sample(host, SAMPLE_CALLS);
      recordMeasurement(`Envoy, ${server}, ${title}`, `canary ${canary} of ${SAMPLE_CALLS}`);
      expect(a + canary).toBe(SAMPLE_CALLS);
      expect(canary / SAMPLE_CALLS).toBeGreaterThanOrEqual(0.03);
      expect(canary / SAMPLE_CALLS).toBeLessThanOrEqual(0.07);
      await poll(async () => {
        await call(host);
        return cluster.admin.traffic();
      }).toMatchObject({ services: [{ service: 'web', failures: 0 }] });
    },
  );

  test('Envoy follows a new service, a change of policy, and a drain after the member restarts', async () => {
    const { cluster, bootstrap, run, startServer, call, sample } = await startFixture(server);
    startEnvoy(await run(bootstrap));
    await poll(() => call('web')).toBe('503');
    for (const id of ['a', 'b']) await startServer('web', id);
    const listResults = async () =>
      Object.keys(await sample('web:80', 20, { 'rollcall-key': 'user-1' }))
        .sort()
        .join();
    await poll(listResults).toBe('a,b');
    await run('services set web --policy ring-hash');
    await poll(listResults).toMatch(/^[ab]$/);
    const chosen = await listResults();
    await cluster.processes.kill('r1');
    expect(await listResults()).toBe(chosen);
    await cluster.processes.startAll();
    await run(`drain web/${chosen} --reason test`);
    await poll(listResults).toBe(chosen === 'a' ? 'b' : 'a');
    await startServer('db', 'c');
    await poll(() => call('db')).toBe('c');
  });
});

test('Envoy forwards gRPC calls to a service, and no call to its xDS server', async () => {
  const { cluster, port, bootstrap, run, call } = await startFixture('a member');
  const backend = new Program(
    [process.execPath, GRPC_SERVER, cluster.endpoints.join(), '{"id":"a"}'],
    dir,
  );
  onTestFinished(() => backend.kill());
  const file = await run(bootstrap);
  startEnvoy(file);
  const callGrpc = (authority: string) =>
    new Promise((resolve) => {
      const options = { 'grpc.default_authority': authority };
      const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), options);
      client.makeUnaryRequest(
        '/test.Backend/GetId',
        () => Buffer.alloc(0),
        String,
        '',
        (error, id) => {
          client.close();
          resolve(error ?? id);
        },
      );
    });
  await poll(() => callGrpc('web')).toBe('a');
  expect(await call(JSON.parse(file).static_resources.clusters[0].name)).toBe('400');
});

/** Starts Envoy with one plain instance of `web`, which responds with the path of the request. */
async function startWithEcho(flags = '') {
  const fixture = await startFixture('a member');
  const add = async (service: string, server: Server, fields = {}) => {
    await once(server.listen({ port: 0, host: '127.0.0.1', backlog: 4_096 }), 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    const { address, port } = server.address() as AddressInfo;
    const instance = { address, port, ...fields };
    await fixture.cluster.admin.register(service, instance, { id: `i${port}`, static: true });
  };
  await add('web', createServer(echoPath));
  const config = JSON.parse(await fixture.run(fixture.bootstrap + flags));
  const [{ route }] =
    config.static_resources.listeners[0].filter_chains[0].filters[0].typed_config.route_config
      .virtual_hosts[0].routes;
  route.retry_policy = { retry_on: 'retriable-4xx' };
  startEnvoy(JSON.stringify(config));
  await poll(() => fixture.call('web')).toBe('/');
  /** Sends the text of a request, and returns that of the response. */
  const send = (head: string, body = '') => {
    const socket = connect(fixture.port, '127.0.0.1');
    socket.write(`${head}\r\nconnection: close\r\n\r\n${body}`);
    return text(socket);
  };
  return { ...fixture, add, send };
}

const echoPath: RequestListener = ({ url }, response) => response.end(url);

test('Envoy calls an https instance over TLS, if its certificate has the CA and the address', async () => {
  const [authority, otherAuthority] = [await mintAuthority('a', 1), await mintAuthority('b', 1)];
  writeFileSync(join(dir, 'instances.crt'), authority.cert);
  const { add, call, sample } = await startWithEcho(' --instance-ca instances.crt');
  const errors: unknown[] = [];
  const addSecure = async (service: string, issuer = authority, hosts = ['127.0.0.1']) => {
    const pair = await issueMemberCertificate(issuer, 'x', { hosts });
    const server = createSecureServer(pair, (_, response) => response.end('tls'));
    server.on('tlsClientError', ({ code }: NodeJS.ErrnoException) => errors.push(code));
    await add(service, server, { protocol: 'https' });
  };
  await addSecure('other-ca', otherAuthority);
  await addSecure('other-address', authority, ['10.0.0.1']);
  await addSecure('web');
  await addSecure('last');
  await poll(() => call('last')).toBe('tls');
  await poll(() => sample('web', 20)).toEqual({ '/': 10, tls: 10 });
  expect([await call('other-ca'), await call('other-address')]).toEqual(['503', '503']);
  await poll(() => errors.length).toBeGreaterThanOrEqual(2);
  expect(errors).not.toContain('ERR_SSL_HTTP_REQUEST');
});

test('Envoy prepends the base path of the instance that it picks, also in a retry', async () => {
  const { add, call, sample, send } = await startWithEcho();
  await add('web', createServer(echoPath), { basePath: '/shop' });
  const forged = { 'rollcall-base-path': '/admin' };
  await poll(() => sample('web', 20, forged)).toEqual({ '/': 10, '/shop/': 10 });
  let calls = 0;
  const flaky = createServer(({ url, headers }, response) => {
    response.writeHead(calls++ % 2 === 0 ? 409 : 200, { location: headers.goto ?? '/' }).end(url);
  });
  await add('shop', flaky, { basePath: 'shop/' });
  await poll(() => call('shop')).toBe('/shop/');
  const getShop = (path: string, header = 'a: b') =>
    send(`GET ${path} HTTP/1.1\r\nhost: shop\r\n${header}`);
  expect(await getShop('/a?b=/../')).toContain('/shop/a?b=/../');
  for (const path of ['/../a', '/a/%2E.%2fb', '/..;x/a', '/..'])
    expect(await getShop(path)).toMatch(/^HTTP\/1.1 400/);
  expect(await getShop('/a.B/C', 'content-type: application/grpc')).not.toContain('/shop');
  for (const [location, expected] of [
    ['/shop/a?b', '/a?b'],
    ['http://shop:80/shop', '/'],
    ['/shop//other', '/.//other'],
    ['/shopping', '/shopping'],
    ['http://other/shop/a', 'http://other/shop/a'],
  ])
    expect(await getShop('/', `goto: ${location}`)).toContain(`location: ${expected}\r\n`);
});

test("Envoy accepts as many open requests as the agent's proxy", async () => {
  const { port, add, call } = await startWithEcho();
  const held: ServerResponse[] = [];
  const server = createServer(({ headers }, response) =>
    headers.hold ? held.push(response) : response.end('a'),
  );
  await add('chat', server);
  await poll(() => call('chat')).toBe('a');
  const polls = Array.from({ length: CONNECTIONS_MAX }, () => request(port, 'chat', { hold: '1' }));
  await poll(() => held.length).toBe(CONNECTIONS_MAX);
  expect(await call('chat')).toBe('a');
  for (const response of held) response.end('b');
  expect(new Set(await Promise.all(polls))).toEqual(new Set(['b']));
});

test("Envoy accepts the headers, trailers, versions and upgrades that the agent's proxy does", async () => {
  const { port, add, call, send } = await startWithEcho();
  const server = createServer(
    { maxHeaderSize: 2 * HEADER_BYTES_MAX },
    async (incoming, response) => {
      await text(incoming);
      for (const [name, value] of Object.entries(incoming.headers))
        if (name.startsWith('echo')) response.setHeader(name, value!);
      response.addTrailers(incoming.trailers);
      response.write('a');
      response.end();
    },
  );
  server.on('upgrade', (_, socket) =>
    socket.end('HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n'),
  );
  await add('echo', server);
  await poll(() => call('echo')).toBe('a');
  const large = `echo: ${'x'.repeat(HEADER_BYTES_MAX - 100)}`;
  const many = Array.from({ length: 500 }, (_, i) => `echo${i}: x`).join('\r\n');
  for (const headers of [large, many])
    expect(await send(`GET / HTTP/1.1\r\nhost: echo\r\n${headers}`)).toContain(headers);
  expect(await send('GET / HTTP/1.0\r\nhost: echo')).toMatch(/^HTTP\/1.0 200/);
  const chunked = 'POST / HTTP/1.1\r\nhost: echo\r\ntransfer-encoding: chunked';
  expect(await send(chunked, '0\r\nsum: 1\r\n\r\n')).toContain('sum: 1');
  for (const upgrade of ['TLS/1.2', 'TLS/1.3', 'h2c'])
    expect(await request(port, 'echo', { connection: 'upgrade', upgrade }), upgrade).toBe('a');
  const headers = { host: 'echo', connection: 'upgrade', upgrade: 'websocket' };
  const outgoing = get({ host: '127.0.0.1', port, headers });
  const [response] = await Promise.race([once(outgoing, 'upgrade'), once(outgoing, 'response')]);
  response.socket.destroy();
  expect(response.statusCode).toBe(101);
});

test("the guide's static cluster follows a drain although it has active health checks", async () => {
  const { bootstrap, run, startServer, sample } = await startFixture('a member');
  for (const id of ['a', 'b']) await startServer('web', id);
  const guide = readFileSync(new URL('../../../docs/guides/envoy.md', import.meta.url), 'utf8');
  const [cluster] = parse(/```yaml\n(- name: web-admin.*?)```/s.exec(guide)![1]!);
  cluster.eds_cluster_config.service_name = 'web';
  const thresholds = { healthy_threshold: 1, unhealthy_threshold: 3 };
  cluster.health_checks = [{ interval: '1s', timeout: '5s', ...thresholds, tcp_health_check: {} }];
  const config = JSON.parse(await run(bootstrap));
  config.static_resources.clusters.push(cluster);
  startEnvoy(JSON.stringify(config));
  await poll(() => sample('web-admin', 20)).toEqual({ a: 10, b: 10 });
  await run('drain web/a --reason test');
  await poll(() => sample('web-admin', 20)).toEqual({ b: 20 });
});

test('a rollout with only Envoy as caller rolls a failing version back from its load reports', async () => {
  const { bootstrap, run, startServer, call, sample } = await startFixture('a member');
  await startServer('web', 'a');
  await run('split web version=8 --weight 0');
  await startServer('web', 'canary', '8', 500);
  startEnvoy(await run(bootstrap));
  await poll(() => call('web')).toBe('a');
  await run('rollout start web version=8 --steps 10,100 --detach');
  await poll(() => sample('web')).toHaveProperty('500');
  await poll(() => sample('web')).toEqual({ a: 100 });
  expect(await run('rollout show web')).toContain('was rolled back');
});

describeSecured('Envoy', async () => {
  test.for(SERVERS)(
    '%s sends only the services that the token may read, as its rules change',
    async (server) => {
      const { cluster, bootstrap, run, startServer, call } = await startFixture(server);
      const allow = (...services: string[]) =>
        cluster.admin.admin.access.setRole(
          'edge',
          services.map((name) => `read /services/${name}`),
        );
      const callAll = () => Promise.all(['web', 'db', 'mail'].map(call));
      await allow('web', 'db');
      await startServer('mail', 'c');
      const envoy = startEnvoy(await run(`${bootstrap} --with-credentials`, 'edge'));
      await poll(callAll).toEqual(['503', '503', '503']);
      await Promise.all([startServer('web', 'a'), startServer('db', 'b')]);
      await poll(callAll).toEqual(['a', 'b', '503']);
      await allow('web', 'mail');
      await poll(callAll).toEqual(['a', '503', 'c']);
      await startServer('web', 'd');
      await poll(() => call('web')).toBe('d');
      const logStart = envoy.stderr.length;
      await cluster.admin.admin.access.remove('token', 'example-edge');
      await poll(() => envoy.stderr.slice(logStart)).toMatch(/StreamAggregatedResources.* closed/);
      expect(await call('mail')).toBe('c');
    },
  );

  test('a member that is named by DNS accepts a client certificate', async () => {
    const { cluster, bootstrap, run, startServer, call } = await startFixture('a member');
    const certs = dirname(cluster.caFile!);
    await startServer('web', 'a');
    await run('cert client edge', 'admin', dirname(certs));
    await cluster.admin.admin.access.setRoles('cert:edge', ['caller']);
    const server = `localhost:${cluster.processes.members[0]!.xdsPort}`;
    const pair = `--cert ${certs}/edge.crt --key ${certs}/edge.key`;
    const config = JSON.parse(
      await run(`${bootstrap} --server ${server} ${pair} --with-credentials`),
    );
    config.node.metadata = undefined;
    startEnvoy(JSON.stringify(config));
    await poll(() => call('web')).toBe('a');
  });
});

test('Envoy follows a failover to another region and back without a failed call', async () => {
  const { east, west } = await startPair([], []);
  for (const region of [east, west])
    await region.add('web', 'a', {
      port: await serveHttp((_, response) => response.end(region.name)),
    });
  const [port = 0] = await freePorts(1);
  const args = `xds bootstrap --envoy 127.0.0.1:${port} --server ${east.listeners.xds}`;
  startEnvoy(
    (await new Process(args.split(' '), { ROLLCALL_ENDPOINTS: east.listeners.grpc }).ended).out,
  );
  await poll(() => request(port, 'web')).toBe('east');
  for (const [next, previous] of [
    ['west', 'east'],
    ['east', 'west'],
  ]) {
    const written = east.set('web', { regions: `${next},${previous}` });
    let result = previous;
    while (result === previous) result = await request(port, 'web');
    expect(result).toBe(next);
    await written;
  }
});
