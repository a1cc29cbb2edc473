/**
 * Tests what a view reports when it is read right after a process stall, before any timer has fired
 * (contract 8).
 */
import { expect, test } from 'vitest';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import { CONFIRMATION_MS_MAX, StreamActivity } from '../../../src/client/core/session-stream.js';
import { TreeWatch } from '../../../src/client/core/watch.js';
import { WatchSet } from '../../../src/client/core/watch-set.js';
import { ServiceCache } from '../../../src/client/discovery/service-cache.js';
import { nodes, snapshot } from '../../support/client/known-setup.js';
import { firstChoice, TestTime } from '../../support/client/test-time.js';

test('a view that was not confirmed for too long reads as STALE immediately after a process stall', () => {
  const time = new TestTime();
  const ignore = () => undefined;
  const terms = { random: firstChoice, seen: { revision: 0, history: '' }, onChanged: ignore };
  const activity = new StreamActivity(time.nowMs());
  const watches = new WatchSet({ ...terms, time, activity });
  const watch = (path: string) => new TreeWatch(watches, path, { scope: 'subtree' });
  const host = { time, log: NOOP_LOGGER, watch, read: () => new Promise<never>(ignore) };
  const listener = { onSettings: ignore, onInstances: ignore, onEnd: ignore };
  const known = new ServiceCache(host, { service: 's' }, listener);
  let ids = 0;
  const [started] = watches.takeMessages(() => ++ids);
  watches.receive(started!.id, snapshot(5, nodes('ab')));
  watches.onResponse(started!.id + 1, false);
  watches.confirm(5);
  expect([known.state, known.ageMs]).toEqual(['LIVE', 0]);
  void time.stall(CONFIRMATION_MS_MAX);
  expect([known.ageMs, known.state]).toEqual([CONFIRMATION_MS_MAX, 'STALE']);
  expect(known.instances).toHaveLength(2);
});
