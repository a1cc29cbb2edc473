/**
 * Tests what a client reports about a cached instance list that is read right after a process
 * stall, before any timer has fired (guarantees, section 8).
 */
import { expect, test } from 'vitest';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import { CONFIRMATION_MS_MAX, StreamActivity } from '../../../src/client/core/session-stream.js';
import { TreeWatch } from '../../../src/client/core/watch.js';
import { WatchSet } from '../../../src/client/core/watch-set.js';
import { ServiceCache } from '../../../src/client/discovery/service-cache.js';
import { nodes, snapshot } from '../../support/client/service-cache-setup.js';
import { firstChoice, TestTime } from '../../support/client/test-time.js';

test('a cached instance list reads as STALE immediately after a long process stall, before any timer fires', () => {
  const time = new TestTime();
  const ignore = () => undefined;
  const deps = { random: firstChoice, seen: { revision: 0, clusterEpoch: '' }, onChanged: ignore };
  const activity = new StreamActivity(time.nowMs());
  const watches = new WatchSet({ ...deps, time, activity });
  const watch = (path: string) => new TreeWatch(watches, path, { scope: 'subtree' });
  const cacheDeps = {
    getUnconfirmedMs: () => 0,
    time,
    log: NOOP_LOGGER,
    watch,
    read: () => new Promise<never>(ignore),
  };
  const listener = { onSettings: ignore, onInstances: ignore, onEnd: ignore };
  const serviceCache = new ServiceCache(cacheDeps, { service: 's' }, listener);
  let lastId = 0;
  const [startMessage] = watches.takeMessages(() => ++lastId);
  watches.receive(startMessage!.id, snapshot(5, nodes('ab')));
  watches.confirm(5);
  expect([serviceCache.state, serviceCache.ageMs]).toEqual(['LIVE', 0]);
  void time.stall(CONFIRMATION_MS_MAX);
  expect([serviceCache.ageMs, serviceCache.state]).toEqual([CONFIRMATION_MS_MAX, 'STALE']);
  expect(serviceCache.instances).toHaveLength(2);
});
