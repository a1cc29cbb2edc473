/** Tests the agent under the permission model of Node.js. */
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { connect } from '../../support/client/connect.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

test('the agent registers and proxies under --permission, without --allow-ffi', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const server = createServer((_, response) => response.end('ok')).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const agent = new AgentProcess([harness.address]);
  agent.writeFile('web.yaml', { service: 'web', port: (server.address() as AddressInfo).port });
  const allowed = '--allow-fs-read=* --allow-fs-write=* --allow-net --allow-addons';
  vi.stubEnv('NODE_OPTIONS', `--permission ${allowed}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  await agent.start();
  await using client = connect(harness.address);
  await client.discover('web').ready({ timeoutMs: WAIT_TIMEOUT_MS });
  const headers = { host: 'web.rollcall.internal' };
  const [response] = await once(
    get({ host: '127.0.0.1', port: agent.ports.proxy, headers, agent: false }),
    'response',
  );
  expect(await text(response)).toBe('ok');
  expect(await agent.stop('SIGTERM')).toMatchObject({ code: 0 });
});
