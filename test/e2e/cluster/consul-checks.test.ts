/**
 * Tests that each Consul health check is run by exactly one member, and that another member takes
 * it over when that member dies.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { recordMeasurement, until } from '../../support/drill.js';

/** Enough servers that each of the three members is assigned some checks. */
const SERVERS = 12;
const COUNTED_MS = 5_000;

test('members share Consul health checks and take over those of a killed member', async () => {
  const cluster = await TestCluster.start({
    consul: true,
    flags: ['--consul-checks', '127.0.0.0/8'],
  });
  const roll = connect(cluster.endpoints);
  onTestFinished(() => roll.close());
  const asked = new Map<string, number>();
  let isWell = true;
  const server = createServer((request, response) => {
    asked.set(request.url!, (asked.get(request.url!) ?? 0) + 1);
    response.writeHead(isWell ? 200 : 503).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const door = `http://127.0.0.1:${cluster.member('r1').consulPort}/v1/agent/service/register`;
  for (let i = 0; i < SERVERS; i++) {
    const Check = { HTTP: `http://127.0.0.1:${port}/${i}`, Interval: '1s' };
    const body = JSON.stringify({ Name: 'web', ID: `s${i}`, Port: 1000 + i, Check });
    expect((await fetch(door, { method: 'PUT', body })).status).toBe(200);
  }
  const count = async (state: string): Promise<number> => {
    const { instances } = await roll.instances('web');
    return instances.filter((instance) => instance.state === state).length;
  };
  await until(async () => (await count('UP')) === SERVERS, 'all servers are UP');

  asked.clear();
  await sleep(COUNTED_MS);
  recordMeasurement('health check requests per server in 5 s', [...asked.values()].join(', '));
  // If two members ran the same check, the server would get ten requests.
  expect(Math.max(...asked.values())).toBeLessThanOrEqual(7);
  await cluster.kill('r1');
  isWell = false;
  await until(async () => (await count('DOWN')) === SERVERS, 'the remaining members mark all servers DOWN');
  isWell = true;
  await until(async () => (await count('UP')) === SERVERS, 'the remaining members mark all servers UP');
}, 90_000);
