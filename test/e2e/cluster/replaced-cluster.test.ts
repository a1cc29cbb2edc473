/**
 * Tests that clients switch to the cluster that replaces theirs, and never treat data from the old
 * cluster as current. Real members with empty disks start at the addresses of the killed ones while
 * the clients keep running.
 */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as grpc from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import type { Client, ClientLogger } from '../../../src/client/index.js';
import { installResolver } from '../../../src/client/integrations/grpc/index.js';
import { createFetch } from '../../../src/client/integrations/http/index.js';
import { startHttpServer } from '../../support/cli/check/servers.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { createCaller, startServer } from '../../support/integrations/grpc/support.js';
import { Processes } from '../../support/system/processes.js';

const addressAt = (port: number) => ({ address: '127.0.0.1', port });

function createClient(endpoints: readonly string[], warnings: string[] = []): Client {
  const ignore = (): void => undefined;
  const warn = (_: object, text: string): void => void warnings.push(text);
  const logger: ClientLogger = { debug: ignore, info: ignore, warn, error: ignore };
  const newClient = connect(endpoints, { logger });
  onTestFinished(() => newClient.close());
  return newClient;
}

/** Counts the SDK warnings that say that the cluster was replaced. */
const countReplacementWarnings = (warnings: readonly string[]): number =>
  warnings.filter((text) => text.startsWith('the cluster was replaced')).length;

test.each([1, 3])(
  'SDK service discovery, watches and registrations recover after the cluster is replaced by a new one with %i members',
  async (members) => {
    const cluster = await ProcessCluster.start({ members });
    const { endpoints } = cluster;
    const oldClient = connect(endpoints);
    for (const port of [1, 2, 3, 4])
      await oldClient.register('web', addressAt(port), { id: `old${port}` });
    const warnings: string[] = [];
    const caller = createClient(endpoints, warnings);
    const view = await caller.discover('web').ready({ min: 4 });
    const survivingRegistration = await createClient(endpoints).register('stays', addressAt(9), {
      id: 'one',
    });
    const states: string[] = [];
    view.subscribe(({ state, instances }) =>
      states.push(`${state} ${instances.map(({ id }) => id)}`),
    );
    const resyncFlags: boolean[] = [];
    caller.watch('/services/web', { scope: 'children' }).subscribe((event) => {
      if (event.type === 'snapshot') resyncFlags.push(event.resync);
    });
    await until(() => resyncFlags.length === 1, 'the watch has its first snapshot');
    await cluster.killAll();
    await oldClient.close();
    await cluster.bootstrapNewCluster();

    const server = createClient(endpoints);
    await server.register('web', addressAt(5), { id: 'new' });
    await until(
      () => view.state === 'LIVE' && view.instances.length === 1,
      'the discovery has the new instance list',
    );
    // Advance past the old cluster's last revision, to check that none of its data reappears.
    for (let i = 0; i < 60; i++) await server.create(`/n${i}`);
    await server.register('web', addressAt(6), { id: 'newer' });
    await until(() => view.instances.length === 2, 'the discovery sees the second instance');
    const ids = view.instances.map(({ id }) => id);
    expect([ids, view.state, view.ageMs]).toEqual([['new', 'newer'], 'LIVE', 0]);
    const { instances, clusterEpoch } = await caller.instances('web');
    expect(instances.map(({ id }) => id)).toEqual(ids);
    expect(caller.describe().clusterEpoch).toBe(clusterEpoch);
    const statesAfterOutage = states.slice(states.findIndex((entry) => entry.startsWith('STALE')));
    expect(
      statesAfterOutage.filter((entry) => entry.startsWith('LIVE') && entry.includes('old')),
    ).toEqual([]);
    expect(resyncFlags).toEqual([false, true]);
    expect(countReplacementWarnings(warnings)).toBe(1);
    await until(
      async () => (await caller.instances('stays')).instances.length === 1,
      'the surviving server has registered again',
    );
    // Other clients may see the registration slightly before the server itself does.
    await until(
      () => survivingRegistration.state === 'REGISTERED',
      'the server sees its registration',
    );
  },
  120_000,
);

test('gRPC channels, fetch and `watch --exec` pick up the instances of a replacement cluster', async () => {
  const cluster = await ProcessCluster.start({ members: 1 });
  const { endpoints, dir } = cluster;
  const oldClient = connect(endpoints);
  await oldClient.register('web', addressAt(1), { id: 'old' });
  await oldClient.register('names', { ...addressAt(1), protocol: 'grpc' }, { id: 'old' });
  const caller = createClient(endpoints);
  installResolver(caller, { scheme: 'replaced' });
  const grpcCaller = createCaller(grpc, 'replaced:///names');
  onTestFinished(() => grpcCaller[Symbol.dispose]());
  const serviceFetch = createFetch(caller.discover('web'));
  const runsFile = join(dir, 'runs');
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = endpoints;
  processes.start('watch', 'web', '--exec', `echo "$ROLLCALL_URLS" >> ${runsFile}`);
  await until(() => existsSync(runsFile), 'the hook has run for the old cluster');
  await grpcCaller.fetchServerName().catch(() => undefined);
  await cluster.killAll();
  await oldClient.close();
  await cluster.bootstrapNewCluster();

  const grpcServer = await startServer('new');
  onTestFinished(() => grpcServer[Symbol.asyncDispose]());
  const port = await startHttpServer((_, response) => response.end('hello'));
  const server = createClient(endpoints);
  await server.register('web', addressAt(port), { id: 'new' });
  await server.register(
    'names',
    { ...addressAt(grpcServer.port), protocol: 'grpc' },
    { id: 'new' },
  );
  await until(
    async () => (await grpcCaller.fetchServerName().catch(() => '')) === 'new',
    'the gRPC channel reaches the new server',
  );
  await until(
    async () => (await serviceFetch('/').catch(() => undefined))?.ok,
    'fetch reaches the new server',
  );
  const readLastRun = () => readFileSync(runsFile, 'utf8').trimEnd().split('\n').at(-1);
  await until(
    () => readLastRun() === `http://127.0.0.1:${port}`,
    'the hook has run for the new server',
  );
}, 120_000);

test('a client given endpoints of two clusters fails with WRONG_CLUSTER, names both, and writes to neither', async () => {
  const [firstCluster, secondCluster] = [
    await ProcessCluster.start({ members: 1 }),
    await ProcessCluster.start({ members: 1 }),
  ];
  const mixedEndpoints = [...firstCluster.endpoints, ...secondCluster.endpoints];
  const mixedClient = createClient(mixedEndpoints);
  const calls = [
    mixedClient.instances('web'),
    mixedClient.create('/x'),
    mixedClient.status(),
    mixedClient.register('web', addressAt(1)),
  ];
  for (const call of await Promise.allSettled(calls)) {
    expect(call).toMatchObject({ status: 'rejected', reason: { code: 'WRONG_CLUSTER' } });
    for (const endpoint of mixedEndpoints)
      expect(String((call as PromiseRejectedResult).reason)).toContain(endpoint);
  }
  await expect(mixedClient.discover('web').ready()).rejects.toMatchObject({
    code: 'WRONG_CLUSTER',
  });
  const processes = new Processes();
  processes.endpoints = mixedEndpoints;
  onTestFinished(() => processes.stopAll());
  expect(await processes.run('services')).toMatchObject({
    err: expect.stringContaining('WRONG_CLUSTER'),
  });
  for (const { endpoints } of [firstCluster, secondCluster])
    expect(await createClient(endpoints).get('/x')).toBeUndefined();
}, 120_000);
