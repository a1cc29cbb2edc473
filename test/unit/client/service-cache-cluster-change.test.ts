/**
 * Tests which instances the SDK's service cache reports when a different cluster replaces the one
 * that it was watching.
 */
import { expect, test } from 'vitest';
import { instance } from '../../support/builders/instance.js';
import {
  events,
  formatCache,
  nodes,
  setUp,
  snapshot,
} from '../../support/client/service-cache-setup.js';
import { settle } from '../../support/client/test-time.js';

const OTHER_EPOCH = 'c2.1';

function startLiveView(ids: string) {
  const view = setUp();
  view.watch.receive(snapshot(90, nodes(ids)));
  view.watch.confirm(90);
  view.observedStates.length = 0;
  const replaceCluster = (history = OTHER_EPOCH): void => {
    view.stream.clusterEpoch = history;
    view.watch.markStale(2_500);
    view.watch.assembler.resetForNewEpoch();
  };
  return { ...view, replaceCluster };
}

test('when the cluster is replaced, the service cache of the client takes the new instance list whatever its revision, and drops all old instances', () => {
  const { known, watch, replaceCluster, observedStates } = startLiveView('abcdef');
  replaceCluster();
  watch.receive(snapshot(4, nodes('z')));
  watch.confirm(4);
  expect([formatCache(known), known.revision]).toEqual(['LIVE z', 4]);
  expect(observedStates).toEqual(['STALE abcdef', 'STALE z', 'LIVE z']);
});

test('when the cluster is replaced by an empty one, the service cache keeps its old instances as STALE until a read confirms that there are none', async () => {
  const { known, watch, replaceCluster, reads, observedStates, time } = startLiveView('abc');
  replaceCluster();
  watch.receive(snapshot(1, []));
  watch.confirm(2);
  await time.advance(2_900);
  expect([reads.length, new Set(observedStates)]).toEqual([0, new Set(['STALE abc'])]);
  await time.advance(200);
  reads[0]!.resolve({ instances: [], revision: 2, clusterEpoch: OTHER_EPOCH });
  await settle();
  expect([formatCache(known), known.ageMs]).toEqual(['CONFIRMED_EMPTY ', 0]);
});

test('when the cluster is replaced, an empty read result from the old cluster does not clear the service cache', async () => {
  const { known, watch, replaceCluster, reads, time } = startLiveView('abc');
  replaceCluster();
  watch.receive(snapshot(1, []));
  watch.confirm(2);
  await time.advance(3_100);
  reads[0]!.resolve({ instances: [], revision: 95, clusterEpoch: 'c1.1' });
  await settle();
  expect(formatCache(known)).toBe('STALE abc');
});

test('when the cluster is replaced, the service cache lists instances as they register with the new cluster', () => {
  const { known, watch, replaceCluster, observedStates } = startLiveView('abc');
  replaceCluster();
  watch.receive(snapshot(1, []));
  watch.confirm(2);
  watch.receive(events(3, 'join', { ids: 'a' }));
  watch.receive(events(4, 'join', { ids: 'b' }));
  expect(formatCache(known)).toBe('LIVE ab');
  expect(observedStates).toEqual(['STALE abc', 'LIVE a', 'LIVE ab']);
});

test('after disaster recovery of the same cluster, the service cache keeps the instances that have not re-registered yet', () => {
  const { known, watch, replaceCluster } = startLiveView('abcdef');
  replaceCluster('c1.2.m');
  watch.receive(snapshot(4_000_000, nodes('a')));
  watch.confirm(4_000_000);
  expect(formatCache(known)).toBe('LIVE abcdef');
  watch.receive(events(4_000_001, 'leave', { ids: 'a', cause: 'expiry' }));
  expect(formatCache(known)).toBe('LIVE bcdef');
});

test('a cache that needs protocol data takes instances only from its watch, because a read has none', async () => {
  const { known, watch, reads } = setUp({ withProtocolData: true });
  watch.receive(snapshot(3, []));
  reads[0]!.resolve({ instances: [instance({ id: 'a' })], revision: 5, clusterEpoch: 'c1.1' });
  await settle();
  expect(formatCache(known)).toBe('LIVE ');
  watch.receive(events(4, 'join', { ids: 'a' }));
  expect(formatCache(known)).toBe('LIVE a');
});
