/**
 * Tests `Catalog.RegisterTtl` in real time: TTL expiry, renewals that write nothing, and the loss
 * of a member.
 */
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test } from 'vitest';
import { services } from '../../../../src/rpc/definitions.js';
import { startTestCluster } from '../../../../src/testing/index.js';
import { callOn } from '../../../support/protocols/grpc/harness.js';
import {
  LONG_TTL_WEB,
  TTL_MS,
  useTtlCluster,
  WEB,
} from '../../../support/protocols/grpc/keep-cluster.js';

const { Catalog, Cluster } = services;
const { cluster, callers, call, waitForDeparture } = useTtlCluster();

describe('a renewed TTL registration', () => {
  test('a TTL registration can be renewed through any member, and expires when renewals stop', async () => {
    const said = { ...WEB, service: 'lasting' };
    const { instance, renewAfterMs } = await call(Catalog.RegisterTtl, said);
    expect(renewAfterMs).toBe(Math.floor(TTL_MS / 3));
    for (let i = 0; i < 2 * callers.length; i++) {
      await new Promise((resolve) => setTimeout(resolve, renewAfterMs));
      const again = await call(Catalog.RegisterTtl, said);
      expect(again.instance).toEqual(instance);
    }
    expect((await call(Catalog.Departures, { service: 'lasting' })).departures).toEqual([]);
    expect(await waitForDeparture('lasting')).toMatchObject({ reason: 'expired' });
  });

  test('renewing an unchanged TTL registration writes no log entries', async () => {
    const said = { ...LONG_TTL_WEB, service: 'quiet' };
    const { instance } = await call(Catalog.RegisterTtl, said);
    // Renew once through each member, so that all of them know the registration.
    for (const _ of callers) await call(Catalog.RegisterTtl, said);
    const leader = await cluster().leader();
    const at = cluster().members.findIndex(({ name }) => name === leader);
    const log = async () => (await callOn(callers[at]!, Cluster.Status, {})).appliedIndex;
    const entriesOf = async (act: () => Promise<unknown>) => {
      const before = await log();
      await act();
      return (await log()) - before;
    };
    const again = await entriesOf(async () => {
      for (let i = 0; i < 30; i++)
        expect((await call(Catalog.RegisterTtl, said)).instance).toEqual(instance);
    });
    // The leader may append its own digest markers during this time.
    expect(again).toBeLessThanOrEqual(2);
  });

  test('renewing a TTL registration with a shorter TTL applies the new TTL', async () => {
    const said = { ...LONG_TTL_WEB, service: 'patient' };
    await call(Catalog.RegisterTtl, said);
    await call(Catalog.RegisterTtl, { ...said, ttlMs: TTL_MS });
    expect(await waitForDeparture('patient')).toMatchObject({ reason: 'expired' });
  });
});

test('a TTL registration survives the loss of the member that accepted it', async () => {
  const own = await startTestCluster({ seed: 2 });
  onTestFinished(() => own.close());
  const clients = own.members.map(({ name, endpoint }) => {
    return { name, client: new Client(endpoint, credentials.createInsecure()) };
  });
  onTestFinished(() => {
    for (const { client } of clients) client.close();
  });
  const [first, second, third] = clients as [(typeof clients)[0], ...typeof clients];
  const { instance } = await callOn(first.client, Catalog.RegisterTtl, WEB);
  await own.kill(first.name);
  await own.leader();
  for (const { client } of [second!, third!, second!, third!]) {
    await new Promise((resolve) => setTimeout(resolve, TTL_MS / 2));
    expect((await callOn(client, Catalog.RegisterTtl, WEB)).instance).toEqual(instance);
  }
});
