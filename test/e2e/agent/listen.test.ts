/** Tests what clients of `--listen` and `--metrics-listen` may do, with access control enforced. */
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type RequestOptions, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { describeMissingLoopbackRange } from '../../support/network/loopback.js';
import { freePorts } from '../../support/network/ports.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const [BRIDGE, CONTAINER, EXTERNAL, SERVER] = ['127.0.1.1', '127.0.1.2', '127.0.2.2', '127.0.3.1'];
const LISTEN = ['--listen', BRIDGE, '--allowed-networks', '127.0.1.0/24'];
const POLL = { timeout: WAIT_TIMEOUT_MS };
const LOCAL = { host: '127.0.0.1', localAddress: '127.0.0.1' };

/** Returns the status and the body of the response. */
async function send(port: number, path: string, options: RequestOptions = {}): Promise<string> {
  const defaults = { host: BRIDGE, localAddress: CONTAINER, port, path, agent: false };
  const outgoing = request({ ...defaults, ...options }).end();
  const [response, tunnel] = await once(
    outgoing,
    options.method === 'CONNECT' ? 'connect' : 'response',
  );
  tunnel?.destroy();
  return `${response.statusCode} ${tunnel ? '' : await text(response)}`;
}

function resolve(port: number, service: string, source: string): Promise<string[]> {
  const resolver = new Resolver();
  resolver.setServers([`${BRIDGE}:${port}`]);
  resolver.setLocalAddress(source);
  return resolver.resolve4(`${service}.service.consul`);
}

async function setUp() {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  await eventually(() => harness.member.service.clusterVersion >= 7);
  const token = (await harness.readDataFile('owner.token')).trim();
  const client = connect(harness.address, { token });
  onTestFinished(() => client.close());
  const { access } = client.admin;
  await access.setRoles('cert:ann', ['admin']);
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const server = createServer((_, response) => response.end('ok')).listen(0, SERVER);
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  for (const service of ['web', 'secret'])
    await client.register(service, { address: SERVER, port });
  const agent = new AgentProcess([harness.address]);
  const [agentFile, listenFile] = [`${agent.dataDir}.a`, `${agent.dataDir}.b`];
  writeFileSync(agentFile, token);
  writeFileSync(listenFile, await access.createToken('containers', { roles: ['service'] }));
  const [metrics = 0] = await freePorts(1);
  const tokens = ['--token-file', agentFile, '--listen-token-file', listenFile];
  await agent.start(
    ...LISTEN,
    ...tokens,
    '--allow-local-registration',
    `--metrics-listen=${BRIDGE}:${metrics}`,
  );
  expect(agent.process.lines).toContainEqual(mentioning(`also on ${BRIDGE}`));
  return { ...agent.ports, metrics, client, port };
}

test("clients of --listen reach only services, and never with the agent's token", async (context) => {
  skipIfMissing(context, describeMissingLoopbackRange());
  const { proxy, consul, dns, xds, http, metrics, client, port } = await setUp();
  const listRequests = (service: string): [number, string][] => [
    [proxy, `http://${service}.rollcall.internal/`],
    [consul, `/v1/health/service/${service}`],
    [http, `/api/v1/services/${service}`],
  ];
  for (const args of listRequests('web')) expect(await send(...args)).toMatch(/^200/);
  expect(await resolve(dns, 'web', CONTAINER)).toEqual([SERVER]);

  const external = { localAddress: EXTERNAL };
  for (const listener of [proxy, consul, dns, xds, http])
    expect(await send(listener, '/', external)).toMatch(/^403.*--allowed-networks/);
  await expect(resolve(dns, 'web', EXTERNAL)).rejects.toMatchObject({ code: 'EREFUSED' });

  expect(await send(proxy, `http://${SERVER}:${port}/`, LOCAL)).toBe('200 ok');
  expect(await send(proxy, `http://${SERVER}:${port}/`)).toMatch(/^403/);
  expect(await send(proxy, `${SERVER}:${port}`, { method: 'CONNECT' })).toMatch(/^403/);
  expect(await send(consul, '/v1/agent/service/register', { method: 'PUT' })).toMatch(/^403/);
  for (const [i, address] of ['127.0.0.1', 'localhost', '::ffff:127.0.0.1'].entries()) {
    await client.register(`self${i}`, { address, port: http });
    expect(await send(proxy, `http://self${i}.localhost/metrics`)).toMatch(/^403.*of localhost/);
  }

  expect(await send(http, '/metrics')).toMatch(/^501/);
  expect(await send(metrics, '/metrics', external)).toContain('service="web"');
  expect(await send(metrics, '/readyz', external)).toMatch(/^200/);
  expect(await send(metrics, '/api/v1/services/web')).toMatch(/^404/);

  const listMembers = () => send(consul, '/v1/catalog/service/consul');
  expect(await listMembers()).toContain('"Address"');
  await client.admin.access.remove('token', 'containers');
  for (const args of listRequests('web'))
    await expect.poll(() => send(...args), POLL).toMatch(/^403/);
  await expect(resolve(dns, 'web', CONTAINER)).rejects.toBeDefined();
  await expect.poll(listMembers, POLL).not.toContain('"Address"');
  for (const args of listRequests('secret')) expect(await send(...args, LOCAL)).toMatch(/^200/);
  const responses = await Promise.all(listRequests('secret').map((args) => send(...args)));
  for (const response of responses) expect(response).toMatch(/^(401|403|50\d)/);
  await expect(resolve(dns, 'secret', CONTAINER)).rejects.toBeDefined();
});

test('--listen without a token is an error', async () => {
  const { cli, dataDir } = new AgentProcess([]);
  const run = (...flags: string[]) => cli.run('agent', '--data-dir', dataDir, ...LISTEN, ...flags);
  expect(await run()).toMatchObject({ code: 2, err: mentioning('--listen-token-file') });
  expect(await run('--listen-token-file=/dev/null')).toMatchObject({
    code: 1,
    err: mentioning('empty'),
  });
});
