/**
 * Tests that a subscriber ends with the list that a new subscriber would get, when it resumes on a
 * newly loaded view or when ACLs change.
 */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { ServiceState } from '../../../../src/common/catalog/catalog-reader.js';
import type { InstanceUpdate } from '../../../../src/common/catalog/instance-cursor.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { CatalogCache } from '../../../../src/protocols/api/cache/catalog-cache.js';
import { createFaultHandler } from '../../../../src/protocols/api/fault-isolation.js';
import { SharedTicker } from '../../../../src/protocols/api/shared-ticker.js';
import type { Delivery } from '../../../../src/server/member/member-api.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { connect } from '../../../support/client/connect.js';
import { Harness, NOOP_LOGGER } from '../../../support/protocols/grpc/harness.js';

const READER = { identities: ['ip:10.9.9.9'] };
const HIDDEN = [{ scheme: 'ip', id: '127.0.0.1', permissions: 31 }] as const;
const OPEN = [{ scheme: 'world', id: 'anyone', permissions: 31 }] as const;

let harness: Harness;
let client: ReturnType<typeof connect>;
beforeAll(async () => {
  harness = await Harness.start();
  client = connect(harness.address);
});
afterAll(async () => {
  await client.close();
  await harness.stop();
});

/** Returns an empty cache, like that of another member. */
function createCache(): CatalogCache {
  const { time, member } = harness;
  const onFault = createFaultHandler(NOOP_LOGGER);
  const ticker = new SharedTicker(time);
  const cache = new CatalogCache({ service: member.service, onFault, deps: time, ticker });
  onTestFinished(() => cache.close());
  return cache;
}

const describe = (instances: Iterable<Instance>) =>
  [...instances].map(({ id, state }) => `${id} ${state}`).sort();

/** Subscribes, by default on a new cache, and resumes from `known` if it is given. */
async function subscribe(service: string, known?: ServiceState, cache = createCache()) {
  const list = new Map(known?.instances.map((instance) => [instance.id, instance]));
  const seenIds = new Set<string>();
  const write = (update: InstanceUpdate): void => {
    if (update.type === 'snapshot') list.clear();
    const changes = update.type === 'changes' ? update.changes : [];
    const listed = update.type === 'snapshot' ? update.instances : [];
    for (const { type, instance } of [
      ...listed.map((instance) => ({ type: 'join', instance })),
      ...changes,
    ]) {
      seenIds.add(instance.id);
      if (type === 'leave') list.delete(instance.id);
      else list.set(instance.id, instance);
    }
  };
  const feed = cache.subscribe<InstanceUpdate>(service, READER, {
    filter: undefined,
    appliesRouting: true,
    resumeFrom: known && { clusterEpoch: known.clusterEpoch, revision: known.lastChangeRevision },
    onChange: () => void feed.flush(),
    sink: { encode: (update) => [update].values(), hasCapacity: () => true, write },
  });
  onTestFinished(() => feed.close());
  await feed.open();
  feed.flush();
  return { seenIds, list: () => describe(list.values()) };
}

const register = (service: string, id: string) =>
  client.register(service, { address: '10.0.0.1', port: id.charCodeAt(0) }, { id, static: true });
const read = (service: string) => createCache().read(service, READER, 'inspection');

test.each<[string, (service: string) => Promise<unknown>]>([
  ['undrain', (service) => client.admin.undrain(service, 'a')],
  ['overwrite', (service) => client.set(`/services/${service}/a`, 'no instance')],
  ['acl', (service) => client.setAcl(`/services/${service}/a`, HIDDEN)],
  ['deregister', (service) => client.deregister(service, 'a')],
])('a newly loaded view knows of an %s that was the last change', async (service, change) => {
  await register(service, 'a');
  await client.admin.drain(service, 'a', { force: true });
  await register(service, 'b');
  const before = await read(service);
  const catalogBefore = await createCache().readAll(READER, 'inspection');
  await change(service);
  const after = await read(service);
  expect(describe(after.instances)).not.toEqual(describe(before.instances));
  expect(after.lastChangeRevision).toBeGreaterThan(before.lastChangeRevision);
  const catalogAfter = await createCache().readAll(READER, 'inspection');
  expect(catalogAfter.lastChangeRevision).toBeGreaterThan(catalogBefore.lastChangeRevision);
  expect((await subscribe(service, before)).list()).toEqual(describe(after.instances));
});

test.each<[string, (path: string) => Promise<unknown>]>([
  ['hidden', (path) => client.setAcl(`${path}/secret`, HIDDEN)],
  [
    'hidden-and-deleted',
    (path) => client.setAcl(`${path}/secret`, HIDDEN).then(() => client.delete(`${path}/secret`)),
  ],
  [
    'in-a-deleted-service',
    (path) => client.setAcl(path, HIDDEN).then(() => client.delete(path, { recursive: true })),
  ],
])('the event history does not reveal an instance that is %s', async (service, hide) => {
  await register(service, 'a');
  const before = await read(service);
  await register(service, 'secret');
  await hide(`/services/${service}`);
  const { seenIds, list } = await subscribe(service, before);
  expect(seenIds).not.toContain('secret');
  expect(list()).toEqual(describe((await read(service)).instances));
});

test('an open subscription follows the ACLs of its instances', async () => {
  for (const id of 'ab') await register('acls', id);
  await client.setAcl('/services/acls/b', HIDDEN);
  const { list } = await subscribe('acls');
  expect(list()).toEqual(['a UP']);
  await client.setAcl('/services/acls/b', OPEN);
  await harness.time.advance(1_000);
  expect(list()).toEqual(['a UP', 'b UP']);
  await client.setAcl('/services/acls/a', HIDDEN);
  await harness.time.advance(1_000);
  expect(list()).toEqual(['b UP']);
});

test('a new subscriber that the member rejects does not end the others', async () => {
  const { service } = harness.member;
  const attach = service.attach.bind(service);
  let isOverloaded = false;
  using _ = vi.spyOn(service, 'attach').mockImplementation((options, sink) => {
    const attachment = attach(options, sink);
    const submit = attachment.submit.bind(attachment);
    const failure = { type: 'failure', code: 'OVERLOADED', message: '', outcome: 'not-applied' };
    vi.spyOn(attachment, 'submit').mockImplementation((requests) => {
      if (!isOverloaded) return submit(requests);
      const { id } = requests[0] as { id: number };
      queueMicrotask(() => sink.deliver([{ ...failure, id, retryAfterMs: 0 } as Delivery]));
    });
    return attachment;
  });
  const cache = createCache();
  const { list } = await subscribe('shared', undefined, cache);
  await register('elsewhere', 'a');
  isOverloaded = true;
  await expect(subscribe('shared', undefined, cache)).rejects.toEqual(errorWith('OVERLOADED'));
  isOverloaded = false;
  await register('shared', 'a');
  await expect.poll(list).toEqual(['a UP']);
});
