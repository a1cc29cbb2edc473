/**
 * Tests `Catalog.RegisterTtl` in real time: TTL expiry, renewals that write nothing, and the loss
 * of a member.
 */
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { disableSuspects } from '../../../support/client/disable-suspects.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { callOn } from '../../../support/protocols/grpc/harness.js';
import {
  LONG_TTL_WEB,
  TTL_MS,
  useTtlCluster,
  WEB,
} from '../../../support/protocols/grpc/ttl-cluster.js';

const { Catalog, Cluster } = services;
const { cluster, callers, call, waitForDeparture } = useTtlCluster();

describe('a renewed TTL registration', () => {
  test('a TTL registration can be renewed through any member, and expires when renewals stop', async () => {
    const request = { ...WEB, service: 'lasting' };
    await disableSuspects(cluster().endpoints[0]!, request.service);
    const { instance, renewAfterMs } = await call(Catalog.RegisterTtl, request);
    expect(renewAfterMs).toBe(Math.floor(TTL_MS / 3));
    for (let i = 0; i < 2 * callers.length; i++) {
      await new Promise((resolve) => setTimeout(resolve, renewAfterMs));
      const renewal = await call(Catalog.RegisterTtl, request);
      expect(renewal.instance).toEqual(instance);
    }
    expect((await call(Catalog.Departures, { service: 'lasting' })).departures).toEqual([]);
    expect(await waitForDeparture('lasting')).toMatchObject({ reason: 'expired' });
  });

  test('renewing an unchanged TTL registration writes no log entries', async () => {
    const request = { ...LONG_TTL_WEB, service: 'quiet' };
    const { instance } = await call(Catalog.RegisterTtl, request);
    // Renew once through each member, so that all of them know the registration.
    for (const _ of callers) await call(Catalog.RegisterTtl, request);
    const leader = await cluster().leader();
    const leaderIndex = cluster().members.findIndex(({ name }) => name === leader);
    const getAppliedIndex = async () =>
      (await callOn(callers[leaderIndex]!, Cluster.Status, {})).appliedIndex;
    const countLogEntries = async (action: () => Promise<unknown>) => {
      const indexBefore = await getAppliedIndex();
      await action();
      return (await getAppliedIndex()) - indexBefore;
    };
    const entriesWritten = await countLogEntries(async () => {
      for (let i = 0; i < 30; i++)
        expect((await call(Catalog.RegisterTtl, request)).instance).toEqual(instance);
    });
    // Allow up to two entries, because the leader periodically appends its own entries to compare
    // state hashes between members.
    expect(entriesWritten).toBeLessThanOrEqual(2);
  });

  test('renewing a TTL registration with a shorter TTL applies the new TTL', async () => {
    const request = { ...LONG_TTL_WEB, service: 'patient' };
    await disableSuspects(cluster().endpoints[0]!, request.service);
    await call(Catalog.RegisterTtl, request);
    await call(Catalog.RegisterTtl, { ...request, ttlMs: TTL_MS });
    expect(await waitForDeparture('patient')).toMatchObject({ reason: 'expired' });
  });
});

test('a TTL registration survives the loss of the member that accepted it', async () => {
  const dedicatedCluster = await startTestCluster({ seed: 2 });
  onTestFinished(() => dedicatedCluster.close());
  const clients = dedicatedCluster.members.map(({ name, endpoint }) => {
    return { name, client: new Client(endpoint, credentials.createInsecure()) };
  });
  onTestFinished(() => {
    for (const { client } of clients) client.close();
  });
  const [first, second, third] = clients as [(typeof clients)[0], ...typeof clients];
  const { instance } = await callOn(first.client, Catalog.RegisterTtl, WEB);
  await dedicatedCluster.kill(first.name);
  await dedicatedCluster.leader();
  for (const { client } of [second!, third!, second!, third!]) {
    await new Promise((resolve) => setTimeout(resolve, TTL_MS / 2));
    expect((await callOn(client, Catalog.RegisterTtl, WEB)).instance).toEqual(instance);
  }
});
