/**
 * Tests what a client reports about a cached instance list that is read right after a process
 * stall, before any timer has fired (guarantees, section 8).
 */
import { expect, test } from 'vitest';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import { CONFIRMATION_MS_MAX, StreamActivity } from '../../../src/client/core/session-stream.js';
import { TreeWatch } from '../../../src/client/core/watch.js';
import { WatchSet } from '../../../src/client/core/watch-set.js';
import { ServiceDiscovery } from '../../../src/client/discovery/discovery.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { nodes, snapshot } from '../../support/client/service-cache-setup.js';
import { firstChoice, TestTime } from '../../support/client/test-time.js';

/** Returns a view that was LIVE before a stall, and the watches of its connection. */
function setUpStalled() {
  const time = new TestTime();
  const ignore = () => undefined;
  const deps = { random: firstChoice, seen: { revision: 0, clusterEpoch: '' }, onChanged: ignore };
  const activity = new StreamActivity(time.nowMs());
  const watches = new WatchSet({ ...deps, time, activity });
  const discoveryDeps = {
    getUnconfirmedMs: () => 0,
    time,
    random: firstChoice,
    zone: '',
    getSubsetSeed: () => 0,
    calls: { track: ignore, reportSoon: ignore },
    activeRequests: { track: ignore },
    log: NOOP_LOGGER,
    watch: (path: string) => new TreeWatch(watches, path, { scope: 'subtree' }),
    read: () => new Promise<never>(ignore),
    onClosed: ignore,
    createTimeoutError: (message: string) => new RollcallError('TIMEOUT', message),
  };
  const discovery = new ServiceDiscovery(discoveryDeps, 's', {});
  let lastId = 0;
  const [startMessage] = watches.takeMessages(() => ++lastId).messages;
  watches.receive(startMessage!.id, snapshot(5, nodes('ab')));
  watches.confirm(5);
  expect([discovery.state, discovery.ageMs]).toEqual(['LIVE', 0]);
  const published: string[] = [];
  discovery.subscribe(({ state }) => published.push(state));
  void time.stall(CONFIRMATION_MS_MAX);
  activity.lastFrameAtMs = time.nowMs();
  return { discovery, watches, published };
}

test('a cached instance list reads as STALE immediately after a long process stall, before any timer fires', () => {
  expect(setUpStalled().discovery.ageMs).toBe(CONFIRMATION_MS_MAX);
  const { discovery } = setUpStalled();
  expect(discovery.state).toBe('STALE');
  expect(discovery.instances).toHaveLength(2);
});

test('a subscriber that has read STALE after a stall is notified when a buffered confirmation arrives', () => {
  const { discovery, watches, published } = setUpStalled();
  expect(discovery.state).toBe('STALE');
  watches.confirm(5);
  expect([discovery.state, published]).toEqual(['LIVE', ['LIVE', 'STALE', 'LIVE']]);
});
