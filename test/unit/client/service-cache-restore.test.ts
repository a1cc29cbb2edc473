/**
 * Tests which instances the SDK's service cache reports after the cluster is restored from a
 * backup. The cached list is newer than the backup, so it is kept and updated as instances
 * re-register. A cache without a previous list uses the instances from the backup, which are marked
 * as suspect.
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
} from '../../support/client/service-cache-setup.js';

const RESTORED_EPOCHS = ['c2.1', 'c1.1700000000.m'];

function startLiveView(ids: string, history = RESTORED_EPOCHS[0]!) {
  const view = setUp();
  view.watch.receive(snapshot(90, nodes(ids)));
  view.watch.confirm(90);
  view.observedStates.length = 0;
  const restore = (restoredNodes: readonly wire.Node[]): void => {
    view.stream.history = history;
    view.watch.markStale(2_500);
    view.watch.assembler.resetForNewEpoch();
    view.watch.receive(snapshot(2 ** 50, restoredNodes));
    view.watch.confirm(2 ** 50);
  };
  return { ...view, restore };
}

test.each(RESTORED_EPOCHS)(
  'after a restore, a view keeps its previous list and updates it as instances re-register (%s)',
  (history) => {
    const { known, watch, restore, observedStates } = startLiveView('acd', history);
    restore([suspectNode('a', { port: 9 }), suspectNode('b')]);
    expect([formatCache(known), known.instances[0]?.port]).toEqual(['LIVE acd', 97]);
    watch.receive(events(2 ** 50 + 1, 'change', { ids: 'a', cause: 'takeover' }));
    watch.receive(events(2 ** 50 + 2, 'join', { ids: 'e' }));
    expect(formatCache(known)).toBe('LIVE acde');
    watch.receive(events(2 ** 50 + 3, 'leave', { ids: 'a', cause: 'close' }));
    expect(formatCache(known)).toBe('LIVE cde');
    expect(new Set(observedStates.map((update) => update.split(' ')[1]))).toEqual(
      new Set(['acd', 'acde', 'cde']),
    );
  },
);

test('a view takes the list of a new cluster immediately if its suspects timed out rather than were restored', () => {
  const { known, restore } = startLiveView('ab');
  restore([timedOutSuspectNode('x'), node('y')]);
  expect(formatCache(known)).toBe('LIVE xy');
});

test('after a restore, a view includes suspects that timed out since the restore', () => {
  const { known, restore } = startLiveView('a');
  restore([suspectNode('b'), timedOutSuspectNode('x')]);
  expect(formatCache(known)).toBe('LIVE ax');
});

test('one minute after a restore, a view drops the previous instances that have not re-registered', async () => {
  const { known, watch, restore, time } = startLiveView('ac');
  restore(suspectNodes('ab'));
  watch.receive(events(2 ** 50 + 1, 'join', { ids: 'c' }));
  await time.advance(59_000);
  watch.receive(events(2 ** 50 + 2, 'leave', { ids: 'ab', cause: 'restore' }));
  expect(formatCache(known)).toBe('LIVE ac');
  await time.advance(1_000);
  expect(formatCache(known)).toBe('LIVE c');
});

test('one minute after a restore, a view takes the list of the cluster however few instances re-registered', async () => {
  const { known, watch, restore, time } = startLiveView('abcdef');
  restore(suspectNodes('abcdef'));
  watch.receive(events(2 ** 50 + 1, 'change', { ids: 'a', cause: 'takeover' }));
  watch.receive(events(2 ** 50 + 2, 'leave', { ids: 'bcdef', cause: 'restore' }));
  await time.advance(59_000);
  expect(formatCache(known)).toBe('LIVE abcdef');
  await time.advance(1_000);
  expect(formatCache(known)).toBe('LIVE a');
});

test('the pre-restore list stays in use across a resync and a second restore', () => {
  const { known, watch, restore, stream } = startLiveView('ac');
  restore(suspectNodes('ab'));
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(2 ** 50 + 9, [node('a'), suspectNode('b')]));
  expect(formatCache(known)).toBe('LIVE ac');
  stream.history = 'c3.1';
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(2 ** 51, suspectNodes('ab')));
  expect(formatCache(known)).toBe('LIVE ac');
});

test('a view without a previous list reports the restored suspects', () => {
  const view = setUp();
  view.watch.receive(snapshot(2 ** 50, suspectNodes('ab')));
  expect([joinIds(view.known.instances), view.known.instances[0]?.suspect]).toEqual(['ab', true]);
});

test('a view keeps its pre-restore list as STALE when yet another cluster reports no instances', () => {
  const { known, watch, stream, restore } = startLiveView('acd');
  restore(suspectNodes('ab'));
  stream.history = 'c3.1';
  watch.markStale(2_500);
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(5, []));
  watch.confirm(6);
  expect(formatCache(known)).toBe('STALE acd');
});
