/**
 * Tests how the Consul adapter handles a request from a client that resets its TCP connection
 * immediately after sending it.
 */
import { execFileSync } from 'node:child_process';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';

test('a Consul maintenance request from a client whose IP address is unknown (connection reset early) does not affect other clients’ instances', async () => {
  const consul = await ConsulHarness.start();
  onTestFinished(() => consul.stop());
  await consul.client.register('of-the-sdk', { address: '10.0.0.7', port: 1 });
  const requestMetricSpy = vi.spyOn(consul.harness.member.metrics, 'request');
  const request = 'PUT /v1/agent/maintenance?enable=true HTTP/1.1\r\nhost: localhost\r\n\r\n';
  const resetScript = `const socket = require('node:net').connect(${new URL(consul.base).port}, '127.0.0.1');
    socket.write(${JSON.stringify(request)}, () => socket.resetAndDestroy());`;
  // Run the client synchronously. That blocks the member, which runs in this process, so the
  // connection is already reset when the member accepts it.
  execFileSync(process.execPath, ['--eval', resetScript]);
  const codes = () =>
    requestMetricSpy.mock.calls
      .filter(([name]) => name.includes('maintenance'))
      .map(([, code]) => code);
  // Connections are accepted in order, so the listener has discarded the reset one by now.
  expect((await consul.request('/v1/catalog/services')).status).toBe(200);
  expect(codes()).toEqual([]);
  expect((await consul.client.instances('of-the-sdk')).instances).toMatchObject([{ state: 'UP' }]);
});
