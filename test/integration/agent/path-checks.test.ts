/** Tests where the checks of a service file connect, and which Host they send. */
import { expect, onTestFinished, test } from 'vitest';
import { parseYamlFile } from '../../../src/agent/config/yaml-format.js';
import { serveHttp } from '../../support/agent/proxy.js';
import { TestRegistry } from '../../support/agent/registry.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const SERVICE_HOST = 'web.rollcall.internal';
/** An address that no host has. It is multicast, so a TCP connection to it sends nothing. */
const FOREIGN_ADDRESS = '224.0.0.1';

function load(agent: TestRegistry, file: string): Promise<void> {
  return agent.reload(
    parseYamlFile(file, agent.context.settings).flatMap((entry) =>
      'service' in entry ? { ...entry.service, file: 'web.yaml' } : [],
    ),
  );
}

test.each([
  [undefined, '/up', '200 OK', SERVICE_HOST],
  ['127.0.0.2', '/up', 'connection refused', undefined],
  [FOREIGN_ADDRESS, '/up', '200 OK', SERVICE_HOST],
  [FOREIGN_ADDRESS, '":PORT/up"', '200 OK', SERVICE_HOST],
  ['127.0.0.1', '/up, headers: { Host: shop.example }', '200 OK', 'shop.example'],
  ['127.0.0.2', '"http://127.0.0.1:PORT/up"', '200 OK', '127.0.0.1:PORT'],
])(
  'on an agent at %s, the check %s of a server on 127.0.0.1 gives "%s"',
  async (address, url, output, host) => {
    const cluster = await startTestCluster({ members: 1 });
    onTestFinished(() => cluster.close());
    let receivedHost: string | undefined;
    const port = await serveHttp(({ headers }, response) => {
      receivedHost = headers.host;
      response.end();
    });
    const agent = await new TestRegistry(cluster.endpoints).start([], { address });
    const file = `{ service: web, port: PORT, checks: [{ rise: 1, fall: 1, url: ${url} }] }`;
    await load(agent, file.replaceAll('PORT', `${port}`));
    const view = cluster.connect().discover('web');
    expect(await until(() => view.instances[0]?.checks?.[0]?.output || undefined, 'a result')).toBe(
      output,
    );
    expect(receivedHost).toBe(host?.replace('PORT', `${port}`));
  },
);

test('a path check sends a valid host name for a service with an underscore', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  let receivedHost: string | undefined;
  const port = await serveHttp(({ headers }, response) => {
    receivedHost = headers.host;
    response.end();
  });
  const agent = await new TestRegistry(cluster.endpoints).start([], { address: FOREIGN_ADDRESS });
  await load(agent, JSON.stringify({ service: 'order_api', port, checks: ['/up'] }));
  expect(await until(() => receivedHost, 'a probe')).toBe('order-api.rollcall.internal');
});

test('a path check follows proxy.rewriteHost, unless it has its own Host', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const { admin } = cluster.connect();
  await admin.setService('web', { fields: { 'proxy.rewriteHost': 'on' } });
  const hosts: Record<string, string | undefined> = {};
  const port = await serveHttp(({ url, headers }, response) => {
    hosts[url!] = headers.host;
    response.end();
  });
  const agent = await new TestRegistry(cluster.endpoints).start([], { address: FOREIGN_ADDRESS });
  const checks = ['/up', { url: '/own', headers: { Host: SERVICE_HOST } }];
  await load(agent, JSON.stringify({ service: 'web', port, checks }));
  const waitForHost = (host: string) =>
    until(() => agent.time.advance(5_000).then(() => hosts['/up'] === host), host);
  await waitForHost(`${FOREIGN_ADDRESS}:${port}`);
  expect(await until(() => hosts['/own'], 'the other check')).toBe(SERVICE_HOST);
  await admin.setService('web', { fields: {} });
  await waitForHost(SERVICE_HOST);
});

test('an agent that starts in an outage does not fail a server that needs proxy.rewriteHost', async () => {
  const port: number = await serveHttp(({ headers }, response) =>
    response.writeHead(headers.host === `127.0.0.1:${port}` ? 200 : 400).end(),
  );
  const agent = await new TestRegistry(['127.0.0.1:1']).start([], { address: '127.0.0.1' });
  await load(agent, `{ service: web, port: ${port}, checks: [{ url: /up, rise: 1 }] }`);
  await until(async () => (await agent.list())[0] === 'web:UP', 'a passing check');
});
