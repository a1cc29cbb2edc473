import { Metadata, type ServiceError } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { StreamResponse } from '../../../../src/common/gen/index.js';
import { Consistency } from '../../../../src/common/gen/index.js';
import { formatEpochToken } from '../../../../src/common/model/cluster-epoch.js';
import type { Method, Outgoing } from '../../../../src/common/rpc/message-types.js';
import { CLUSTER_EPOCH_HEADER, services } from '../../../../src/common/rpc/service-definitions.js';
import { Harness, MessageQueue } from '../../../support/protocols/grpc/harness.js';

const { Tree, Catalog, Sessions, Cluster } = services;
const OTHER_EPOCH = `${'d'.repeat(32)}.1`;

let harness: Harness;
let ownEpoch: string;

beforeAll(async () => {
  harness = await Harness.start();
  ownEpoch = formatEpochToken(harness.member.service.status().clusterEpoch);
  await harness.call(Tree.Create, { path: '/a', data: Buffer.from('kept') });
});
afterAll(() => harness.stop());

function epochMetadata(epoch: string | undefined): Metadata {
  const metadata = new Metadata();
  if (epoch !== undefined) metadata.set(CLUSTER_EPOCH_HEADER, epoch);
  return metadata;
}

interface CallResult {
  readonly headers: readonly unknown[];
  readonly trailers: readonly unknown[];
  readonly error: ServiceError | null;
}

function callUnary<Req, Res>(
  { path, requestSerialize, responseDeserialize }: Method<Req, Res>,
  message: Outgoing<Req>,
  epoch?: string,
): Promise<CallResult> {
  return new Promise((resolve) => {
    let headers: readonly unknown[] = [];
    let error: ServiceError | null = null;
    const call = harness.client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      message as Buffer | Outgoing<Req>,
      epochMetadata(epoch),
      (failure) => {
        error = failure;
      },
    );
    call.on('metadata', (metadata) => {
      headers = metadata.get(CLUSTER_EPOCH_HEADER);
    });
    call.on('status', ({ metadata }) => {
      const trailers = metadata.get(CLUSTER_EPOCH_HEADER);
      setImmediate(() => resolve({ headers, trailers, error }));
    });
  });
}

function openServerStream<Req, Res>(
  { path, requestSerialize, responseDeserialize }: Method<Req, Res>,
  message: Outgoing<Req>,
  epoch?: string,
): MessageQueue<Res> {
  const { client } = harness;
  const call = client.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    message as Buffer | Outgoing<Req>,
    epochMetadata(epoch),
  );
  return new MessageQueue(call as never);
}

function openSessionStream(epoch?: string) {
  const { path, requestSerialize, responseDeserialize } = Sessions.Stream;
  const { client } = harness;
  const metadata = epochMetadata(epoch);
  const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
  return { call, frames: new MessageQueue<StreamResponse>(call as never) };
}

describe('every response names the cluster epoch', () => {
  it('a unary response carries the cluster epoch in its headers, or in its trailers on an error', async () => {
    const results = [
      await callUnary(Tree.Get, { path: '/a' }),
      await callUnary(Tree.Set, { path: '/a' }),
      await callUnary(Cluster.Status, {}),
      await callUnary(Sessions.List, {}),
    ];
    for (const { headers, error } of results) expect([headers, error]).toEqual([[ownEpoch], null]);
    const failures = [
      await callUnary(Tree.Set, { path: '/nothing' }),
      await callUnary(Tree.Get, { path: 'no path' }),
      await callUnary(Sessions.Get, { session: 1 }),
    ];
    for (const { headers, trailers, error } of failures) {
      expect([headers, trailers]).toEqual([[], [ownEpoch]]);
      expect(error).not.toBeNull();
    }
  });

  it('only the first message of each stream carries the cluster epoch', async () => {
    const watch = openServerStream(Tree.Watch, { path: '/a', snapshot: true });
    const subscription = openServerStream(Catalog.Subscribe, { service: 'announced' });
    const first = [await watch.next(), await subscription.next()];
    const registration = openServerStream(Catalog.RegisterStream, {
      service: 'announced',
      port: 80,
    });
    first.push((await registration.next()) as never);
    expect(first.map(({ clusterEpoch }) => clusterEpoch)).toEqual([ownEpoch, ownEpoch, ownEpoch]);
    await harness.call(Tree.Set, { path: '/a' });
    expect((await watch.next(({ events }) => events !== undefined)).clusterEpoch).toBe('');
    expect((await subscription.next(({ changes }) => changes !== undefined)).clusterEpoch).toBe('');
    const { call, frames } = openSessionStream();
    for (const id of [1, 2]) {
      call.write({ operations: [{ id, get: { path: '/a' } }] });
      expect((await frames.next()).clusterEpoch).toBe(id === 1 ? ownEpoch : '');
    }
    for (const stream of [watch, subscription, registration, frames]) stream.cancel();
  });
});

