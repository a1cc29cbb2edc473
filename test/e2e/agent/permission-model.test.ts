/** Tests the agent under the permission model of Node.js. */
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { connect } from '../../support/client/connect.js';
import { KvClient } from '../../support/protocols/consul/kv.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

function restrict(allowed: string): void {
  vi.stubEnv('NODE_OPTIONS', `--permission --allow-fs-read=* --allow-net ${allowed}`);
  onTestFinished(() => void vi.unstubAllEnvs());
}

test('the agent registers, proxies and stores its state under --permission, without --allow-ffi', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const server = createServer((_, response) => response.end('ok')).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const agent = new AgentProcess([harness.address]);
  agent.writeFile('web.yaml', { service: 'web', port: (server.address() as AddressInfo).port });
  restrict(`--allow-fs-write=${agent.dataDir}/* --allow-addons`);
  await agent.start('--allow-local-registration');
  await using client = connect(harness.address);
  await client.discover('web').ready({ timeoutMs: WAIT_TIMEOUT_MS });
  const headers = { host: 'web.rollcall.internal' };
  const [response] = await once(
    get({ host: '127.0.0.1', port: agent.ports.proxy, headers, agent: false }),
    'response',
  );
  expect(await text(response)).toBe('ok');
  const consul = new KvClient(`127.0.0.1:${agent.ports.consul}`);
  const put = async (action: string, request = {}) => {
    const path = `/v1/agent/service/${action}`;
    const { status, body } = await consul.send('PUT', path, JSON.stringify(request));
    expect(status, body).toBe(200);
  };
  for (const [i, Name] of ['db', 'db', 'old'].entries())
    await put('register', { Name, Port: 5432 + i });
  await put('deregister/old');
  const result = await agent.stop('SIGTERM');
  expect(result).toMatchObject({ code: 0 });
  expect(result.out + result.err).not.toMatch(/"level":"(warn|error)"/);
  expect(readdirSync(join(agent.dataDir, 'cache'), { recursive: true }).join()).toContain('web');
  await agent.start('--allow-local-registration');
  const { body: services } = await consul.send('GET', '/v1/agent/services');
  expect(services).toHaveProperty('db');
  expect(services).not.toHaveProperty('old');
});

test('the agent names the permissions that its data directory needs', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const agent = new AgentProcess([harness.address]);
  restrict('');
  await expect(agent.start()).rejects.toThrow();
  const { code, err } = await agent.process.ended;
  expect(code).toBe(1);
  expect(err).toContain(`--allow-fs-write=${agent.dataDir}/* --allow-addons`);
});
