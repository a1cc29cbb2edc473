/** Tests reads that wait for a quorum confirmation, including one that never arrives. */

import { expect, test } from 'vitest';
import { asIndex } from '../../../src/model/ids.js';
import { InstanceCounts } from '../../../src/server/clients/instance-counts.js';
import { ReadIndexRounds, ReadScheduler } from '../../../src/server/clients/reads.js';
import { RoutingIndex } from '../../../src/server/clients/routing-index.js';
import type { ReadRequest } from '../../../src/server/service.js';
import { WatchHub } from '../../../src/server/watches/watch-hub.js';
import { Tree } from '../../../src/state/state-machine.js';
import { makeServiceHealth } from '../../support/summary.js';
import { openGate } from './open-gate.js';
import { loneConnection, rev } from './support.js';

class Setting {
  readonly begun: number[] = [];
  readonly rounds = new ReadIndexRounds((id) => void this.begun.push(id), 150);
  readonly reads: ReadScheduler;
  readonly lone: ReturnType<typeof loneConnection>;

  constructor(ordered = false) {
    this.lone = loneConnection(ordered);
    const tree = new Tree();
    const watches = new WatchHub(tree);
    const turns = { clock: { nowMs: () => 0, wallMs: () => 0 }, wake: () => {} };
    const { rounds } = this;
    const state = { tree };
    const counts = new InstanceCounts(state);
    const routing = new RoutingIndex(state);
    this.reads = new ReadScheduler({
      state,
      rounds,
      routing,
      watches,
      counts,
      healthOf: () => makeServiceHealth(),
      gate: openGate(),
      ...turns,
    });
  }

  turn(nowMs: number): void {
    this.reads.requestReadIndex();
    this.rounds.startNext(nowMs);
    this.reads.run([this.lone.connection]);
    this.lone.connection.flush(nowMs);
  }

  read(id: number, deadlineMs: number, floor = 0): void {
    const query = { type: 'get', path: '/' } as const;
    const base = { type: 'read', id, timeoutMs: 0, query, minRevision: rev(floor) } as const;
    const consistency = floor === 0 ? 'linearizable' : 'session';
    const request: ReadRequest = { ...base, consistency };
    this.reads.add(this.lone.connection.open(id, deadlineMs, request), request);
  }
}

test('linearizable reads that arrive before a read index round starts share that round', () => {
  const setting = new Setting();
  for (let id = 1; id <= 3; id++) {
    setting.read(id, 1_000);
    setting.turn(id);
  }
  setting.rounds.onResponse(setting.begun[0]!, asIndex(0));
  setting.turn(10);
  expect(setting.lone.client.take()).toEqual(['1 there']);
  setting.rounds.onResponse(setting.begun[1]!, asIndex(0));
  setting.turn(20);
  expect(setting.lone.client.take()).toEqual(['2 there', '3 there']);
});

test('timed-out reads are dropped, however long the quorum is unavailable', () => {
  const setting = new Setting();
  for (let id = 1; id <= 500; id++) {
    setting.read(id, id * 10 + 100);
    setting.turn(id * 10);
    setting.rounds.retry(id * 10);
    setting.reads.sweep(id * 10);
    expect(setting.reads.awaitingLeaderCount).toBeLessThanOrEqual(11);
  }
  setting.lone.connection.close('local');
  setting.reads.onConnectionClosed();
  setting.reads.sweep(0);
  expect(setting.reads.awaitingLeaderCount).toBe(0);
});

test('reads that wait for a future revision are dropped when they time out, so their number stays bounded', () => {
  const setting = new Setting();
  for (let id = 1; id <= 20_000; id++) {
    setting.read(id, id + 100, 1_000_000 - id);
    setting.turn(id);
    setting.reads.sweep(id);
    setting.lone.client.deliveries.length = 0;
  }
  expect(setting.reads.awaitingApplyCount).toBeLessThan(2_000);
  setting.reads.sweep(1_000_000);
  expect(setting.lone.connection.openCount).toBe(0);
});

test('applying a write that already timed out does not release a later read without quorum confirmation', () => {
  const setting = new Setting(true);
  const { connection, client } = setting.lone;
  const change = connection.open(1, 10);
  connection.fail(change, { code: 'TIMEOUT', outcome: 'unknown', message: 'too late' });
  setting.turn(11);
  expect(client.take()).toEqual(['1 TIMEOUT']);
  setting.read(2, 1_000);
  setting.turn(12);
  setting.reads.runBefore(change);
  setting.turn(13);
  expect(client.take()).toEqual([]);
  setting.rounds.onResponse(setting.begun[0]!, asIndex(0));
  setting.turn(14);
  expect(client.take()).toEqual(['2 there']);
});
