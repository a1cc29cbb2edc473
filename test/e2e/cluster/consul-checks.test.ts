/**
 * Tests that each Consul health check is run by exactly one member, and that another member takes
 * it over when that member dies.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';

/**
 * Number of instances to register: enough that each of the three members is assigned some of their
 * health checks.
 */
const SERVER_COUNT = 12;
const MEASUREMENT_MS = 5_000;

test('members share Consul health checks and take over those of a killed member', async () => {
  const cluster = await ProcessCluster.start({
    consul: true,
    flags: ['--consul-checks', '127.0.0.0/8'],
  });
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const probeCounts = new Map<string, number>();
  let isHealthy = true;
  const server = createServer((request, response) => {
    probeCounts.set(request.url!, (probeCounts.get(request.url!) ?? 0) + 1);
    response.writeHead(isHealthy ? 200 : 503).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const registerUrl = `http://127.0.0.1:${cluster.member('r1').consulPort}/v1/agent/service/register`;
  for (let i = 0; i < SERVER_COUNT; i++) {
    const Check = { HTTP: `http://127.0.0.1:${port}/${i}`, Interval: '1s' };
    const body = JSON.stringify({ Name: 'web', ID: `s${i}`, Port: 1000 + i, Check });
    expect((await fetch(registerUrl, { method: 'PUT', body })).status).toBe(200);
  }
  const countInState = async (state: string): Promise<number> => {
    const { instances } = await client.instances('web');
    return instances.filter((instance) => instance.state === state).length;
  };
  await until(async () => (await countInState('UP')) === SERVER_COUNT, 'all servers are UP');

  probeCounts.clear();
  await sleep(MEASUREMENT_MS);
  recordMeasurement(
    'health check requests per server in 5 s',
    [...probeCounts.values()].join(', '),
  );
  // One member probes each server about five times in five seconds. If two members ran the same
  // check, the server would get about ten requests.
  expect(Math.max(...probeCounts.values())).toBeLessThanOrEqual(7);
  await cluster.kill('r1');
  isHealthy = false;
  await until(
    async () => (await countInState('DOWN')) === SERVER_COUNT,
    'the remaining members mark all servers DOWN',
  );
  isHealthy = true;
  await until(
    async () => (await countInState('UP')) === SERVER_COUNT,
    'the remaining members mark all servers UP',
  );
}, 90_000);
