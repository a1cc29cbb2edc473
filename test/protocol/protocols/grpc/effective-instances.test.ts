/**
 * Tests that Subscribe, Instances and server-sent events return the effective instances of a
 * service, with traffic splits and weight rules applied.
 */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { markAsSuspect } from '../../../../src/common/codec/instance.js';
import { ChangeType, type SubscribeRequest } from '../../../../src/common/gen/index.js';
import type { Outgoing } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { instanceNode } from '../../../support/builders/instance.js';
import { toServiceData } from '../../../support/builders/release.js';
import { HttpHarness } from '../../../support/protocols/http/harness.js';

const { Catalog, Tree } = services;
let http: HttpHarness;
beforeAll(async () => {
  http = await HttpHarness.start();
});
afterAll(() => http.stop());

let lastPort = 0;
/** Registers a static instance. An ID that starts with "new" gets the new version. */
function register(service: string, id: string, weight = 100) {
  const tags = { version: id.startsWith('new') ? '8' : '7' };
  const message = { service, id, port: ++lastPort, static: true, takeover: true, tags, weight };
  return http.harness.call(Catalog.Register, message);
}

async function setSplitWeight(service: string, weight: number | undefined) {
  const split =
    weight === undefined
      ? undefined
      : { tag: 'version', value: '8', oldValues: ['7'], weight, seed: 'x' };
  const { exists } = await http.harness.call(Catalog.GetService, { service });
  if (!exists) await http.harness.call(Catalog.SetService, { service });
  return http.harness.call(services.Tree.Set, {
    path: `/services/${service}`,
    data: toServiceData({ split }),
  });
}

const deregister = (service: string, id: string) =>
  http.harness.call(Catalog.Deregister, { service, id });

async function createService(
  service: string,
  ids: readonly string[],
  percent?: number,
): Promise<void> {
  await Promise.all(ids.map((id) => register(service, id)));
  if (percent !== undefined) await setSplitWeight(service, percent);
}

interface Weighted {
  readonly id: string;
  readonly weight: number;
}

const weightsById = (instances: readonly Weighted[]) =>
  Object.fromEntries(instances.map(({ id, weight }) => [id, weight]));

const formatChange = (type: string, { id, weight }: Weighted, reason: string) =>
  `${type} ${id} ${reason || weight}`;

interface Subscriber {
  /** Returns the next snapshot or list of changes. */
  next(): Promise<unknown>;
  /** Opens another stream that resumes after the last message that was read. */
  resume(): Promise<Subscriber>;
}

type Request = Outgoing<SubscribeRequest> & { readonly service: string };

async function subscribeOverGrpc(request: Request): Promise<Subscriber> {
  const stream = http.harness.openServerStream(Catalog.Subscribe, request);
  onTestFinished(() => stream.cancel());
  let afterRevision = 0;
  return {
    next: async () => {
      const { snapshot, changes } = await stream.next((it) => !!(it.snapshot ?? it.changes));
      afterRevision = (snapshot ?? changes)!.revision;
      if (snapshot) return { resync: snapshot.resync, weights: weightsById(snapshot.instances) };
      const changeTypeName = (type: number) =>
        Object.entries(ChangeType).find(([, n]) => n === type)![0];
      return changes!.changes.map((it) =>
        formatChange(changeTypeName(it.type), it.instance!, it.reason),
      );
    },
    resume: () => subscribeOverGrpc({ ...request, afterRevision }),
  };
}

async function subscribeOverSse(request: Request, headers = {}): Promise<Subscriber> {
  const version = request.filter?.tags?.version;
  const query = version === undefined ? '' : `?tag=version=${version}`;
  const events = await http.openEventStream(`/services/${request.service}${query}`, headers);
  onTestFinished(() => events.close());
  const next = async (): Promise<unknown> => {
    const { event, data } = (await events.next())!;
    if (event === 'snapshot') return { resync: data.resync, weights: weightsById(data.instances) };
    if (event !== 'changes') return next();
    const changes: { type: string; instance: Weighted; reason: string }[] = data.changes;
    return changes.map(({ type, instance, reason }) => formatChange(type, instance, reason));
  };
  return { next, resume: () => subscribeOverSse(request, { 'last-event-id': events.lastId }) };
}

