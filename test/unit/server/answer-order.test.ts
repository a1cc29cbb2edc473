/**
 * Tests the order of responses among the events and snapshots of a connection: a response never
 * overtakes older events (W7).
 */

import { describe, expect, it } from 'vitest';
import { asIndex } from '../../../src/model/ids.js';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../../src/model/limits.js';
import { InstanceCounts } from '../../../src/server/clients/instance-counts.js';
import { ReadIndexRounds, ReadScheduler } from '../../../src/server/clients/reads.js';
import { RoutingIndex } from '../../../src/server/clients/routing-index.js';
import type { WatchStart } from '../../../src/server/service.js';
import { create } from '../../support/state/driver.js';
import { makeServiceHealth } from '../../support/summary.js';
import { openGate } from './open-gate.js';
import { loneConnection, rev, Solo, shortly, type TestClient } from './support.js';
import { Setting } from './watch-setting.js';

describe('the order of responses and events', () => {
  const begin = () => {
    const solo = Solo.led();
    const writer = solo.connect();
    writer.write(create('/a'));
    writer.write(create('/b'));
    solo.turn();
    return { solo, writer, reader: solo.connect() };
  };
  const fill = (solo: Solo, writer: TestClient, count: number, path: (i: number) => string) => {
    for (let i = 0; i < count; i++) writer.write(create(path(i)));
    solo.turn();
  };
  const kinds = (reader: TestClient) =>
    reader.deliveries.filter(({ type }) => type !== 'bookmark').map(shortly);

  it('a response is delivered after the older events that a watch is still catching up on', () => {
    const { solo, writer, reader } = begin();
    fill(solo, writer, 3_000, (i) => `/a/${i}`);
    const start = solo.core.tree.revision - 3_000;
    reader.watch('/a', start);
    reader.read('/a');
    solo.pass(60);
    const told = kinds(reader);
    expect(told).toHaveLength(3_002);
    expect(told.at(-1)).toBe('2 there');
  });

  it('a response is delivered after a large snapshot that was requested before it', () => {
    const { solo, writer, reader } = begin();
    fill(solo, writer, 3_000, (i) => `/a/${i}`);
    reader.watch('/a', 'snapshot');
    const read = reader.read('/b');
    solo.pass(60);
    const told = reader.deliveries.map(({ type }) => type);
    expect(told.filter((type) => type === 'snapshot').length).toBeGreaterThan(2);
    const last = reader.deliveries.findLastIndex(({ type }) => type === 'snapshot');
    const answer = reader.deliveries.findIndex((one) => one.type === 'answer' && one.id === read);
    expect(answer).toBeGreaterThan(last);
  });

  it('a read sent under backpressure is answered after the connection has caught up', () => {
    const { solo, writer, reader } = begin();
    reader.watch('/a');
    solo.turn();
    reader.unsent = ATTACHMENT_UNSENT_BYTES_MAX + 1;
    fill(solo, writer, 10, (i) => `/a/${i}`);
    reader.read('/a');
    solo.pass(60);
    reader.take();
    reader.unsent = 0;
    reader.attachment.drained();
    solo.turn();
    const told = kinds(reader);
    expect(told.at(-1)).toBe('2 there');
    expect(new Set(told).size).toBe(told.length);
    expect(told.length).toBeGreaterThan(1);
  });

  it('a response is delivered before newer events when a watch was lagging behind both', () => {
    const { solo, writer, reader } = begin();
    reader.watch('/a');
    solo.turn();
    reader.unsent = ATTACHMENT_UNSENT_BYTES_MAX + 1;
    fill(solo, writer, 1, () => '/a/before');
    reader.write(create('/a/own'));
    solo.turn();
    fill(solo, writer, 1, () => '/a/after');
    reader.take();
    reader.unsent = 0;
    reader.attachment.drained();
    solo.turn();
    const told = kinds(reader);
    expect(told.slice(-3)).toEqual(['created /a/own', '2 created', 'created /a/after']);
  });

  it('a response is delivered before newer events even when a new watch starts ahead of it', () => {
    const { solo, writer, reader } = begin();
    reader.watch('/a');
    solo.turn();
    reader.unsent = ATTACHMENT_UNSENT_BYTES_MAX + 1;
    fill(solo, writer, 1, () => '/a/before');
    reader.write(create('/a/own'));
    reader.watch('/b', 'now', 2);
    reader.read('/b');
    reader.write(create('/a/next'));
    solo.turn();
    fill(solo, writer, 1, () => '/a/after');
    reader.take();
    reader.unsent = 0;
    reader.attachment.drained();
    for (let turn = 0; turn < 3; turn++) solo.turn();
    const answers = ['2 created', '3 done', '4 there', 'created /a/next', '5 created'];
    expect(kinds(reader).slice(-7)).toEqual(['created /a/own', ...answers, 'created /a/after']);
  });

  it('a response that is ready before an earlier watch has started is delivered after the events of that watch', () => {
    const setting = new Setting();
    setting.do(create('/a'));
    const { connection, client } = loneConnection();
    const begun: number[] = [];
    const rounds = new ReadIndexRounds((id) => void begun.push(id), 150);
    const { driver: state, hub: watches } = setting;
    const turns = { clock: { nowMs: () => 0, wallMs: () => 0 }, wake: () => {} };
    const counts = new InstanceCounts(state);
    const routing = new RoutingIndex(state);
    const reads = new ReadScheduler({
      state,
      rounds,
      watches,
      counts,
      routing,
      healthOf: () => makeServiceHealth(),
      gate: openGate(),
      ...turns,
    });
    const base = { type: 'watch', timeoutMs: 0, watch: 1, path: '/a', scope: 'children' } as const;
    const watch: WatchStart = { ...base, id: 1, start: rev(2) };
    reads.addWatch(connection.open(1, 1_000, watch), watch);
    const change = connection.open(2, 1_000);
    reads.requestReadIndex();
    rounds.startNext(0);
    rounds.onResponse(begun[0]!, asIndex(4));
    // The member catches up in one event-loop iteration, which includes the write of its own
    // client.
    setting.do(create('/a/1'), create('/a/2'), create('/b'));
    const outcome = { type: 'done' } as const;
    connection.complete(change, { type: 'outcome', id: 2, outcome, revision: rev(4) });
    reads.run([connection]);
    setting.hub.catchUp(connection);
    connection.flush(0);
    expect(client.take()).toEqual(['1 done', 'created /a/2', '2 done']);
  });

  it('pipelined large responses are delivered a few at a time, so that other clients are not starved', () => {
    const { solo, writer, reader } = begin();
    writer.write(create('/big', { data: new Uint8Array(200 * 1024) }));
    solo.turn();
    for (let i = 0; i < 50; i++) reader.read('/big');
    reader.unsent = 0;
    solo.settle();
    const first = reader.deliveries.length;
    expect(first).toBeGreaterThan(0);
    expect(first).toBeLessThan(5);
    solo.pass(900);
    expect(reader.deliveries.filter(({ type }) => type === 'answer')).toHaveLength(50);
  });
});
