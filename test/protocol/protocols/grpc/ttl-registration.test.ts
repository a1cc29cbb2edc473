/**
 * Tests TTL registrations, which stay alive by being renewed: any member accepts a renewal, and
 * nothing is written while the registration is unchanged.
 */
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { callOn } from '../../../support/protocols/grpc/harness.js';
import { LONG_TTL_WEB, useTtlCluster, WEB } from '../../../support/protocols/grpc/ttl-cluster.js';

const { Catalog, Tree } = services;
const DRAINING = 3;
const { call, listInstances, waitForDeparture } = useTtlCluster();

test('one log entry opens the session and registers the instance, also after a deregistration', async () => {
  const request = { ...LONG_TTL_WEB, service: 'returning' };
  for (let round = 0; round < 2; round++) {
    const { instance, revision } = await call(Catalog.RegisterTtl, request);
    expect(await listInstances('returning')).toEqual([instance]);
    // The ID of a session is the revision that opened it.
    const { node } = await call(Tree.Get, { path: '/services/returning/a' });
    expect(node!.stat).toMatchObject({ createRevision: revision, owner: revision });
    await call(Catalog.DeregisterTtl, request);
    expect(await listInstances('returning')).toEqual([]);
  }
});

describe('renewing a TTL registration', () => {
  test('concurrent identical TTL registrations through all members create only one instance', async () => {
    const request = { ...LONG_TTL_WEB, service: 'crowded' };
    const calls = Array.from({ length: 30 }, () => call(Catalog.RegisterTtl, request));
    const sequences = new Set((await Promise.all(calls)).map(({ instance }) => instance!.sequence));
    expect(sequences.size).toBe(1);
    expect(await listInstances('crowded')).toHaveLength(1);
    expect((await call(Catalog.Departures, { service: 'crowded' })).departures).toEqual([]);
  });

  test('renewing a TTL registration with new fields updates the instance in place, without recording a deregistration', async () => {
    const request = { ...LONG_TTL_WEB, service: 'changing' };
    await call(Catalog.RegisterTtl, request);
    await call(Catalog.RegisterTtl, { ...request, state: DRAINING, tags: { version: '2' } });
    const changed = { state: DRAINING, tags: { version: '2' }, sequence: expect.any(Number) };
    expect(await listInstances('changing')).toMatchObject([changed]);
    expect((await call(Catalog.Departures, { service: 'changing' })).departures).toEqual([]);
  });
});

describe('the instance id of a TTL registration', () => {
  test("a TTL registration cannot take a live instance's id from another address, unless takeover is set", async () => {
    const request = { ...LONG_TTL_WEB, service: 'placed' };
    await call(Catalog.RegisterTtl, request);
    const otherAddress = { ...request, address: '10.0.0.2' };
    const inUse = { detail: { code: 'ID_IN_USE' } };
    await expect(call(Catalog.RegisterTtl, otherAddress)).rejects.toMatchObject(inUse);
    await call(Catalog.RegisterTtl, { ...otherAddress, takeover: true });
    expect(await listInstances('placed')).toMatchObject([{ address: '10.0.0.2' }]);
  });

  test('a TTL registration cannot take an id from another port of the same address, unless takeover is set', async () => {
    const first = { ...LONG_TTL_WEB, service: 'same-host' };
    await call(Catalog.RegisterTtl, first);
    const second = { ...first, port: first.port + 1 };
    const inUse = { detail: { code: 'ID_IN_USE' } };
    await expect(call(Catalog.RegisterTtl, second)).rejects.toMatchObject(inUse);
    expect(await listInstances('same-host')).toMatchObject([{ port: first.port }]);
    await call(Catalog.RegisterTtl, { ...second, takeover: true });
    expect(await listInstances('same-host')).toMatchObject([{ port: second.port }]);
    await expect(call(Catalog.RegisterTtl, first)).rejects.toMatchObject(inUse);
  });

  test('deregistering a TTL registration removes it immediately, and a second attempt fails with NO_NODE', async () => {
    const request = { ...LONG_TTL_WEB, service: 'left' };
    await call(Catalog.RegisterTtl, request);
    const { revision } = await call(Catalog.DeregisterTtl, request);
    expect(await listInstances('left')).toEqual([]);
    expect(await waitForDeparture('left')).toMatchObject({ reason: 'closed', revision });
    const unknown = { detail: { code: 'NO_NODE' } };
    await expect(call(Catalog.DeregisterTtl, request)).rejects.toMatchObject(unknown);
  });

  test('a TTL registration is denied while an operator has blocked its instance ID', async () => {
    const request = { ...LONG_TTL_WEB, service: 'barred' };
    await call(Catalog.RegisterTtl, request);
    const { service, id } = request;
    await call(Catalog.SetOverride, { service, id, action: 'block', actor: 'me', reason: '' });
    const denied = { detail: { code: 'DENIED' } };
    await expect(call(Catalog.RegisterTtl, request)).rejects.toMatchObject(denied);
  });
});

test.each([
  { ...WEB, ttlMs: 1 },
  { ...WEB, ttlMs: 600_001 },
  { ...WEB, port: 70_000 },
  { ...WEB, service: 'a/b' },
  { ...WEB, label: 'x'.repeat(300) },
])('an invalid TTL registration is rejected before anything is written: %j', async (request) => {
  // Use a single member, so that only this request could change the revision. The leader of a
  // larger cluster periodically appends log entries to compare state digests.
  const singleMember = await startTestCluster({ members: 1 });
  onTestFinished(() => singleMember.close());
  const caller = new Client(singleMember.endpoints[0]!, credentials.createInsecure());
  onTestFinished(() => caller.close());
  const revision = async () =>
    (await callOn(caller, Catalog.Instances, { service: 'web' })).revision;
  const before = await revision();
  const invalid = { detail: { code: expect.stringMatching(/INVALID_ARGUMENT|TOO_LARGE/) } };
  await expect(callOn(caller, Catalog.RegisterTtl, request)).rejects.toMatchObject(invalid);
  expect(await revision()).toBe(before);
});
