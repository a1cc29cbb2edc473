/**
 * What a view shows when its cluster has come back from a backup: what it knew is newer, and is corrected by each claim; who
 * knew nothing is shown the suspects.
 */
import { expect, test } from 'vitest';
import type * as wire from '../../../src/gen/index.js';
import {
  events,
  idsOf,
  node,
  nodes,
  setUp,
  shown,
  snapshot,
  suspect,
  suspects,
  timedOut,
} from '../../support/client/known-setup.js';

const RESTORED = ['c2.1', 'c1.1700000000.m'];

function started(ids: string, history = RESTORED[0]!) {
  const view = setUp();
  view.watch.receive(snapshot(90, nodes(ids)));
  view.watch.confirm(90);
  view.seen.length = 0;
  const restore = (found: readonly wire.Node[]): void => {
    view.stream.history = history;
    view.watch.doubt(2_500);
    view.watch.feed.startOver();
    view.watch.receive(snapshot(2 ** 50, found));
    view.watch.confirm(2 ** 50);
  };
  return { ...view, restore };
}

test.each(RESTORED)(
  'is the list from before the restore, corrected by each claim (%s)',
  (history) => {
    const { known, watch, restore, seen } = started('acd', history);
    restore([suspect('a', { port: 9 }), suspect('b')]);
    expect([shown(known), known.instances[0]?.port]).toEqual(['LIVE acd', 97]);
    watch.receive(events(2 ** 50 + 1, 'change', { ids: 'a', cause: 'takeover' }));
    watch.receive(events(2 ** 50 + 2, 'join', { ids: 'e' }));
    expect(shown(known)).toBe('LIVE acde');
    watch.receive(events(2 ** 50 + 3, 'leave', { ids: 'a', cause: 'close' }));
    expect(shown(known)).toBe('LIVE cde');
    expect(new Set(seen.map((each) => each.split(' ')[1]))).toEqual(
      new Set(['acd', 'acde', 'cde']),
    );
  },
);

test('is the list of another cluster at once if its suspects only timed out', () => {
  const { known, restore } = started('ab');
  restore([timedOut('x'), node('y')]);
  expect(shown(known)).toBe('LIVE xy');
});

test('includes the suspects that timed out after the restore', () => {
  const { known, restore } = started('a');
  restore([suspect('b'), timedOut('x')]);
  expect(shown(known)).toBe('LIVE ax');
});

test('is the roll again after a minute, when nobody else has claimed a place', async () => {
  const { known, watch, restore, time } = started('ac');
  restore(suspects('ab'));
  watch.receive(events(2 ** 50 + 1, 'join', { ids: 'c' }));
  await time.advance(59_000);
  watch.receive(events(2 ** 50 + 2, 'leave', { ids: 'ab', cause: 'restore' }));
  expect(shown(known)).toBe('LIVE ac');
  await time.advance(1_000);
  expect(shown(known)).toBe('LIVE c');
});

test('is the roll after a minute, however few have come back', async () => {
  const { known, watch, restore, time } = started('abcdef');
  restore(suspects('abcdef'));
  watch.receive(events(2 ** 50 + 1, 'change', { ids: 'a', cause: 'takeover' }));
  watch.receive(events(2 ** 50 + 2, 'leave', { ids: 'bcdef', cause: 'restore' }));
  await time.advance(59_000);
  expect(shown(known)).toBe('LIVE abcdef');
  await time.advance(1_000);
  expect(shown(known)).toBe('LIVE a');
});

test('stays in force over a gap, and a second restore', () => {
  const { known, watch, restore, stream } = started('ac');
  restore(suspects('ab'));
  watch.feed.startOver();
  watch.receive(snapshot(2 ** 50 + 9, [node('a'), suspect('b')]));
  expect(shown(known)).toBe('LIVE ac');
  stream.history = 'c3.1';
  watch.feed.startOver();
  watch.receive(snapshot(2 ** 51, suspects('ab')));
  expect(shown(known)).toBe('LIVE ac');
});

test('shows the suspects to one who knew nothing', () => {
  const view = setUp();
  view.watch.receive(snapshot(2 ** 50, suspects('ab')));
  expect([idsOf(view.known.instances), view.known.instances[0]?.suspect]).toEqual(['ab', true]);
});

test('is still the list from before when yet another cluster answers, with nobody', () => {
  const { known, watch, stream, restore } = started('acd');
  restore(suspects('ab'));
  stream.history = 'c3.1';
  watch.doubt(2_500);
  watch.feed.startOver();
  watch.receive(snapshot(5, []));
  watch.confirm(6);
  expect(shown(known)).toBe('STALE acd');
});