it('a session stream with heartbeats names the epoch without an operation', async () => {
  const { call, frames } = openSessionStream();
  call.write({ heartbeatIntervalMs: 1_000 });
  expect(await frames.next()).toMatchObject({ heartbeat: {}, clusterEpoch: '' });
  expect(await frames.next()).toMatchObject({ heartbeat: undefined, clusterEpoch: ownEpoch });
  await harness.advanceUntil(() => frames.received.some(({ heartbeat }) => heartbeat));
  frames.cancel();
  const invalid = openSessionStream();
  invalid.call.write({ heartbeatIntervalMs: 1 });
  expect((await invalid.frames.end())?.detail?.code).toBe('INVALID_ARGUMENT');
});

describe('a request addressed to another cluster epoch', () => {
  it('only a subscriber from another epoch gets a time to keep its list', async () => {
    const getKeepMs = async (afterRevision: number, epoch: string) => {
      const stream = openServerStream(Catalog.Subscribe, { service: 'none', afterRevision }, epoch);
      const { snapshot } = await stream.next();
      stream.cancel();
      return snapshot!.keepPreviousMs;
    };
    expect([await getKeepMs(1, OTHER_EPOCH), await getKeepMs(0, OTHER_EPOCH)]).toEqual([3_000, 0]);
  });

  it('reads and writes addressed to another cluster epoch are rejected', async () => {
    const { revision } = await harness.call(Tree.Get, { path: '/a' });
    const calls = [
      await callUnary(
        Tree.Get,
        { path: '/a', consistency: Consistency.SESSION, minRevision: 1 },
        OTHER_EPOCH,
      ),
      await callUnary(Tree.List, { path: '/', after: 'a' }, OTHER_EPOCH),
      await callUnary(Tree.Set, { path: '/a' }, OTHER_EPOCH),
      await callUnary(Sessions.Revoke, { session: 3 }, OTHER_EPOCH),
    ];
    for (const { error, trailers } of calls) {
      expect(error?.details).toContain(ownEpoch);
      expect(trailers).toEqual([ownEpoch]);
    }
    expect((await harness.call(Tree.Get, { path: '/a' })).node!.stat!.modifyRevision).toBeLessThan(
      revision + 1,
    );
    expect((await callUnary(Tree.Get, { path: '/a' }, ownEpoch)).error).toBeNull();
  });

  it('a watch or subscription from another cluster epoch restarts with a resync snapshot, at any revision', async () => {
    for (const afterRevision of [1, 2 ** 40]) {
      const watch = openServerStream(Tree.Watch, { path: '/a', afterRevision }, OTHER_EPOCH);
      const subscription = openServerStream(
        Catalog.Subscribe,
        { service: 'announced', afterRevision },
        OTHER_EPOCH,
      );
      const resyncSnapshot = { resync: true, epochChanged: true };
      expect(await watch.next()).toMatchObject({
        clusterEpoch: ownEpoch,
        snapshot: resyncSnapshot,
      });
      expect(await subscription.next()).toMatchObject({
        clusterEpoch: ownEpoch,
        snapshot: resyncSnapshot,
      });
      watch.cancel();
      subscription.cancel();
    }
    const sameEpochWatch = openServerStream(Tree.Watch, { path: '/a', afterRevision: 1 }, ownEpoch);
    expect((await sameEpochWatch.next()).snapshot?.epochChanged).not.toBe(true);
    sameEpochWatch.cancel();
  });

  it('a session stream for another cluster epoch ends with WRONG_CLUSTER before any operation runs', async () => {
    const { call, frames } = openSessionStream(OTHER_EPOCH);
    call.write({ operations: [{ id: 1, create: { path: '/not-here' } }] });
    expect((await frames.end())?.detail?.code).toBe('WRONG_CLUSTER');
    expect((await harness.call(Tree.Get, { path: '/not-here' })).node).toBeUndefined();
  });
});
