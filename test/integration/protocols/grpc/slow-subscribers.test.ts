/**
 * Tests what happens when the total backlog for slow subscribers exceeds its limit. The member is
 * real, but the calls are fakes that accept bytes only on demand, which a real connection cannot be
 * forced to do.
 */

import { EventEmitter } from 'node:events';
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { toSplitFields } from '../../../../src/catalog/traffic-split.js';
import type { SubscribeResponse } from '../../../../src/gen/index.js';
import { systemTime } from '../../../../src/lib/time/system-clock.js';
import { createEnvironment } from '../../../../src/protocols/environment.js';
import { createContext } from '../../../../src/protocols/grpc/adapter-context.js';
import {
  SNAPSHOTS_AT_ONCE_MAX,
  SUBSCRIPTIONS_WAITING_MAX,
} from '../../../../src/protocols/grpc/limits.js';
import { subscribe } from '../../../../src/protocols/grpc/subscription.js';
import { codec, services } from '../../../../src/rpc/service-definitions.js';
import { createProtocolContext } from '../../../support/protocols/fake-member.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

class ManualReadCall extends EventEmitter {
  readonly connection = {};
  readonly request: object;
  readonly messages: SubscribeResponse[] = [];
  /** Total number of instances received in snapshots. */
  snapshotInstanceCount = 0;
  readonly errors: { readonly code: status; readonly details: string }[] = [];
  #pendingCallbacks: (() => void)[] = [];

  constructor(service: string) {
    super();
    this.request = codec('SubscribeRequest').decode(codec('SubscribeRequest').encode({ service }));
    this.on('error', (error) => this.errors.push(error));
  }

  readonly authenticatedIdentities = [];

  header(): undefined {}

  getPeer(): string {
    return '127.0.0.1:1';
  }

  write(bytes: Buffer, onFlushed: () => void): boolean {
    const message = codec('SubscribeResponse').decode(bytes);
    this.messages.push(message);
    this.snapshotInstanceCount += message.snapshot?.instances.length ?? 0;
    this.#pendingCallbacks.push(onFlushed);
    return false;
  }

