/**
 * Tests what a view reports after its cluster is restored from a backup. The view's own list is
 * newer than the backup, so it keeps that list and updates it as instances re-register. A view
 * without a previous list uses the restored suspects.
 */
import { expect, test } from 'vitest';
import type * as wire from '../../../src/gen/index.js';
import {
  events,
  formatCache,
  joinIds,
  node,
  nodes,
  setUp,
  snapshot,
  suspectNode,
  suspectNodes,
  timedOutSuspectNode,
} from '../../support/client/known-setup.js';

const RESTORED = ['c2.1', 'c1.1700000000.m'];

function started(ids: string, history = RESTORED[0]!) {
  const view = setUp();
  view.watch.receive(snapshot(90, nodes(ids)));
  view.watch.confirm(90);
  view.observedStates.length = 0;
  const restore = (found: readonly wire.Node[]): void => {
    view.stream.history = history;
    view.watch.markStale(2_500);
    view.watch.assembler.resetForNewEpoch();
    view.watch.receive(snapshot(2 ** 50, found));
    view.watch.confirm(2 ** 50);
  };
  return { ...view, restore };
}

test.each(RESTORED)(
  'is the list from before the restore, corrected by each claim (%s)',
  (history) => {
    const { known, watch, restore, observedStates } = started('acd', history);
    restore([suspectNode('a', { port: 9 }), suspectNode('b')]);
    expect([formatCache(known), known.instances[0]?.port]).toEqual(['LIVE acd', 97]);
    watch.receive(events(2 ** 50 + 1, 'change', { ids: 'a', cause: 'takeover' }));
    watch.receive(events(2 ** 50 + 2, 'join', { ids: 'e' }));
    expect(formatCache(known)).toBe('LIVE acde');
    watch.receive(events(2 ** 50 + 3, 'leave', { ids: 'a', cause: 'close' }));
    expect(formatCache(known)).toBe('LIVE cde');
    expect(new Set(observedStates.map((each) => each.split(' ')[1]))).toEqual(
      new Set(['acd', 'acde', 'cde']),
    );
  },
);

test('is the list of another cluster at once if its suspects only timed out', () => {
  const { known, restore } = started('ab');
  restore([timedOutSuspectNode('x'), node('y')]);
  expect(formatCache(known)).toBe('LIVE xy');
});

test('includes the suspects that timed out after the restore', () => {
  const { known, restore } = started('a');
  restore([suspectNode('b'), timedOutSuspectNode('x')]);
  expect(formatCache(known)).toBe('LIVE ax');
});

test('is the roll again after a minute, when nobody else has claimed a place', async () => {
  const { known, watch, restore, time } = started('ac');
  restore(suspectNodes('ab'));
  watch.receive(events(2 ** 50 + 1, 'join', { ids: 'c' }));
  await time.advance(59_000);
  watch.receive(events(2 ** 50 + 2, 'leave', { ids: 'ab', cause: 'restore' }));
  expect(formatCache(known)).toBe('LIVE ac');
  await time.advance(1_000);
  expect(formatCache(known)).toBe('LIVE c');
});

test('is the roll after a minute, however few have come back', async () => {
  const { known, watch, restore, time } = started('abcdef');
  restore(suspectNodes('abcdef'));
  watch.receive(events(2 ** 50 + 1, 'change', { ids: 'a', cause: 'takeover' }));
  watch.receive(events(2 ** 50 + 2, 'leave', { ids: 'bcdef', cause: 'restore' }));
  await time.advance(59_000);
  expect(formatCache(known)).toBe('LIVE abcdef');
  await time.advance(1_000);
  expect(formatCache(known)).toBe('LIVE a');
});

test('stays in force over a gap, and a second restore', () => {
  const { known, watch, restore, stream } = started('ac');
  restore(suspectNodes('ab'));
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(2 ** 50 + 9, [node('a'), suspectNode('b')]));
  expect(formatCache(known)).toBe('LIVE ac');
  stream.history = 'c3.1';
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(2 ** 51, suspectNodes('ab')));
  expect(formatCache(known)).toBe('LIVE ac');
});

test('shows the suspects to one who knew nothing', () => {
  const view = setUp();
  view.watch.receive(snapshot(2 ** 50, suspectNodes('ab')));
  expect([joinIds(view.known.instances), view.known.instances[0]?.suspect]).toEqual(['ab', true]);
});

test('is still the list from before when yet another cluster answers, with nobody', () => {
  const { known, watch, stream, restore } = started('acd');
  restore(suspectNodes('ab'));
  stream.history = 'c3.1';
  watch.markStale(2_500);
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(5, []));
  watch.confirm(6);
  expect(formatCache(known)).toBe('STALE acd');
});
