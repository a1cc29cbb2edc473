/** Tests where the checks of a service file connect, and which Host they send. */
import { expect, onTestFinished, test } from 'vitest';
import { parseYamlFile } from '../../../src/agent/config/yaml-format.js';
import { serveHttp } from '../../support/agent/proxy.js';
import { TestRegistry } from '../../support/agent/registry.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const SERVICE_HOST = 'web.rollcall.internal';

test.each([
  [undefined, '/up', '200 OK', SERVICE_HOST],
  ['127.0.0.2', '/up', 'connection refused', undefined],
  ['192.0.2.1', '/up', '200 OK', SERVICE_HOST],
  ['192.0.2.1', '":PORT/up"', '200 OK', SERVICE_HOST],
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
    const entries = parseYamlFile(file.replaceAll('PORT', `${port}`), agent.context.settings);
    await agent.reload(
      entries.flatMap((entry) =>
        'service' in entry ? { ...entry.service, file: 'web.yaml' } : [],
      ),
    );
    const view = cluster.connect().discover('web');
    expect(await until(() => view.instances[0]?.checks?.[0]?.output || undefined, 'a result')).toBe(
      output,
    );
    expect(receivedHost).toBe(host?.replace('PORT', `${port}`));
  },
);
