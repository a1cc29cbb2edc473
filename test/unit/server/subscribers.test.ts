/**
 * Tests that subscribers with outdated data are counted as behind or stale, and that only clients
 * that watch services count as subscribers.
 */
import { expect, test } from 'vitest';
import {
  countSubscribers,
  listSubscribers,
} from '../../../src/server/clients/subscriber-status.js';
import { WatchFixture } from './watch-fixture.js';

test('counts only clients that watch services as subscribers, each as current, behind or stale', () => {
  const fixture = new WatchFixture();
  const current = fixture.addWatcher('/services/web');
  const behind = fixture.addWatcher('/services', 'subtree');
  const stale = fixture.addWatcher('/services/web', 'subtree');
  const others = [fixture.addWatcher('/a'), fixture.addWatcher('/services/web/a', 'node')];
  const all = [current, behind, stale, ...others].map(({ connection }) => connection);
  const count = (nowMs: number) => {
    for (const connection of all) connection.updateLag(nowMs);
    return countSubscribers(all, nowMs);
  };
  expect(count(0)).toEqual({ current: 3, behind: 0, stale: 0, behindMs: 0 });
  behind.block();
  behind.connection.push({ type: 'bookmark', revision: fixture.driver.tree.revision });
  behind.flush();
  stale.connection.sendStale(2_000);
  count(1_000);
  expect(count(3_500)).toEqual({ current: 1, behind: 1, stale: 1, behindMs: 2_500 });
  behind.drain();
  expect(count(4_000)).toEqual({ current: 2, behind: 0, stale: 1, behindMs: 0 });
  fixture.hub.stopAll(current.connection);
  expect(count(4_000).current).toBe(1);
});

test('lists the subscribers of a service with the services they watch, the most outdated first', () => {
  const fixture = new WatchFixture();
  const web = fixture.addWatcher('/services/web');
  web.watch('/services/api', 'subtree', 'now', 2);
  const all = fixture.addWatcher('/services', 'subtree');
  const api = fixture.addWatcher('/services/api');
  all.connection.sendStale(2_000);
  const deps = {
    connections: [web, all, api].map(({ connection }) => connection),
    watches: fixture.hub,
    state: fixture.driver,
  };
  const of = (service: string, limit = 10) => listSubscribers(deps, { service, limit }, 0);
  const rows = of('web').callers.map(({ state, services }) => [state, services]);
  expect(rows).toEqual([
    ['stale', []],
    ['current', ['web', 'api']],
  ]);
  expect(of('api').counts).toMatchObject({ stale: 1, current: 2 });
  expect(of('', 1).callers).toHaveLength(1);
  expect(of('nobody').callers.map(({ state }) => state)).toEqual(['stale']);
});
