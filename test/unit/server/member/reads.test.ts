/** Tests reads that wait for a quorum confirmation, including one that never arrives. */

import { expect, test } from 'vitest';
import { asIndex } from '../../../../src/common/model/id-types.js';
import {
  ReadIndexRounds,
  ReadScheduler,
} from '../../../../src/server/member/clients/read-scheduler.js';
import { InstanceCounts } from '../../../../src/server/member/indexes/instance-counts.js';
import { KeyOutages } from '../../../../src/server/member/indexes/key-outages.js';
import { OmittedInstances } from '../../../../src/server/member/indexes/omitted-instances.js';
import { RoutingIndex } from '../../../../src/server/member/indexes/routing-index.js';
import type { ReadRequest } from '../../../../src/server/member/member-api.js';
import { WatchHub } from '../../../../src/server/member/watches/watch-dispatcher.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import { makeServiceHealth } from '../../../support/builders/summary.js';
import { createAllowAllAuthorizer } from './allow-all-authorizer.js';
import { createStandaloneConnection, rev } from './support.js';

class Fixture {
  readonly startedRoundIds: number[] = [];
  readonly readIndexRounds = new ReadIndexRounds((id) => void this.startedRoundIds.push(id), 150);
  readonly reads: ReadScheduler;
  readonly link: ReturnType<typeof createStandaloneConnection>;

  constructor(ordered = false) {
    this.link = createStandaloneConnection(ordered);
    const tree = new Tree();
    const watches = new WatchHub(tree, () => 0);
    const eventLoop = { clock: { nowMs: () => 0, wallMs: () => 0 }, wake: () => {} };
    const { readIndexRounds } = this;
    const state = { tree };
    const counts = new InstanceCounts(state);
    const routing = new RoutingIndex(state);
    this.reads = new ReadScheduler({
      state,
      readIndexRounds,
      routing,
      keyOutages: new KeyOutages(state, 0),
      omitted: new OmittedInstances(state),
      watches,
      counts,
      healthOf: () => makeServiceHealth(),
      versions: { summarize: () => undefined },
      authorizer: createAllowAllAuthorizer(),
      ...eventLoop,
    });
  }

  turn(nowMs: number): void {
    this.reads.requestReadIndex();
    this.readIndexRounds.startNext(nowMs);
    this.reads.run([this.link.connection]);
    this.link.connection.flush(nowMs);
  }

  read(id: number, deadlineMs: number, minRevision = 0): void {
    const query = { type: 'get', path: '/' } as const;
    const base = { type: 'read', id, timeoutMs: 0, query, minRevision: rev(minRevision) } as const;
    const consistency = minRevision === 0 ? 'linearizable' : 'session';
    const request: ReadRequest = { ...base, consistency };
    this.reads.add(this.link.connection.open(id, deadlineMs, request), request);
  }
}

test('linearizable reads that arrive before a read index round starts share that round', () => {
  const fixture = new Fixture();
  for (let id = 1; id <= 3; id++) {
    fixture.read(id, 1_000);
    fixture.turn(id);
  }
  fixture.readIndexRounds.onResponse(fixture.startedRoundIds[0]!, asIndex(0), asIndex(0));
  fixture.turn(10);
  expect(fixture.link.client.takeDeliveries()).toEqual(['1 there']);
  fixture.readIndexRounds.onResponse(fixture.startedRoundIds[1]!, asIndex(0), asIndex(0));
  fixture.turn(20);
  expect(fixture.link.client.takeDeliveries()).toEqual(['2 there', '3 there']);
});

test('timed-out reads are dropped, however long the quorum is unavailable', () => {
  const fixture = new Fixture();
  for (let id = 1; id <= 500; id++) {
    fixture.read(id, id * 10 + 100);
    fixture.turn(id * 10);
    fixture.readIndexRounds.retry(id * 10);
    fixture.reads.sweep(id * 10);
    expect(fixture.reads.awaitingLeaderCount).toBeLessThanOrEqual(11);
  }
  fixture.link.connection.close('local');
  fixture.reads.onConnectionClosed();
  fixture.reads.sweep(0);
  expect(fixture.reads.awaitingLeaderCount).toBe(0);
});

test('reads that wait for a future revision are dropped when they time out, so their number stays bounded', () => {
  const fixture = new Fixture();
  for (let id = 1; id <= 20_000; id++) {
    fixture.read(id, id + 100, 1_000_000 - id);
    fixture.turn(id);
    fixture.reads.sweep(id);
    fixture.link.client.deliveries.length = 0;
  }
  expect(fixture.reads.awaitingApplyCount).toBeLessThan(2_000);
  fixture.reads.sweep(1_000_000);
  expect(fixture.link.connection.openCount).toBe(0);
});

test('applying a write that already timed out does not release a later read without quorum confirmation', () => {
  const fixture = new Fixture(true);
  const { connection, client } = fixture.link;
  const writeSlot = connection.open(1, 10);
  connection.fail(writeSlot, { code: 'TIMEOUT', outcome: 'unknown', message: 'too late' });
  fixture.turn(11);
  expect(client.takeDeliveries()).toEqual(['1 TIMEOUT']);
  fixture.read(2, 1_000);
  fixture.turn(12);
  fixture.reads.runBefore(writeSlot);
  fixture.turn(13);
  expect(client.takeDeliveries()).toEqual([]);
  fixture.readIndexRounds.onResponse(fixture.startedRoundIds[0]!, asIndex(0), asIndex(0));
  fixture.turn(14);
  expect(client.takeDeliveries()).toEqual(['2 there']);
});