describe.each([
  ['grpc', subscribeOverGrpc],
  ['sse', subscribeOverSse],
])('a %s subscriber', (protocol, subscribe) => {
  test('a subscriber receives the weight changes of a traffic split from its start through a rollback to its removal', async () => {
    const service = `${protocol}-rollout`;
    await createService(service, ['old', 'new']);
    const stream = await subscribe({ service });
    expect(await stream.next()).toEqual({ resync: false, weights: { old: 100, new: 100 } });
    await setSplitWeight(service, 0);
    expect(await stream.next()).toEqual(['LEAVE new filtered']);
    await setSplitWeight(service, 20);
    expect(await stream.next()).toEqual(['CHANGE old 65535', 'JOIN new 16384']);
    await setSplitWeight(service, 0);
    expect(await stream.next()).toEqual(['LEAVE new filtered', 'CHANGE old 100']);
    await setSplitWeight(service, undefined);
    expect(await stream.next()).toEqual(['JOIN new 100']);
    await deregister(service, 'new');
    expect(await stream.next()).toEqual(['LEAVE new deregistered']);
  });

  test('a subscriber receives the 0 % version of a split only while the other version has no instance', async () => {
    const service = `${protocol}-fallback`;
    await createService(service, ['old', 'new'], 0);
    const stream = await subscribe({ service });
    expect(await stream.next()).toEqual({ resync: false, weights: { old: 100 } });
    await deregister(service, 'old');
    expect(await stream.next()).toEqual(['LEAVE old deregistered', 'JOIN new 100']);
    await register(service, 'old');
    expect(await stream.next()).toEqual(['LEAVE new filtered', 'JOIN old 100']);
  });

  test('a subscriber receives the 0 % version of a split if its filter selects that version', async () => {
    const service = `${protocol}-filter`;
    await createService(service, ['old', 'new'], 0);
    const stream = await subscribe({ service, filter: { tags: { version: '8' } } });
    expect(await stream.next()).toEqual({ resync: false, weights: { new: 100 } });
    await createService(service, ['old2', 'new2']);
    expect(await stream.next()).toEqual(['JOIN new2 100']);
  });

  test('during a traffic split, a new instance causes only a JOIN, and no weight changes, while the shares stay within tolerance', async () => {
    const service = `${protocol}-join`;
    await createService(service, ['new', ...Array.from({ length: 60 }, (_, i) => `old${i}`)], 50);
    const stream = await subscribe({ service });
    expect(await stream.next()).toMatchObject({ weights: { new: 65_535, old0: 1_092 } });
    await register(service, 'old');
    expect(await stream.next()).toEqual(['JOIN old 1092']);
    await register(service, 'new2');
    expect(await stream.next()).toEqual(['CHANGE new 33301', 'JOIN new2 33301']);
  });

  test('a subscriber receives weight 1 for instances while all of them are registered with weight 0', async () => {
    const service = `${protocol}-zero`;
    await register(service, 'a', 0);
    const stream = await subscribe({ service });
    expect(await stream.next()).toEqual({ resync: false, weights: { a: 1 } });
    await register(service, 'b');
    expect(await stream.next()).toEqual(['CHANGE a 0', 'JOIN b 100']);
  });

  test('an instance restored from a backup keeps its weight beside a live registration', async () => {
    const service = `${protocol}-restored`;
    await setSplitWeight(service, undefined);
    const { path, data } = instanceNode({ service, id: 'a' });
    await http.harness.call(Tree.Create, { path, data: Buffer.from(markAsSuspect(data)!) });
    const stream = await subscribe({ service });
    expect(await stream.next()).toEqual({ resync: false, weights: { a: 100 } });
    await register(service, 'b');
    expect(await stream.next()).toEqual(['JOIN b 100']);
  });

  test.each([
    [undefined, 0, { old: 100 }],
    [20, 0, { old: 100 }],
    [0, undefined, { old: 100, new: 100 }],
  ])(
    'a subscriber that resumes after the split weight changed from %s to %s receives a resync snapshot',
    async (from, to, weights) => {
      const service = `${protocol}-resume-${from}`;
      await createService(service, ['old', 'new'], from);
      const first = await subscribe({ service });
      await first.next();
      await setSplitWeight(service, to);
      expect(await (await first.resume()).next()).toEqual({ resync: true, weights });
    },
  );
});

