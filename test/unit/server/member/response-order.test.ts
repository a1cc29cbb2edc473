/**
 * Tests the order of responses among the events and snapshots of a connection: a response never
 * overtakes older events (W7).
 */

import { describe, expect, it } from 'vitest';
import { asIndex } from '../../../../src/common/model/id-types.js';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../../../src/common/model/limits.js';
import {
  ReadIndexRounds,
  ReadScheduler,
} from '../../../../src/server/member/clients/read-scheduler.js';
import { InstanceCounts } from '../../../../src/server/member/indexes/instance-counts.js';
import { KeyOutages } from '../../../../src/server/member/indexes/key-outages.js';
import { OmittedInstances } from '../../../../src/server/member/indexes/omitted-instances.js';
import { RoutingIndex } from '../../../../src/server/member/indexes/routing-index.js';
import type { WatchStart } from '../../../../src/server/member/member-api.js';
import { makeServiceHealth } from '../../../support/builders/summary.js';
import { create } from '../../../support/state/driver.js';
import { createAllowAllAuthorizer } from './allow-all-authorizer.js';
import {
  createStandaloneConnection,
  formatDelivery,
  rev,
  SingleMemberCluster,
  type TestClient,
} from './support.js';
import { WatchFixture } from './watch-fixture.js';

