/**
 * Tests that subscribers with outdated data are counted as behind or stale, and that only clients
 * that watch services count as subscribers.
 */
import { expect, test } from 'vitest';
import { countSubscribers, listSubscribers } from '../../../src/server/clients/subscribers.js';
import { Setting } from './watch-setting.js';

test('counts only clients that watch services as subscribers, each as current, behind or stale', () => {
  const setting = new Setting();
  const current = setting.reader('/services/web');
  const behind = setting.reader('/services', 'subtree');
  const stale = setting.reader('/services/web', 'subtree');
  const others = [setting.reader('/a'), setting.reader('/services/web/a', 'node')];
  const all = [current, behind, stale, ...others].map(({ connection }) => connection);
  const count = (nowMs: number) => {
    for (const connection of all) connection.updateLag(nowMs);
    return countSubscribers(all, nowMs);
  };
  expect(count(0)).toEqual({ current: 3, behind: 0, stale: 0, behindMs: 0 });
  behind.block();
  behind.connection.push({ type: 'bookmark', revision: setting.driver.tree.revision });
  behind.flush();
  stale.connection.sendStale(2_000);
  count(1_000);
  expect(count(3_500)).toEqual({ current: 1, behind: 1, stale: 1, behindMs: 2_500 });
  behind.drain();
  expect(count(4_000)).toEqual({ current: 2, behind: 0, stale: 1, behindMs: 0 });
  setting.hub.stopAll(current.connection);
  expect(count(4_000).current).toBe(1);
});

test('lists the subscribers of a service with the services they watch, the most outdated first', () => {
  const setting = new Setting();
  const web = setting.reader('/services/web');
  web.watch('/services/api', 'subtree', 'now', 2);
  const all = setting.reader('/services', 'subtree');
  const api = setting.reader('/services/api');
  all.connection.sendStale(2_000);
  const ports = {
    connections: [web, all, api].map(({ connection }) => connection),
    watches: setting.hub,
    state: setting.driver,
  };
  const of = (service: string, limit = 10) => listSubscribers(ports, { service, limit }, 0);
  const shown = of('web').callers.map(({ state, services }) => [state, services]);
  expect(shown).toEqual([
    ['stale', []],
    ['current', ['web', 'api']],
  ]);
  expect(of('api').counts).toMatchObject({ stale: 1, current: 2 });
  expect(of('', 1).callers).toHaveLength(1);
  expect(of('nobody').callers.map(({ state }) => state)).toEqual(['stale']);
});
