/**
 * Tests which instances the SDK's service cache reports after the cluster is restored from a
 * backup. The cached list is newer than the backup, so it is kept and updated as instances
 * re-register. A cache without a previous list uses the instances from the backup, which are marked
 * as suspect.
 */
import { expect, test } from 'vitest';
import type * as wire from '../../../src/common/gen/index.js';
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
  const restore = (restoredNodes: readonly wire.Node[], epochAgeMs = 0): void => {
    view.stream.clusterEpoch = history;
    view.watch.markStale(2_500);
    view.watch.assembler.resetForNewEpoch();
    const response = snapshot(2 ** 50, restoredNodes);
    view.watch.receive({ ...response, snapshot: { ...response.snapshot!, epochAgeMs } });
    view.watch.confirm(2 ** 50);
  };
  return { ...view, restore };
}

test.each(RESTORED_EPOCHS)(
  'after a restore from backup, the service cache keeps its previous instance list and updates it as instances re-register (cluster epoch %s)',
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

test('the service cache immediately takes the instance list of a new cluster if none of its instances were restored from a backup', () => {
  const { known, restore } = startLiveView('ab');
  restore([timedOutSuspectNode('x'), node('y')]);
  expect(formatCache(known)).toBe('LIVE xy');
});

test('after a restore from backup, the service cache includes instances that timed out since the restore but are still listed', () => {
  const { known, restore } = startLiveView('a');
  restore([suspectNode('b'), timedOutSuspectNode('x')]);
  expect(formatCache(known)).toBe('LIVE ax');
});

test('one minute after a restore from backup, the service cache drops its earlier instances that have not re-registered', async () => {
  const { known, watch, restore, time } = startLiveView('ac');
  restore(suspectNodes('ab'));
  watch.receive(events(2 ** 50 + 1, 'join', { ids: 'c' }));
  await time.advance(59_000);
  watch.receive(events(2 ** 50 + 2, 'leave', { ids: 'ab', cause: 'restore' }));
  expect(formatCache(known)).toBe('LIVE ac');
  await time.advance(1_000);
  expect(formatCache(known)).toBe('LIVE c');
});

test('one minute after a restore from backup, the service cache switches to the instance list of the cluster, even if only one instance re-registered', async () => {
  const { known, watch, restore, time } = startLiveView('abcdef');
  restore(suspectNodes('abcdef'));
  watch.receive(events(2 ** 50 + 1, 'change', { ids: 'a', cause: 'takeover' }));
  watch.receive(events(2 ** 50 + 2, 'leave', { ids: 'bcdef', cause: 'restore' }));
  await time.advance(59_000);
  expect(formatCache(known)).toBe('LIVE abcdef');
  await time.advance(1_000);
  expect(formatCache(known)).toBe('LIVE a');
});

test('the service cache keeps using its instance list from before a restore, even across a resync and a second restore', () => {
  const { known, watch, restore, stream } = startLiveView('ac');
  restore(suspectNodes('ab'));
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(2 ** 50 + 9, [node('a'), suspectNode('b')]));
  expect(formatCache(known)).toBe('LIVE ac');
  stream.clusterEpoch = 'c3.1';
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(2 ** 51, suspectNodes('ab')));
  expect(formatCache(known)).toBe('LIVE ac');
});

test('a service cache that starts after a restore reports the instances from the backup, marked as suspect', () => {
  const view = setUp();
  view.watch.receive(snapshot(2 ** 50, suspectNodes('ab')));
  expect([joinIds(view.known.instances), view.known.instances[0]?.suspect]).toEqual(['ab', true]);
});

test('after a restore, the service cache keeps its earlier instance list as STALE when the cluster is replaced again by an empty one', () => {
  const { known, watch, stream, restore } = startLiveView('acd');
  restore(suspectNodes('ab'));
  stream.clusterEpoch = 'c3.1';
  watch.markStale(2_500);
  watch.assembler.resetForNewEpoch();
  watch.receive(snapshot(5, []));
  watch.confirm(6);
  expect(formatCache(known)).toBe('STALE acd');
});

test.each(RESTORED_EPOCHS)(
  'a caller that reconnects late keeps its list only for the rest of the minute (cluster epoch %s)',
  async (epoch) => {
    const late = startLiveView('ac', epoch);
    late.restore([node('a'), suspectNode('b')], 45_000);
    await late.time.advance(14_999);
    expect(formatCache(late.known)).toBe('LIVE ac');
    await late.time.advance(1);
    expect(formatCache(late.known)).toBe('LIVE ab');
    const later = startLiveView('ac', epoch);
    later.restore([node('a'), suspectNode('b')], 60_000);
    expect(formatCache(later.known)).toBe('LIVE ab');
  },
);
