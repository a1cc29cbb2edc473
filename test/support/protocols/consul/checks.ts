/**
 * Test helpers for the HTTP and TCP health checks that a member runs: target servers and check
 * results.
 */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { type CheckStatus, worstStatus } from '../../../../src/common/model/health-check.js';
import type { ConsulHarness } from './harness.js';

/** Starts an HTTP server on loopback for the current test. */
export async function serve(
  listener: RequestListener,
  port = 0,
): Promise<{ server: Server; port: number }> {
  const server = createServer(listener);
  await once(server.listen(port, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  return { server, port: (server.address() as AddressInfo).port };
}

/** Returns the worst check status of the first instance of a service. */
export async function checkStatus(
  consul: ConsulHarness,
  service: string,
  headers: Record<string, string> = {},
): Promise<string | undefined> {
  const { body } = await consul.request(`/v1/health/service/${service}`, { headers });
  const checks: { Status: CheckStatus }[] | undefined = body[0]?.Checks;
  return checks && worstStatus(checks.map(({ Status }) => ({ status: Status })));
}

/** Advances the clock by one check interval at a time until `status` returns the expected value. */
export async function runChecksUntil(
  consul: ConsulHarness,
  status: () => Promise<string | undefined>,
  expected: string,
): Promise<void> {
  const check = () => consul.harness.time.advance(1_000).then(status);
  await expect.poll(check, { interval: 1 }).toBe(expected);
}
