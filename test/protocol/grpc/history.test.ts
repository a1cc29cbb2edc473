import { Metadata, type ServiceError } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { StreamResponse } from '../../../src/gen/index.js';
import { formatEpochToken } from '../../../src/model/cluster-epoch.js';
import { HISTORY_HEADER, services } from '../../../src/rpc/definitions.js';
import type { Method, Outgoing } from '../../../src/rpc/message-types.js';
import { Harness, MessageQueue } from '../../support/protocols/grpc/harness.js';

const { Tree, Catalog, Sessions, Cluster } = services;
const OTHER = `${'d'.repeat(32)}.1`;

let harness: Harness;
let own: string;

beforeAll(async () => {
  harness = await Harness.start();
  own = formatEpochToken(harness.member.service.status().history);
  await harness.call(Tree.Create, { path: '/a', data: Buffer.from('kept') });
});
afterAll(() => harness.stop());

function meantFor(history: string | undefined): Metadata {
  const metadata = new Metadata();
  if (history !== undefined) metadata.set(HISTORY_HEADER, history);
  return metadata;
}

interface Told {
  readonly headers: readonly unknown[];
  readonly trailers: readonly unknown[];
  readonly error: ServiceError | null;
}

function ask<Req, Res>(
  { path, requestSerialize, responseDeserialize }: Method<Req, Res>,
  message: Outgoing<Req>,
  history?: string,
): Promise<Told> {
  return new Promise((resolve) => {
    let headers: readonly unknown[] = [];
    let error: ServiceError | null = null;
    const call = harness.client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      message as Buffer | Outgoing<Req>,
      meantFor(history),
      (failure) => {
        error = failure;
      },
    );
    call.on('metadata', (metadata) => {
      headers = metadata.get(HISTORY_HEADER);
    });
    call.on('status', ({ metadata }) => {
      const trailers = metadata.get(HISTORY_HEADER);
      setImmediate(() => resolve({ headers, trailers, error }));
    });
  });
}

function follow<Req, Res>(
  { path, requestSerialize, responseDeserialize }: Method<Req, Res>,
  message: Outgoing<Req>,
  history?: string,
): MessageQueue<Res> {
  const { client } = harness;
  const call = client.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    message as Buffer | Outgoing<Req>,
    meantFor(history),
  );
  return new MessageQueue(call as never);
}

function converse(history?: string) {
  const { path, requestSerialize, responseDeserialize } = Sessions.Stream;
  const { client } = harness;
  const meant = meantFor(history);
  const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, meant);
  return { call, frames: new MessageQueue<StreamResponse>(call as never) };
}

describe('every response names the cluster epoch', () => {
  it('a unary response carries the cluster epoch in its headers, or in its trailers on an error', async () => {
    const answers = [
      await ask(Tree.Get, { path: '/a' }),
      await ask(Tree.Set, { path: '/a' }),
      await ask(Cluster.Status, {}),
      await ask(Sessions.List, {}),
    ];
    for (const { headers, error } of answers) expect([headers, error]).toEqual([[own], null]);
    const refused = [
      await ask(Tree.Set, { path: '/nothing' }),
      await ask(Tree.Get, { path: 'no path' }),
      await ask(Sessions.Get, { session: 1 }),
    ];
    for (const { headers, trailers, error } of refused) {
      expect([headers, trailers]).toEqual([[], [own]]);
      expect(error).not.toBeNull();
    }
  });

  it('only the first message of each stream carries the cluster epoch', async () => {
    const watch = follow(Tree.Watch, { path: '/a', snapshot: true });
    const roll = follow(Catalog.Subscribe, { service: 'told' });
    const first = [await watch.next(), await roll.next()];
    const hold = follow(Catalog.RegisterStream, { service: 'told', port: 80 });
    first.push((await hold.next()) as never);
    expect(first.map(({ clusterEpoch }) => clusterEpoch)).toEqual([own, own, own]);
    await harness.call(Tree.Set, { path: '/a' });
    expect((await watch.next(({ events }) => events !== undefined)).clusterEpoch).toBe('');
    expect((await roll.next(({ changes }) => changes !== undefined)).clusterEpoch).toBe('');
    const { call, frames } = converse();
    for (const id of [1, 2]) {
      call.write({ operations: [{ id, get: { path: '/a' } }] });
      expect((await frames.next()).clusterEpoch).toBe(id === 1 ? own : '');
    }
    for (const each of [watch, roll, hold, frames]) each.cancel();
  });
});

describe('a request addressed to another cluster epoch', () => {
  it('reads and writes addressed to another cluster epoch are rejected', async () => {
    const { revision } = await harness.call(Tree.Get, { path: '/a' });
    const calls = [
      await ask(Tree.Get, { path: '/a', consistency: 1, minRevision: 1 }, OTHER),
      await ask(Tree.List, { path: '/', after: 'a' }, OTHER),
      await ask(Tree.Set, { path: '/a' }, OTHER),
      await ask(Sessions.Revoke, { session: 3 }, OTHER),
    ];
    for (const { error, trailers } of calls) {
      expect(error?.details).toContain(own);
      expect(trailers).toEqual([own]);
    }
    expect((await harness.call(Tree.Get, { path: '/a' })).node!.stat!.modifyRevision).toBeLessThan(
      revision + 1,
    );
    expect((await ask(Tree.Get, { path: '/a' }, own)).error).toBeNull();
  });

  it('a watch or subscription from another cluster epoch restarts with a resync snapshot, at any revision', async () => {
    for (const afterRevision of [1, 2 ** 40]) {
      const watch = follow(Tree.Watch, { path: '/a', afterRevision }, OTHER);
      const roll = follow(Catalog.Subscribe, { service: 'told', afterRevision }, OTHER);
      const anew = { resync: true, epochChanged: true };
      expect(await watch.next()).toMatchObject({ clusterEpoch: own, snapshot: anew });
      expect(await roll.next()).toMatchObject({ clusterEpoch: own, snapshot: anew });
      watch.cancel();
      roll.cancel();
    }
    const same = follow(Tree.Watch, { path: '/a', afterRevision: 1 }, own);
    expect((await same.next()).snapshot?.epochChanged).not.toBe(true);
    same.cancel();
  });

  it('a session stream for another cluster epoch ends with WRONG_CLUSTER before any operation runs', async () => {
    const { call, frames } = converse(OTHER);
    call.write({ operations: [{ id: 1, create: { path: '/not-here' } }] });
    expect((await frames.end())?.detail?.code).toBe('WRONG_CLUSTER');
    expect((await harness.call(Tree.Get, { path: '/not-here' })).node).toBeUndefined();
  });
});