describe('the order of responses and events', () => {
  const setUp = () => {
    const solo = SingleMemberCluster.elected();
    const writer = solo.connect();
    writer.write(create('/a'));
    writer.write(create('/b'));
    solo.turn();
    return { solo, writer, reader: solo.connect() };
  };
  const createNodes = (
    solo: SingleMemberCluster,
    writer: TestClient,
    count: number,
    path: (i: number) => string,
  ) => {
    for (let i = 0; i < count; i++) writer.write(create(path(i)));
    solo.turn();
  };
  const summarizeDeliveries = (reader: TestClient) =>
    reader.deliveries.filter(({ type }) => type !== 'bookmark').map(formatDelivery);

  it('a response is delivered after the older events that a watch is still catching up on', () => {
    const { solo, writer, reader } = setUp();
    createNodes(solo, writer, 3_000, (i) => `/a/${i}`);
    const start = solo.core.tree.revision - 3_000;
    reader.watch('/a', start);
    reader.read('/a');
    solo.advance(60);
    const received = summarizeDeliveries(reader);
    expect(received).toHaveLength(3_002);
    expect(received.at(-1)).toBe('2 there');
  });

  it('a response is delivered after a large snapshot that was requested before it', () => {
    const { solo, writer, reader } = setUp();
    createNodes(solo, writer, 3_000, (i) => `/a/${i}`);
    reader.watch('/a', 'snapshot');
    const readId = reader.read('/b');
    solo.advance(60);
    const received = reader.deliveries.map(({ type }) => type);
    expect(received.filter((type) => type === 'snapshot').length).toBeGreaterThan(2);
    const lastSnapshotIndex = reader.deliveries.findLastIndex(({ type }) => type === 'snapshot');
    const responseIndex = reader.deliveries.findIndex(
      (delivery) => delivery.type === 'queryResult' && delivery.id === readId,
    );
    expect(responseIndex).toBeGreaterThan(lastSnapshotIndex);
  });

  it('a read sent under backpressure is answered after the connection has caught up', () => {
    const { solo, writer, reader } = setUp();
    reader.watch('/a');
    solo.turn();
    reader.bufferedBytes = ATTACHMENT_UNSENT_BYTES_MAX + 1;
    createNodes(solo, writer, 10, (i) => `/a/${i}`);
    reader.read('/a');
    solo.advance(60);
    reader.takeDeliveries();
    reader.bufferedBytes = 0;
    reader.attachment.drained();
    solo.turn();
    const received = summarizeDeliveries(reader);
    expect(received.at(-1)).toBe('2 there');
    expect(new Set(received).size).toBe(received.length);
    expect(received.length).toBeGreaterThan(1);
  });

  it('a response is delivered before newer events when a watch was lagging behind both', () => {
    const { solo, writer, reader } = setUp();
    reader.watch('/a');
    solo.turn();
    reader.bufferedBytes = ATTACHMENT_UNSENT_BYTES_MAX + 1;
    createNodes(solo, writer, 1, () => '/a/before');
    reader.write(create('/a/own'));
    solo.turn();
    createNodes(solo, writer, 1, () => '/a/after');
    reader.takeDeliveries();
    reader.bufferedBytes = 0;
    reader.attachment.drained();
    solo.turn();
    const received = summarizeDeliveries(reader);
    expect(received.slice(-3)).toEqual(['created /a/own', '2 created', 'created /a/after']);
  });

  it('a response is delivered before newer events even when a new watch starts ahead of it', () => {
    const { solo, writer, reader } = setUp();
    reader.watch('/a');
    solo.turn();
    reader.bufferedBytes = ATTACHMENT_UNSENT_BYTES_MAX + 1;
    createNodes(solo, writer, 1, () => '/a/before');
    reader.write(create('/a/own'));
    reader.watch('/b', 'now', 2);
    reader.read('/b');
    reader.write(create('/a/next'));
    solo.turn();
    createNodes(solo, writer, 1, () => '/a/after');
    reader.takeDeliveries();
    reader.bufferedBytes = 0;
    reader.attachment.drained();
    for (let iteration = 0; iteration < 3; iteration++) solo.turn();
    const responses = ['2 created', '3 done', '4 there', 'created /a/next', '5 created'];
    expect(summarizeDeliveries(reader).slice(-7)).toEqual([
      'created /a/own',
      ...responses,
      'created /a/after',
    ]);
  });

  it('a response that is ready before an earlier watch has started is delivered after the events of that watch', () => {
    const fixture = new WatchFixture();
    fixture.applyAndPublish(create('/a'));
    const { connection, client } = createStandaloneConnection();
    const startedRounds: number[] = [];
    const readIndexRounds = new ReadIndexRounds((id) => void startedRounds.push(id), 150);
    const { driver: state, hub: watches } = fixture;
    const schedulingDeps = { clock: { nowMs: () => 0, wallMs: () => 0 }, wake: () => {} };
    const counts = new InstanceCounts(state);
    const routing = new RoutingIndex(state);
    const reads = new ReadScheduler({
      state,
      readIndexRounds,
      watches,
      counts,
      routing,
      keyOutages: new KeyOutages(state, 0),
      omitted: new OmittedInstances(state),
      healthOf: () => makeServiceHealth(),
      versions: { summarize: () => undefined },
      authorizer: createAllowAllAuthorizer(),
      ...schedulingDeps,
    });
    const base = { type: 'watch', timeoutMs: 0, watch: 1, path: '/a', scope: 'children' } as const;
    const watch: WatchStart = { ...base, id: 1, start: rev(2) };
    reads.addWatch(connection.open(1, 1_000, watch), watch);
    const change = connection.open(2, 1_000);
    reads.requestReadIndex();
    readIndexRounds.startNext(0);
    readIndexRounds.onResponse(startedRounds[0]!, asIndex(4), asIndex(4));
    // Apply the three missing entries in one event-loop iteration. The last one is the write that
    // this connection's client is waiting for.
    fixture.applyAndPublish(create('/a/1'), create('/a/2'), create('/b'));
    const outcome = { type: 'done' } as const;
    connection.complete(change, { type: 'outcome', id: 2, outcome, revision: rev(4) });
    reads.run([connection]);
    fixture.hub.catchUp(connection);
    connection.flush(0);
    expect(client.takeDeliveries()).toEqual(['1 done', 'created /a/2', '2 done']);
  });

  it('pipelined large responses are delivered a few at a time, so that other clients are not starved', () => {
    const { solo, writer, reader } = setUp();
    writer.write(create('/big', { data: new Uint8Array(200 * 1024) }));
    solo.turn();
    for (let i = 0; i < 50; i++) reader.read('/big');
    reader.bufferedBytes = 0;
    solo.settle();
    const firstBatchSize = reader.deliveries.length;
    expect(firstBatchSize).toBeGreaterThan(0);
    expect(firstBatchSize).toBeLessThan(5);
    solo.advance(900);
    expect(reader.deliveries.filter(({ type }) => type === 'queryResult')).toHaveLength(50);
  });
});
