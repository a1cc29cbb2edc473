/**
 * Tests a watch that is pipelined with other requests on the same connection (contract C5, W10).
 */
import { expect, it } from 'vitest';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../../src/model/limits.js';
import { create } from '../../support/state/driver.js';
import { Solo, shortly } from './support.js';

it.each([
  ['immediately', 0],
  ['once backpressure ends', ATTACHMENT_UNSENT_BYTES_MAX + 1],
])("a watch pipelined between two writes receives only the second write's event, %s", (_, unsent) => {
  const solo = Solo.led();
  const client = solo.connect();
  client.write(create('/a'));
  solo.turn();
  client.take();
  client.write(create('/a/first'));
  client.watch('/a');
  client.read('/a/second');
  client.write(create('/a/second'));
  client.unsent = unsent;
  solo.turn();
  client.unsent = 0;
  client.attachment.drained();
  solo.turn();
  const told = client.deliveries.filter(({ type }) => type !== 'bookmark').map(shortly);
  expect(told.filter((one) => one.startsWith('created'))).toEqual(['created /a/second']);
  expect(told.slice(-2)).toEqual(['created /a/second', '5 created']);
});

function begin() {
  const solo = Solo.led();
  const client = solo.connect();
  for (const path of ['/a', '/b']) client.write(create(path));
  solo.turn();
  client.take();
  return { solo, client };
}

it('responses are delivered before the events of later writes', () => {
  const { solo, client } = begin();
  client.watch('/a');
  client.write(create('/b/1'));
  client.read('/a');
  client.write(create('/a/1'));
  client.write(create('/a/2'));
  solo.turn();
  expect(client.take()).toEqual([
    '3 done',
    '4 created',
    '5 there',
    'created /a/1',
    '6 created',
    'created /a/2',
    '7 created',
  ]);
});

it('watches that resume from an earlier revision receive their events merged in revision order', () => {
  const { solo, client } = begin();
  const start = solo.core.tree.revision;
  for (const path of ['/a/1', '/b/1', '/a/2', '/b/2']) client.write(create(path));
  solo.turn();
  client.take();
  client.watch('/a', start, 1);
  client.watch('/b', start, 2);
  client.read('/a');
  solo.turn();
  const told = client.deliveries.filter(({ type }) => type !== 'bookmark').map(shortly);
  expect(told).toEqual([
    '7 done',
    '8 done',
    'created /a/1',
    'created /b/1',
    'created /a/2',
    'created /b/2',
    '9 there',
  ]);
});

it('a watch pipelined behind a pending read delivers no event before the watch is confirmed', () => {
  const solo = Solo.led();
  const client = solo.connect();
  client.write(create('/a'));
  solo.turn();
  client.take();
  const behind = solo.core.tree.revision + 2;
  const read = client.read('/a', { floor: behind });
  const watch = client.watch('/a');
  client.write(create('/a/first'));
  solo.turn();
  client.write(create('/a/second'));
  solo.turn();
  const told = client.take();
  const events = ['created /a/first', 'created /a/second'];
  expect(told.slice(0, 3)).toEqual([`${read} there`, `${watch} done`, events[0]]);
  expect(told.filter((one) => one.startsWith('created'))).toEqual(events);
});

it('responses to large reads are delivered in small batches, followed by the response to a later write', () => {
  const { solo, client } = begin();
  client.write({ ...create('/big'), data: new Uint8Array(200 * 1024) });
  solo.turn();
  client.take();
  const { deliver } = client.sink;
  const pieces: number[] = [];
  client.sink.deliver = (batch) => {
    pieces.push(batch.length);
    return deliver(batch);
  };
  for (let i = 0; i < 50; i++) client.read('/big');
  client.write(create('/a/last'));
  solo.pass(900);
  const told = client.deliveries.filter(({ type }) => type !== 'bookmark').map(shortly);
  expect(told).toHaveLength(51);
  expect(told.at(-1)).toBe('54 created');
  expect(Math.max(...pieces)).toBeLessThan(5);
});
