/**
 * Tests Catalog.Subscribe on a real member over a real connection: service settings, slow
 * subscribers, and services too large for a single message.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ChangeType, type SubscribeResponse } from '../../../../src/common/gen/index.js';
import { SESSION_TIMEOUT_MS_MAX } from '../../../../src/common/model/limits.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { connect } from '../../../support/client/connect.js';
import {
  eventually,
  Harness,
  type MessageQueue,
  type SessionStream,
} from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

const { Catalog, Tree } = services;

/**
 * The instance weights as a subscriber sees them. A chunked snapshot is applied only once it is
 * complete.
 */
class SubscriberView {
  readonly weightsById = new Map<string, number>();
  readonly #snapshot: [string, number][] = [];

  apply({ snapshot, changes }: SubscribeResponse): void {
    for (const { id, weight } of snapshot?.instances ?? []) this.#snapshot.push([id, weight]);
    if (snapshot?.more === false) {
      this.weightsById.clear();
      for (const [id, weight] of this.#snapshot.splice(0)) this.weightsById.set(id, weight);
    }
    for (const { type, instance } of changes?.changes ?? []) {
      const { id, weight } = instance!;
      if (type === ChangeType.LEAVE) this.weightsById.delete(id);
      else this.weightsById.set(id, weight);
    }
  }
}

const LIVENESS_KINDS = ['bookmark', 'stale', 'live'];

/** Returns the next message about the service, skipping liveness messages. */
function nextDataMessage(
  subscription: MessageQueue<SubscribeResponse>,
): Promise<SubscribeResponse> {
  return subscription.next(({ kind }) => !LIVENESS_KINDS.includes(kind!));
}

async function nextSettings(subscription: MessageQueue<SubscribeResponse>) {
  const { settings } = await subscription.next((message) => message.settings !== undefined);
  return settings;
}

describe('service settings', () => {
  it('Subscribe sends the service settings after the first snapshot and after every settings change', async () => {
    const subscription = harness.openServerStream(Catalog.Subscribe, { service: 's1' });
    expect((await nextDataMessage(subscription)).kind).toBe('snapshot');
    expect(await nextSettings(subscription)).toMatchObject({ policy: '', revision: 0 });
    const setPolicy = (policy: string) =>
      harness.call(Catalog.SetService, { service: 's1', settings: { policy } });
    const { revision } = await setPolicy('p2c');
    expect(await nextSettings(subscription)).toMatchObject({ policy: 'p2c', revision });
    await harness.call(Catalog.Register, { service: 's1', id: 'x', port: 1, static: true });
    expect((await nextDataMessage(subscription)).changes?.changes[0]?.instance?.id).toBe('x');
    await setPolicy('random');
    expect(await nextSettings(subscription)).toMatchObject({ policy: 'random' });
    subscription.cancel();
    const lateSubscription = harness.openServerStream(Catalog.Subscribe, { service: 's1' });
    const first = await nextDataMessage(lateSubscription);
    expect(first.snapshot?.instances.map(({ id }) => id)).toEqual(['x']);
    expect(await nextSettings(lateSubscription)).toMatchObject({ policy: 'random' });
    lateSubscription.cancel();
  });

  it('Subscribe does not report nodes below an instance as instances', async () => {
    await harness.call(Catalog.Register, { service: 's2', id: 'x', port: 1, static: true });
    await harness.call(Tree.Create, { path: '/services/s2/x/below' });
    const subscription = harness.openServerStream(Catalog.Subscribe, { service: 's2' });
    const first = await nextDataMessage(subscription);
    expect(first.snapshot?.instances.map(({ id }) => id)).toEqual(['x']);
    await harness.call(Tree.Set, { path: '/services/s2/x/below', data: Buffer.from('1') });
    await harness.call(Catalog.Register, { service: 's2', id: 'y', port: 1, static: true });
    const { changes } = await subscription.next((message) => message.changes !== undefined);
    expect(changes!.changes.map(({ instance }) => instance?.id)).toEqual(['y']);
    subscription.cancel();
  });
});

// Runs with weights 1 and 0, because an instance with weight 0 makes the member apply routing. It
// then coalesces the revisions that it applied in one event-loop iteration.
describe.each([1, 0])(
  'a subscriber that stops reading, with a lowest weight of %i',
  (lowestWeight) => {
    it('a slow subscriber gets coalesced changes without a new snapshot, while a fast one gets every change', async () => {
      const service = `slow-${lowestWeight}`;
      const register = (weight: number) => {
        const tags = { note: 'x'.repeat(2_000) };
        const spec = { service, id: `i${weight % 10}`, port: 1, weight, tags };
        return harness.call(Catalog.Register, { ...spec, static: true, takeover: true });
      };
      for (let i = 1; i <= 10; i++) await register(i);
      const lowest = { service, id: 'lowest', port: 1, weight: lowestWeight, static: true };
      await harness.call(Catalog.Register, lowest);
      const slow = harness.openServerStream(Catalog.Subscribe, { service });
      const fast = harness.openServerStream(Catalog.Subscribe, { service });
      await nextSettings(slow);
      await nextSettings(fast);
      slow.pause();
      const receivedRevisions: number[] = [];
      const receiveUpTo = async (end: number) => {
        while ((receivedRevisions.at(-1) ?? 0) < end) {
          const { changes } = await fast.next((message) => message.changes !== undefined);
          if (lowestWeight > 0) expect(changes!.coalesced).toBe(false);
          receivedRevisions.push(changes!.revision);
        }
      };
      for (let i = 11; i < 1_000; i += 30) {
        const burst = await Promise.all(Array.from({ length: 30 }, (_, k) => register(i + k)));
        // Keep the fast subscriber caught up, so that it has no backlog when the next burst starts.
        await receiveUpTo(Math.max(...burst.map(({ revision }) => revision)));
      }
      const last = await register(1_010);
      await receiveUpTo(last.revision);
      if (lowestWeight > 0) expect(receivedRevisions).toHaveLength(991);
      slow.resume();
      const view = new SubscriberView();
      const messages: SubscribeResponse[] = [];
      for (let revision = 0; revision < last.revision;) {
        const message = await slow.next(
          (candidate) => candidate.changes !== undefined || !!candidate.snapshot,
        );
        messages.push(message);
        view.apply(message);
        expect(message.snapshot).toBeUndefined();
        ({ revision } = message.changes!);
      }
      expect(messages.some(({ changes }) => changes!.coalesced)).toBe(true);
      expect(messages.length).toBeLessThan(400);
      expect(view.weightsById.get('i0')).toBe(1_010);
      slow.cancel();
      fast.cancel();
    });
  },
);

const INSTANCE_COUNT = 20_000;

/** Registers the instances in pipelined batches of 1,000. */
async function registerMany(stream: SessionStream, service: string): Promise<void> {
  for (let from = 1; from <= INSTANCE_COUNT; from += 1_000) {
    const operations = Array.from({ length: 1_000 }, (_, k) => ({
      id: from + k,
      seq: from + k,
      timeoutMs: 30_000,
      register: { service, id: `${from + k}`, port: 1, tags: { zone: 'a', rack: `${k}` } },
    }));
    stream.send({ operations, ackedSeq: from });
    await stream.response(from + 999);
  }
}

describe('a service of 20 000 instances', () => {
  it('a service with 20,000 instances is delivered in full by Subscribe, Instances and an SDK watch, and closing their session removes all of them in one revision', async () => {
    const service = 'many';
    // The member caches this service and those of earlier tests for a while, each with a watch.
    const cachedWatches = harness.member.service.status().watches + 1;
    const stream = harness.stream();
    // Use the maximum session timeout, because the test sends no heartbeats. If the session
    // expired, its instances could stay listed as possibly alive instead of being removed.
    const open = { secret: Buffer.alloc(16, 5), timeoutMs: SESSION_TIMEOUT_MS_MAX };
    stream.send({ operations: [{ id: INSTANCE_COUNT + 1, open }] });
    await stream.response(INSTANCE_COUNT + 1);
    await registerMany(stream, service);
    const pages: number[] = [];
    const ids = new Set<string>();
    for (let after = ''; pages.length === 0 || after !== '';) {
      const page = await harness.call(Catalog.Instances, { service, after });
      for (const { id } of page.instances) ids.add(id);
      pages.push(page.instances.length);
      after = page.nextAfter;
    }
    expect([ids.size, Math.max(...pages)]).toEqual([INSTANCE_COUNT, 1_000]);
    const subscription = harness.openServerStream(Catalog.Subscribe, { service });
    const view = new SubscriberView();
    while (view.weightsById.size === 0) view.apply(await subscription.next());
    expect(view.weightsById.size).toBe(INSTANCE_COUNT);
    const client = connect(harness.address);
    const watch = client.watch(`/services/${service}`, {
      scope: 'children',
      buffer: INSTANCE_COUNT,
    });
    const watchEvents: [string, number][] = [];
    const iterator = watch[Symbol.asyncIterator]();
    /** Waits, without a timeout, for the next snapshot or change event and records it. */
    const readWatchEvent = async () => {
      for (;;) {
        const { value: event } = await iterator.next();
        if (event?.type === 'snapshot') return watchEvents.push([event.type, event.nodes.length]);
        if (event?.type === 'change') return watchEvents.push([event.type, event.changes.length]);
      }
    };
    await readWatchEvent();
    stream.send({
      operations: [
        { id: INSTANCE_COUNT + 2, seq: INSTANCE_COUNT + 1, close: {}, timeoutMs: 30_000 },
      ],
    });
    const revisions = new Set<number>();
    let parts = 0;
    for (let more = true; more; parts++) {
      const message = await subscription.next((candidate) => candidate.changes !== undefined);
      view.apply(message);
      revisions.add(message.changes!.revision);
      ({ more } = message.changes!);
    }
    expect([view.weightsById.size, revisions.size, parts > 1]).toEqual([0, 1, true]);
    await readWatchEvent();
    expect(watchEvents).toEqual([
      ['snapshot', INSTANCE_COUNT],
      ['change', INSTANCE_COUNT],
    ]);
    await client.close();
    stream.cancel();
    subscription.cancel();
    await eventually(() => harness.member.service.status().watches <= cachedWatches);
  });
});