describe('Subscribe', () => {
  test('Subscribe sends the effective weight when the last positive weight becomes 0', async () => {
    await register('to-zero', 'a');
    const stream = await subscribeOverGrpc({ service: 'to-zero' });
    await stream.next();
    await register('to-zero', 'a', 0);
    expect(await stream.next()).toEqual(['CHANGE a 1']);
  });

  test('Subscribe sends service settings and progress notifications while a traffic split is active', async () => {
    await createService('marks', ['old', 'new'], 5);
    const stream = http.harness.openServerStream(Catalog.Subscribe, { service: 'marks' });
    onTestFinished(() => stream.cancel());
    const { release } = await stream.next(({ kind }) => kind === 'settings');
    expect(release!.split!.weight).toBe(5);
    const { revision } = await register('elsewhere', 'a');
    await http.harness.advanceUntil(() => stream.received.some((it) => it.bookmark! >= revision));
  });

  test('Subscribe with applies_splits sends both versions of a split with their registered weights', async () => {
    await createService('own-rule', ['old', 'new'], 0);
    const stream = await subscribeOverGrpc({ service: 'own-rule', appliesSplits: true });
    expect(await stream.next()).toEqual({ resync: false, weights: { old: 100, new: 100 } });
    await register('own-rule', 'new2', 0);
    expect(await stream.next()).toEqual(['JOIN new2 0']);
  });
});

describe('Instances', () => {
  async function readAllPages(request: Request): Promise<Record<string, number>> {
    const instances: Weighted[] = [];
    let after = '';
    do {
      const page = await http.harness.call(Catalog.Instances, { ...request, limit: 1, after });
      instances.push(...page.instances);
      after = page.nextAfter;
    } while (after !== '');
    return weightsById(instances);
  }

  test('Instances computes effective weights across all pages and reflects later changes', async () => {
    const service = 'paged';
    await createService(service, ['old', 'new']);
    expect(await readAllPages({ service })).toEqual({ old: 100, new: 100 });
    await setSplitWeight(service, 20);
    expect(await readAllPages({ service })).toEqual({ old: 65_535, new: 16_384 });
    await register(service, 'new2');
    expect(await readAllPages({ service })).toEqual({ old: 65_535, new: 8_192, new2: 8_192 });
    await setSplitWeight(service, 0);
    expect(await readAllPages({ service })).toEqual({ old: 100 });
    await deregister(service, 'old');
    expect(await readAllPages({ service })).toEqual({ new: 100, new2: 100 });
  });

  test('Instances returns the 0 % version of a split for a filter that selects it, or with applies_splits', async () => {
    const service = 'idle';
    await createService(service, ['old', 'new'], 0);
    expect(await readAllPages({ service, filter: { tags: { version: '8' } } })).toEqual({
      new: 100,
    });
    expect(await readAllPages({ service, appliesSplits: true })).toEqual({ old: 100, new: 100 });
  });

  test('Instances returns positive weights if all registered weights are 0', async () => {
    await register('all-zero', 'a', 0);
    expect(await readAllPages({ service: 'all-zero' })).toEqual({ a: 1 });
  });
});
