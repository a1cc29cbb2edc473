/** Tests the messages from which a thin SDK pins keys to the sides of a traffic split. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { isAssignedToNewVersion } from '../../../../src/common/catalog/traffic-split.js';
import type { SubscribeRequest } from '../../../../src/common/gen/index.js';
import { hash32 } from '../../../../src/common/lib/murmur3.js';
import type { Outgoing } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

const { Catalog } = services;

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

function register(service: string, version: string) {
  const instance = { service, id: version, address: '10.0.0.1', port: Number(version) };
  return harness.call(Catalog.Register, { ...instance, static: true, tags: { version } });
}

async function split(service: string, weight: number) {
  const request = { service, version: 'version=8', weight, force: true };
  return (await harness.call(Catalog.SetSplit, request)).release!.split!;
}

function subscribe(service: string, request: Outgoing<SubscribeRequest> = {}) {
  const message = { service, withSplitRouting: true, ...request };
  const stream = harness.openServerStream(Catalog.Subscribe, message);
  onTestFinished(() => stream.cancel());
  const take = async () => {
    for (;;) {
      const next = await stream.next();
      if (next.splitRouting || next.snapshot || next.changes) return next;
    }
  };
  return Object.assign(stream, { take });
}

async function createSplitService(service: string) {
  await register(service, '7');
  await register(service, '8');
  return split(service, 12.34);
}

test('the routing precedes the snapshot, and assigns every key as the SDK does', async () => {
  const stored = await createSplitService('pinned');
  const stream = subscribe('pinned');
  const routing = (await stream.take()).splitRouting!;
  expect(routing).toMatchObject({ tag: 'version', newVersion: '8', oldVersions: ['7'] });
  expect(routing).toMatchObject({ pinsKeys: true, stage: `${stored.seed}/12.34` });
  expect((await stream.take()).snapshot!.instances).toHaveLength(2);
  const keys = Array.from({ length: 2_000 }, (_, i) => `user-${i}`);
  const pinned = keys.filter((key) => hash32(key, routing.hashSeed) < routing.hashThreshold);
  expect(pinned).toEqual(keys.filter((key) => isAssignedToNewVersion(stored, key)));
  expect(pinned.length).toBeGreaterThan(150);
});

test('pinning begins before the instances change, and ends after that', async () => {
  await createSplitService('ordered');
  await split('ordered', 0);
  const stream = subscribe('ordered');
  expect((await stream.take()).splitRouting).toMatchObject({ tag: 'version', pinsKeys: false });
  await stream.take();
  await split('ordered', 50);
  expect((await stream.take()).splitRouting!.pinsKeys).toBe(true);
  expect((await stream.take()).changes).toBeDefined();
  await split('ordered', 100);
  expect((await stream.take()).changes).toBeDefined();
  expect((await stream.take()).splitRouting!.pinsKeys).toBe(false);
  await harness.call(Catalog.SetSplit, { service: 'ordered', end: true, force: true });
  expect((await stream.take()).splitRouting!.tag).toBe('');
});

test('no key is pinned behind a filter for one version, or once a third has replaced the old one', async () => {
  await createSplitService('replaced');
  const filtered = subscribe('replaced', { filter: { tags: { version: '8' } } });
  expect((await filtered.take()).splitRouting!.pinsKeys).toBe(false);
  const stream = subscribe('replaced');
  await stream.next(({ snapshot }) => snapshot !== undefined);
  stream.received.length = 0;
  await register('replaced', '9');
  await harness.call(Catalog.Deregister, { service: 'replaced', id: '7' });
  const { splitRouting } = await stream.next((it) => it.splitRouting !== undefined);
  expect(splitRouting).toMatchObject({ tag: 'version', pinsKeys: false });
});

test('a stream has no routing unless it asks, and cannot also apply splits itself', async () => {
  await createSplitService('plain');
  expect((await subscribe('plain', { withSplitRouting: false }).take()).snapshot).toBeDefined();
  const failure = await subscribe('plain', { appliesSplits: true }).end();
  expect(failure?.detail?.code).toBe('INVALID_ARGUMENT');
});
