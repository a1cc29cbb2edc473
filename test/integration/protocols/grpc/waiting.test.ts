/**
 * Tests what happens when the total backlog for slow subscribers exceeds its limit. The member is
 * real, but the calls are fakes that accept bytes only on demand, which a real connection cannot be
 * forced to do.
 */
import { EventEmitter } from 'node:events';
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { toSplitFields } from '../../../../src/catalog/split.js';
import type { SubscribeResponse } from '../../../../src/gen/index.js';
import { systemTime } from '../../../../src/lib/time/system-clock.js';
import { SNAPSHOTS_AT_ONCE_MAX, SUBSCRIPTIONS_WAITING_MAX } from '../../../../src/model/limits.js';
import { createEnvironment } from '../../../../src/protocols/environment.js';
import { createContext } from '../../../../src/protocols/grpc/context.js';
import { subscribe } from '../../../../src/protocols/grpc/subscription.js';
import { codec, services } from '../../../../src/rpc/definitions.js';
import { eventually, Harness, NOOP_LOGGER } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

class HeldCall extends EventEmitter {
  readonly connection = {};
  readonly request: object;
  readonly messages: SubscribeResponse[] = [];
  /** Total number of instances received in snapshots. */
  shown = 0;
  readonly errors: { readonly code: status; readonly details: string }[] = [];
  #untaken: (() => void)[] = [];

  constructor(service: string) {
    super();
    this.request = codec('SubscribeRequest').decode(codec('SubscribeRequest').encode({ service }));
    this.on('error', (error) => this.errors.push(error));
  }

  readonly proven = [];

  header(): undefined {}

  getPeer(): string {
    return '127.0.0.1:1';
  }

  write(bytes: Buffer, taken: () => void): boolean {
    const message = codec('SubscribeResponse').decode(bytes);
    this.messages.push(message);
    this.shown += message.snapshot?.instances.length ?? 0;
    this.#untaken.push(taken);
    return false;
  }

