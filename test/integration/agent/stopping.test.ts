/** Tests what an agent serves while it waits for its requests in flight. */
import { once } from 'node:events';
import { createServer, get, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { Agent } from '../../../src/agent/agent.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { createDnsClient } from '../../support/protocols/dns/query.js';
import { NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

test('a stopping agent responds to DNS queries until its last request has finished', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const { address, port } = server.address() as AddressInfo;
  await cluster.connect().register('web', { address, port });
  const agent = await Agent.start({
    endpoints: cluster.endpoints,
    logger: NOOP_LOGGER,
    ports: { dns: 0, proxy: 0 },
    settings: {
      host: 'host1',
      address: '10.0.0.1',
      servicesDir: undefined,
      dataDir: temporaryDirectory(),
      sessionTimeoutMs: 60_000,
      allowsLocalRegistration: false,
      stickyHeader: 'x-user',
    },
  });
  onTestFinished(() => agent.close());
  const headers = { host: 'web.rollcall.internal' };
  get(`http://${agent.addresses.proxy}/`, { headers, agent: false }, (body) => body.resume());
  const [, response] = (await once(server, 'request')) as [unknown, ServerResponse];

  const closed = agent.close();
  const query = createDnsClient(agent.addresses.dns!);
  expect((await query('web.rollcall.internal', 'A')).answers).toMatchObject([{ data: address }]);
  response.end();
  await closed;
});