  /** Simulates the client reading everything that was written so far. */
  readAll(): void {
    for (const onFlushed of this.#pendingCallbacks.splice(0)) onFlushed();
  }

  end(): void {}

  get kinds(): string[] {
    const liveness = ['bookmark', 'stale', 'live'];
    return this.messages.map(({ kind }) => kind!).filter((kind) => !liveness.includes(kind));
  }
}

function createContextWithBacklog(backlog: { total: number }) {
  const { service, metrics } = harness.member;
  return {
    ...createContext({
      service,
      metrics,
      api: createProtocolContext(service).api,
      deps: createEnvironment(systemTime),
    }),
    waiting: backlog,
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
  const backlog = { total: SUBSCRIPTIONS_WAITING_MAX - 1 };
  const call = new ManualReadCall('w1');
  expect(subscribe(createContextWithBacklog(backlog) as never, call as never)).toBeUndefined();
  await eventually(() => call.kinds.length === 1);
  for (const id of ['b', 'c']) await register('w1', id, 1);
  expect(backlog.total).toBe(SUBSCRIPTIONS_WAITING_MAX);
  expect(call.kinds).toEqual(['snapshot']);
  // Simulate other subscribers catching up, which frees capacity for this subscriber's snapshot.
  backlog.total -= 100;
  await eventually(() => {
    call.readAll();
    return call.kinds.length === 5;
  });
  const snapshots = call.messages.flatMap(({ snapshot }) => snapshot ?? []);
  const snapshotSummary = snapshots.map(({ resync, instances }) => [
    resync,
    instances.map(({ id }) => id),
  ]);
  expect(snapshotSummary).toEqual([
    [false, ['a']],
    [true, ['a']],
    [true, ['b', 'c']],
  ]);
  call.emit('cancelled');
  expect([backlog.total, call.errors]).toEqual([SUBSCRIPTIONS_WAITING_MAX - 101, []]);
});

it("when the member's limit on buffered data is reached, a slow subscriber that is still receiving its snapshot is disconnected with RESOURCE_EXHAUSTED", async () => {
  for (const id of ['a', 'b', 'c']) await register('w2', id);
  const backlog = { total: SUBSCRIPTIONS_WAITING_MAX };
  const call = new ManualReadCall('w2');
  expect(subscribe(createContextWithBacklog(backlog) as never, call as never)).toBeUndefined();
  await eventually(() => call.errors.length === 1);
  expect(call.errors[0]!.code).toBe(status.RESOURCE_EXHAUSTED);
  expect(call.errors[0]!.details).toMatchInlineSnapshot(
    `"this member holds too much data for slow subscribers"`,
  );
  await eventually(() => backlog.total === SUBSCRIPTIONS_WAITING_MAX);
});

it('many subscribers that start at once all get a full snapshot, a few at a time', async () => {
  const count = 2_000;
  const ids = Array.from({ length: count }, (_, i) => `i${i}`);
  for (let offset = 0; offset < count; offset += 500)
    await Promise.all(ids.slice(offset, offset + 500).map((id) => register('w3', id, 1)));
  const freeCapacity = 2 * SNAPSHOTS_AT_ONCE_MAX * count;
  const backlog = { total: SUBSCRIPTIONS_WAITING_MAX - freeCapacity };
  const context = createContextWithBacklog(backlog) as never;
  const subscribers = Array.from({ length: 40 }, () => new ManualReadCall('w3'));
  for (const call of subscribers) subscribe(context, call as never);
  await eventually(() => {
    for (const call of subscribers) call.readAll();
    return subscribers.every(
      (call) => call.snapshotInstanceCount === count || call.errors.length > 0,
    );
  });
  expect(subscribers.flatMap(({ errors }) => errors)).toEqual([]);
  for (const call of subscribers) call.emit('cancelled');
  expect(backlog.total).toBe(SUBSCRIPTIONS_WAITING_MAX - freeCapacity);
});

it('subscribers that never read delay another subscriber’s snapshot only briefly', async () => {
  for (const id of ['a', 'b']) await register('w4', id);
  const context = createContextWithBacklog({ total: 0 }) as never;
  const slowCalls = Array.from({ length: SNAPSHOTS_AT_ONCE_MAX }, () => new ManualReadCall('w4'));
  const fastCall = new ManualReadCall('w4');
  for (const call of [...slowCalls, fastCall]) subscribe(context, call as never);
  await eventually(() => slowCalls.every(({ kinds }) => kinds.length === 1));
  expect(fastCall.kinds).toEqual([]);
  await eventually(() => {
    fastCall.readAll();
    return fastCall.kinds.length === 3;
  });
  for (const call of [...slowCalls, fastCall]) call.emit('cancelled');
});

/**
 * Sets a traffic split on a service, and returns two subscribers to it that stop reading after the
 * first messages.
 */
async function stallSubscribersUnderSplit(service: string, backlog: { total: number }) {
  await register(service, 'a', 1);
  const fields = toSplitFields({ tag: 'version', value: '8', weight: 5, seed: 'x' });
  await harness.call(services.Catalog.SetService, { service, settings: { fields } });
  const context = createContextWithBacklog(backlog);
  const calls = [new ManualReadCall(service), new ManualReadCall(service)];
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

it('slow subscribers of a service with a traffic split share one buffered instance list, and get the missed changes in one message when they read again', async () => {
  const backlog = { total: 0 };
  const calls = await stallSubscribersUnderSplit('w5', backlog);
  for (const id of ['b', 'c']) await register('w5', id, 1);
  expect(backlog.total).toBe(2);
  for (const call of calls) call.readAll();
  const { changes } = calls[0]!.messages.findLast(({ kind }) => kind === 'changes')!;
  expect(changes).toMatchObject({
    coalesced: true,
    changes: [{ instance: { id: 'b' } }, { instance: { id: 'c' } }],
  });
  expect(backlog.total).toBe(0);
});

it('a slow subscriber of a service with a traffic split gets a resync snapshot when the backlog limit is exceeded', async () => {
  const backlog = { total: SUBSCRIPTIONS_WAITING_MAX };
  const [call] = await stallSubscribersUnderSplit('w6', backlog);
  await register('w6', 'b', 1);
  expect(backlog.total).toBe(SUBSCRIPTIONS_WAITING_MAX);
  await eventually(() => {
    call!.readAll();
    return call!.snapshotInstanceCount === 1 + 3;
  });
  expect(call!.messages.findLast(({ snapshot }) => snapshot)!.snapshot!.resync).toBe(true);
  expect(call!.errors).toEqual([]);
});