  /** Simulates the client reading everything that was written so far. */
  take(): void {
    for (const taken of this.#untaken.splice(0)) taken();
  }

  end(): void {}

  get kinds(): string[] {
    const liveness = ['bookmark', 'stale', 'live'];
    return this.messages.map(({ kind }) => kind!).filter((kind) => !liveness.includes(kind));
  }
}

function contextWith(waiting: { total: number }) {
  const { service, metrics } = harness.member;
  return {
    ...createContext({
      service,
      metrics,
      logger: NOOP_LOGGER,
      deps: createEnvironment(systemTime),
    }),
    waiting,
  };
}

/**
 * Registers an instance. At the default size, its tag alone exceeds a connection's send buffer
 * limit.
 */
const register = (service: string, id: string, size = 700_000) =>
  harness.call(services.Catalog.Register, {
    service,
    id,
    port: 1,
    static: true,
    tags: { large: 'x'.repeat(size) },
  });

it('a slow subscriber’s backlog is dropped at the limit and replaced by a resync snapshot when it reads again', async () => {
  await register('w1', 'a');
  const waiting = { total: SUBSCRIPTIONS_WAITING_MAX - 1 };
  const call = new HeldCall('w1');
  expect(subscribe(contextWith(waiting) as never, call as never)).toBeUndefined();
  await eventually(() => call.kinds.length === 1);
  for (const id of ['b', 'c']) await register('w1', id, 1);
  expect(waiting.total).toBe(SUBSCRIPTIONS_WAITING_MAX);
  expect(call.kinds).toEqual(['snapshot']);
  // Simulate other subscribers catching up, which frees capacity for this subscriber's snapshot.
  waiting.total -= 100;
  await eventually(() => {
    call.take();
    return call.kinds.length === 5;
  });
  const snapshots = call.messages.flatMap(({ snapshot }) => snapshot ?? []);
  const shown = snapshots.map(({ resync, instances }) => [resync, instances.map(({ id }) => id)]);
  expect(shown).toEqual([
    [false, ['a']],
    [true, ['a']],
    [true, ['b', 'c']],
  ]);
  call.emit('cancelled');
  expect([waiting.total, call.errors]).toEqual([SUBSCRIPTIONS_WAITING_MAX - 101, []]);
});

it('at the backlog limit, a subscriber with no changes to drop is disconnected and its backlog is released', async () => {
  for (const id of ['a', 'b', 'c']) await register('w2', id);
  const waiting = { total: SUBSCRIPTIONS_WAITING_MAX };
  const call = new HeldCall('w2');
  expect(subscribe(contextWith(waiting) as never, call as never)).toBeUndefined();
  await eventually(() => call.errors.length === 1);
  expect(call.errors[0]!.code).toBe(status.RESOURCE_EXHAUSTED);
  expect(call.errors[0]!.details).toMatchInlineSnapshot(
    `"this member holds too much data for slow subscribers"`,
  );
  await eventually(() => waiting.total === SUBSCRIPTIONS_WAITING_MAX);
});

it('many subscribers that start at once all get a full snapshot, a few at a time', async () => {
  const count = 2_000;
  const ids = Array.from({ length: count }, (_, i) => `i${i}`);
  for (let at = 0; at < count; at += 500)
    await Promise.all(ids.slice(at, at + 500).map((id) => register('w3', id, 1)));
  const free = 2 * SNAPSHOTS_AT_ONCE_MAX * count;
  const waiting = { total: SUBSCRIPTIONS_WAITING_MAX - free };
  const context = contextWith(waiting) as never;
  const crowd = Array.from({ length: 40 }, () => new HeldCall('w3'));
  for (const call of crowd) subscribe(context, call as never);
  await eventually(() => {
    for (const call of crowd) call.take();
    return crowd.every((call) => call.shown === count || call.errors.length > 0);
  });
  expect(crowd.flatMap(({ errors }) => errors)).toEqual([]);
  for (const call of crowd) call.emit('cancelled');
  expect(waiting.total).toBe(SUBSCRIPTIONS_WAITING_MAX - free);
});

it('subscribers that never read delay another subscriber’s snapshot only briefly', async () => {
  for (const id of ['a', 'b']) await register('w4', id);
  const context = contextWith({ total: 0 }) as never;
  const slow = Array.from({ length: SNAPSHOTS_AT_ONCE_MAX }, () => new HeldCall('w4'));
  const prompt = new HeldCall('w4');
  for (const call of [...slow, prompt]) subscribe(context, call as never);
  await eventually(() => slow.every(({ kinds }) => kinds.length === 1));
  expect(prompt.kinds).toEqual([]);
  await eventually(() => {
    prompt.take();
    return prompt.kinds.length === 3;
  });
  for (const call of [...slow, prompt]) call.emit('cancelled');
});

/**
 * Creates two subscribers that read a snapshot of a service with a traffic split and then stop
 * reading.
 */
async function stalledUnderSplit(service: string, waiting: { total: number }) {
  await register(service, 'a', 1);
  const fields = toSplitFields({ tag: 'version', value: '8', weight: 5, seed: 'x' });
  await harness.call(services.Catalog.SetService, { service, settings: { fields } });
  const context = contextWith(waiting);
  const calls = [new HeldCall(service), new HeldCall(service)];
  onTestFinished(() => {
    for (const call of calls) call.emit('cancelled');
    context.catalogCache.close();
  });
  for (const call of calls) subscribe(context, call as never);
  await eventually(() => calls.every(({ kinds }) => kinds.length === 2));
  await register(service, 'large');
  await eventually(() => calls.every(({ kinds }) => kinds.length === 3));
  return calls;
}

it('slow subscribers of a service with a traffic split share one outdated view and get coalesced changes', async () => {
  const waiting = { total: 0 };
  const calls = await stalledUnderSplit('w5', waiting);
  for (const id of ['b', 'c']) await register('w5', id, 1);
  expect(waiting.total).toBe(2);
  for (const call of calls) call.take();
  const { changes } = calls[0]!.messages.findLast(({ kind }) => kind === 'changes')!;
  expect(changes).toMatchObject({
    coalesced: true,
    changes: [{ instance: { id: 'b' } }, { instance: { id: 'c' } }],
  });
  expect(waiting.total).toBe(0);
});

it('a slow subscriber of a service with a traffic split gets a resync snapshot when the backlog limit is exceeded', async () => {
  const waiting = { total: SUBSCRIPTIONS_WAITING_MAX };
  const [call] = await stalledUnderSplit('w6', waiting);
  await register('w6', 'b', 1);
  expect(waiting.total).toBe(SUBSCRIPTIONS_WAITING_MAX);
  await eventually(() => {
    call!.take();
    return call!.shown === 1 + 3;
  });
  expect(call!.messages.findLast(({ snapshot }) => snapshot)!.snapshot!.resync).toBe(true);
  expect(call!.errors).toEqual([]);
});
