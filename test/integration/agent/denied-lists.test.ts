/** Tests that an agent drops the lists that its token is denied, and keeps them otherwise. */
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Agent } from '../../../src/agent/agent.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { connect } from '../../support/client/connect.js';
import { ConsulHarness } from '../../support/protocols/consul/harness.js';
import { NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const LISTEN_HOST = '127.0.0.2';
const POLL = { timeout: WAIT_TIMEOUT_MS };
const FORCE = { allowDeregistrations: true };
const ALLOWED = { lookup: 200, call: 200, catalog: 200 };
const DENIED = { lookup: 403, call: 403, catalog: 403 };

/** The token under test has the role `reader`. `host` is the address that uses it. */
async function setUp(host: string) {
  const consul = await ConsulHarness.start({ time: systemTime });
  let stopped: Promise<void> | undefined;
  const stopMember = () => (stopped ??= consul.stop());
  onTestFinished(stopMember);
  const endpoints = consul.harness.address;
  const ownerToken = (await consul.harness.readDataFile('owner.token')).trim();
  const owner = connect(endpoints, { token: ownerToken });
  onTestFinished(() => owner.close());
  const { access } = owner.admin;
  // Clients of `--listen` may not reach 127.0.0.1.
  const server = createServer((_, response) => response.end()).listen(0, '127.0.0.3');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { address, port } = server.address() as AddressInfo;
  for (const service of ['web', 'billing'])
    await owner.register(service, { address, port }, { id: 'a', static: true });
  await access.setRoles('cert:ann', ['admin']);
  await access.setMode('enforce', { ...FORCE, allowUnauthenticatedPeers: true });
  await access.setRole('reader', ['read *']);
  const token = await access.createToken('reader', { roles: ['reader'] });
  const dataDir = temporaryDirectory();
  const tokenFile = join(dataDir, 'listen.token');
  writeFileSync(tokenFile, token);
  const readToken = () => readFileSync(tokenFile, 'utf8');
  const isListen = host === LISTEN_HOST;
  const options = {
    settings: {
      host: 'host1',
      address: '10.0.0.1',
      servicesDir: undefined,
      dataDir,
      sessionTimeoutMs: 60_000,
      allowsLocalRegistration: false,
      stickyHeader: 'x-user',
    },
    endpoints,
    clientOptions: {
      token: isListen ? await access.createToken('agent', { roles: ['service'] }) : readToken,
    },
    ports: { consul: 0, proxy: 0 },
    network: isListen ? { host, allowedNetworks: '127.0.0.0/8', tokenFile } : undefined,
    logger: NOOP_LOGGER,
  };
  let agent = await Agent.start(options);
  onTestFinished(() => agent.close());
  const restart = async (whileStopped?: () => Promise<unknown>) => {
    await agent.close();
    await whileStopped?.();
    agent = await Agent.start(options);
  };
  const getStatus = (listener: 'consul' | 'proxy', path: string, headers = {}) =>
    new Promise((resolve, reject) => {
      const port = agent.addresses[listener]!.split(':')[1];
      get({ host, port, path, headers, agent: false }, (response) =>
        resolve(response.resume().statusCode),
      ).on('error', reject);
    });
  const read = async (service: string) => {
    const [lookup, call, catalog] = await Promise.all([
      getStatus('consul', `/v1/health/service/${service}`),
      getStatus('proxy', '/', { host: `${service}.rollcall.internal` }),
      getStatus('consul', '/v1/catalog/services'),
    ]);
    return { lookup, call, catalog };
  };
  const listFiles = () =>
    readdirSync(join(dataDir, isListen ? 'listen-cache' : 'cache'), { recursive: true })
      .flatMap((name) => /([^/.]+)\.\w+\.instances$/.exec(String(name))?.[1] ?? [])
      .sort();
  for (const service of ['web', 'billing']) expect(await read(service)).toEqual(ALLOWED);
  await expect.poll(listFiles, POLL).toEqual(['_', 'billing', 'web']);
  return { access, read, restart, stopMember, listFiles, tokenFile };
}

test.each([LISTEN_HOST, '127.0.0.1'])(
  'on %s, a lost grant ends lookups and calls until it returns',
  async (host) => {
    const { access, read, listFiles } = await setUp(host);
    await access.setRole('reader', ['read web'], FORCE);
    await expect.poll(() => read('billing'), POLL).toEqual(DENIED);
    await expect.poll(listFiles, POLL).toEqual(['web']);
    expect(await read('web')).toMatchObject({ lookup: 200, call: 200 });
    await access.setRole('reader', ['read *']);
    await expect.poll(() => read('billing'), POLL).toEqual(ALLOWED);
    await access.remove('role', 'reader', FORCE);
    await expect.poll(() => read('web'), POLL).toEqual(DENIED);
  },
);

test('neither a restart nor an outage brings a denied list back, and an outage keeps the others', async () => {
  const { access, read, restart, stopMember } = await setUp(LISTEN_HOST);
  await access.setRole('reader', ['read web'], FORCE);
  await restart();
  expect(await read('billing')).toEqual(DENIED);
  await stopMember();
  await restart();
  const [web, billing] = await Promise.all([read('web'), read('billing')]);
  expect(web).toMatchObject({ lookup: 200, call: 200 });
  expect(Object.values(billing)).not.toContain(200);
});

test("a restart with an unknown token of the agent's own serves the saved lists until a valid one is denied them", async () => {
  const { access, read, restart, tokenFile } = await setUp('127.0.0.1');
  await restart(() => access.remove('token', 'reader', FORCE));
  for (const service of ['web', 'billing']) expect(await read(service)).toEqual(ALLOWED);
  expect(await read('unsaved')).toMatchObject({ lookup: 403, call: 503 });
  await access.setRole('reader', ['read web']);
  writeFileSync(tokenFile, await access.createToken('next', { roles: ['reader'] }));
  await expect.poll(() => read('billing'), POLL).toEqual(DENIED);
  expect(await read('web')).toMatchObject({ lookup: 200, call: 200 });
});

test.each(['removed', 'expired'])(
  'a listen token that is %s ends lookups and calls until it is replaced',
  async (fate) => {
    const { access, read, listFiles, tokenFile } = await setUp(LISTEN_HOST);
    if (fate === 'removed') await access.remove('token', 'reader');
    else
      writeFileSync(tokenFile, await access.createToken('reader', { roles: ['reader'], ttlMs: 1 }));
    for (const service of ['web', 'billing'])
      await expect.poll(() => read(service), POLL).toEqual(DENIED);
    await expect.poll(listFiles, POLL).toEqual([]);
    writeFileSync(tokenFile, await access.createToken('next', { roles: ['reader'] }));
    await expect.poll(() => read('web'), POLL).toEqual(ALLOWED);
  },
);

test('a listen token that was removed during a restart also loses the saved lists that no client has requested', async () => {
  const { access, read, restart, listFiles } = await setUp(LISTEN_HOST);
  await restart(() => access.remove('token', 'reader'));
  await expect.poll(listFiles, POLL).toEqual([]);
  expect(await read('web')).toEqual(DENIED);
});

test('a restart with a token that has lost all its roles drops the saved lists', async () => {
  const { access, read, restart, listFiles } = await setUp('127.0.0.1');
  await restart(() => access.remove('role', 'reader', FORCE));
  for (const service of ['web', 'billing']) expect(await read(service)).toEqual(DENIED);
  await expect.poll(listFiles, POLL).toEqual([]);
});
