/** Tests how long a draining instance waits, on one member and among members that share their lags. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  DrainWaits,
  IMPORT_DELAY_MS,
  SHARED_LAGS_MAX,
} from '../../../../src/common/catalog/drain-wait.js';
import { toEurekaPolling } from '../../../../src/common/catalog/eureka-lag.js';
import { POLLERS_MAX } from '../../../../src/common/catalog/lag-meter.js';
import { LAGGING_SERVICES_MAX } from '../../../../src/common/catalog/lag-table.js';
import { fromPollInterval, toPollIntervals } from '../../../../src/common/codec/poll-interval.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { ROOT } from '../../../../src/common/model/path.js';
import { createLag } from '../../../support/builders/lag.js';

const POLLING = { type: 'poll', protocol: 'REST' } as const;

function createMember(clock = { ms: 0, nowMs: () => clock.ms }, fields = {}) {
  const waits = new DrainWaits(clock, () => fields);
  const poll = (polling = {}, read = {}) =>
    waits.record({
      root: ROOT,
      service: 'web',
      identities: ['ip:10.0.0.1', 'token:app'],
      freshness: { ...POLLING, ...polling },
      ...read,
    });
  const getWaitMs = (service = 'web', root = ROOT) => waits.get(root, service).waitMs;
  return { clock, waits, poll, getWaitMs };
}

test('streams, inspections, first reads and fast pollers leave the wait at 250 ms', () => {
  const { clock, waits, poll } = createMember();
  for (; clock.ms < 10_000; clock.ms += 100) {
    poll();
    if (clock.ms % 5_000 !== 0) continue;
    for (const freshness of ['stream', 'inspection']) poll({}, { freshness, identities: [] });
  }
  poll({ userAgent: 'new' });
  expect(waits.get(ROOT, 'web')).toEqual({ waitMs: 250, cause: undefined });
  expect(waits.listShared()).toEqual([]);
});

test('the wait follows the slowest reader of the last two minutes, up to 20 s', () => {
  const { clock, waits, getWaitMs } = createMember();
  for (const lagMs of [5_000, 1_000]) waits.merge(createLag({ lagMs }));
  expect([getWaitMs(), getWaitMs('api')]).toEqual([5_000, 250]);
  clock.ms = 60_000;
  waits.merge(createLag({ lagMs: 1_000 }));
  clock.ms = 121_000;
  expect(getWaitMs()).toBe(1_000);
  clock.ms = 181_000;
  expect(getWaitMs()).toBe(250);
  waits.merge(createLag({ lagMs: 90_000 }));
  expect(getWaitMs()).toBe(20_000);
});

test.each([
  ['another address', [{}, { identities: ['ip:10.0.0.2', 'token:app'] }]],
  ['another protocol', [{ protocol: 'DNS' }]],
  ['another program', [{ userAgent: 'curl' }]],
  ['another connection', [{ connection: {} }]],
])('a fast poller does not hide a slow one with the same token and %s', (_, slow) => {
  const { clock, poll, getWaitMs } = createMember();
  for (const connection = {}; clock.ms <= 3_000; clock.ms += 100) {
    poll({ connection });
    if (clock.ms % 3_000 === 0) poll(...slow);
  }
  expect(getWaitMs()).toBe(3_250);
});

test('a poller that has read just before a drain has 250 ms to act on its next response', () => {
  const { clock, poll, getWaitMs } = createMember();
  for (clock.ms of [0, 1_000, 2_000]) poll();
  expect(getWaitMs()).toBe(1_250);
});

test('a poller that connects anew for each read is measured, and named without its credentials', () => {
  const { clock, waits, poll } = createMember();
  for (clock.ms of [0, 4_000]) poll({ connection: {}, userAgent: 'curl/8' });
  const cause = 'REST client at 10.0.0.1 (curl/8)';
  expect(waits.get(ROOT, 'web')).toEqual({ waitMs: 4_250, cause });
});

test('the setting is a floor, also above the longest wait that a reader can cause', () => {
  const fields = { minDrainWaitMs: '3000' };
  const { waits, getWaitMs } = createMember(undefined, fields);
  expect(waits.get(ROOT, 'web')).toEqual({ waitMs: 3_000, cause: 'the setting minDrainWaitMs' });
  waits.merge(createLag({ lagMs: 5_000 }));
  expect(getWaitMs()).toBe(5_000);
  fields.minDrainWaitMs = '40000';
  expect(getWaitMs()).toBe(40_000);
});

test.each([
  [0, 17_000],
  [1_000, 17_000],
  [10_000, 17_000],
  [20_000, 27_000],
  [29_900, 66_900],
  [30_000, 67_000],
  [60_000, 97_000],
])('a Eureka client that polls every %i ms gets its whole lag of %i ms', (intervalMs, lagMs) => {
  const { clock, waits, poll, getWaitMs } = createMember();
  for (clock.ms of [0, intervalMs]) poll(toEurekaPolling('Java-EurekaClient/v1.10'));
  expect([getWaitMs(), waits.findCutOffReader(ROOT, 'web')]).toEqual([lagMs, undefined]);
});

test('default Eureka clients on one host do not hide each other', () => {
  const { clock, poll, getWaitMs } = createMember();
  const connections = [{}, {}, {}];
  for (let i = 0; i < 6; i++, clock.ms += 10_000) poll(toEurekaPolling('Java', connections[i % 3]));
  expect(getWaitMs()).toBe(67_000);
});

test.each(['curl/8.14.1', 'Prometheus/2.42.0', 'Mozilla/5.0'])(
  "%s does not count as a caching client of Eureka's API",
  (userAgent) => {
    const { clock, poll, getWaitMs } = createMember();
    for (clock.ms of [0, 100_000]) poll(toEurekaPolling(userAgent));
    expect(getWaitMs()).toBe(20_000);
  },
);

test('a slower reader that may keep no list does not hide one that caches', () => {
  const { waits } = createMember();
  waits.merge(createLag({ lagMs: 40_000, isCaching: true, reader: 'render' }));
  waits.merge(createLag({ lagMs: 90_000, reader: 'cron' }));
  const peer = createMember().waits;
  peer.mergeShared(waits.toSharedLags());
  for (const member of [waits, peer]) {
    expect(member.get(ROOT, 'web')).toEqual({ waitMs: 40_000, cause: 'render' });
    const cutOff = { reader: 'cron', lagMs: 90_000, drainWaitMs: 40_000 };
    expect(member.findCutOffReader(ROOT, 'web')).toEqual(cutOff);
  }
});

test('a reader is cut off until the setting covers it or it is gone', () => {
  const fields = { minDrainWaitMs: '0' };
  const { clock, waits } = createMember(undefined, fields);
  const findLagMs = (service = 'web') => waits.findCutOffReader(ROOT, service)?.lagMs;
  waits.merge(createLag({ lagMs: 35_000 }));
  waits.merge(createLag({ service: 'api', lagMs: 137_000, isCaching: true }));
  expect([findLagMs(), findLagMs('api'), findLagMs('db')]).toEqual([35_000, 137_000, undefined]);
  expect(waits.get(ROOT, 'api').waitMs).toBe(120_000);
  fields.minDrainWaitMs = '35000';
  expect([findLagMs(), findLagMs('api')]).toEqual([undefined, 137_000]);
  clock.ms = 121_000;
  expect(findLagMs('api')).toBeUndefined();
});

test('the lags of a peer that marks none as caching cause at most 20 s', () => {
  const { waits, getWaitMs } = createMember();
  waits.mergeShared({ readerLags: [createLag({ lagMs: 90_000 })] });
  expect(getWaitMs()).toBe(20_000);
});

test("many slow pollers do not spread one caching reader's lag over the namespace", () => {
  const [sender, receiver] = [createMember(), createMember()];
  sender.waits.merge(createLag({ lagMs: 67_000, isCaching: true }));
  for (let i = 0; i < 2 * SHARED_LAGS_MAX; i++)
    sender.waits.merge(createLag({ service: `s${i}`, lagMs: 100_000 }));
  receiver.waits.mergeShared(sender.waits.toSharedLags());
  expect([receiver.getWaitMs(), receiver.getWaitMs('other')]).toEqual([67_000, 20_000]);
});

test("an exporting region waits for all of the importing region's wait", () => {
  const [east, west] = [createMember(), createMember()];
  east.waits.merge(createLag({ lagMs: 67_000, isCaching: true }));
  const lag = east.waits.getImportLag(ROOT, 'web', { region: 'east', isFailover: true });
  for (const poll of toPollIntervals(lag)) west.waits.merge(fromPollInterval(poll, ROOT));
  expect(west.getWaitMs()).toBe(67_000 + IMPORT_DELAY_MS);
});

test('a link passes on named reads, default reads only in a failover, and local reads never', () => {
  const { waits } = createMember();
  const lagsMs = { named: 2_000, default: 4_000, local: 8_000 };
  for (const [scope, lagMs] of Object.entries(lagsMs)) waits.merge(createLag({ scope, lagMs }));
  const getLag = (isFailover) => waits.getImportLag(ROOT, 'web', { region: 'east', isFailover });
  expect(getLag(false)).toMatchObject({ scope: 'local', lagMs: 2_000 + IMPORT_DELAY_MS });
  expect(getLag(true)).toMatchObject({ scope: 'local', lagMs: 4_000 + IMPORT_DELAY_MS });
});

test('lags that are not shared one by one count for all services of their namespace alone', () => {
  const [blue, green] = [toNamespaceRoot('blue'), toNamespaceRoot('green')];
  const [sender, receiver] = [createMember(), createMember()];
  for (let i = 0; i < 2 * SHARED_LAGS_MAX; i++)
    sender.waits.merge(createLag({ root: blue, service: `s${i}`, lagMs: 5_000 + i }));
  sender.waits.merge(createLag({ root: green, service: undefined, lagMs: 2_000 }));
  const shared = sender.waits.listShared();
  expect(shared).toHaveLength(SHARED_LAGS_MAX + 2);
  for (const lag of shared) receiver.waits.merge(lag);
  const waitsMs = [blue, green, ROOT].map((root) => receiver.getWaitMs('s0', root));
  expect(waitsMs).toEqual([5_000 + SHARED_LAGS_MAX - 1, 2_000, 250]);
});

test('beyond its limits, a member waits longer, not shorter', () => {
  const byServices = createMember();
  for (let i = 0; i <= LAGGING_SERVICES_MAX; i++)
    byServices.waits.merge(createLag({ service: `s${i}`, lagMs: 1_000 }));
  expect(byServices.getWaitMs(`s${LAGGING_SERVICES_MAX}`)).toBe(1_000);
  const { clock, poll, getWaitMs } = createMember();
  for (let i = 0; i < POLLERS_MAX + 100; i++) poll({ userAgent: `p${i}` });
  expect(getWaitMs()).toBe(20_000);
  clock.ms = 121_000;
  poll();
  expect(getWaitMs()).toBe(250);
});

test('a poll report carries the service and the scope of a lag', () => {
  const root = toNamespaceRoot('blue');
  const polls = toPollIntervals(createLag({ root, scope: 'named' }));
  expect(polls.map(({ service }) => service)).toEqual(['web', 'web@*']);
  expect(polls.map((poll) => fromPollInterval(poll, root))).toMatchObject([
    { root, service: 'web', scope: 'default' },
    { root, service: 'web', scope: 'named' },
  ]);
  expect(fromPollInterval({ ...polls[0]!, service: '' }, ROOT)).toMatchObject({
    root: ROOT,
    service: undefined,
  });
});

test('every member covers a poller with jitter at all times, and forgets it after its member died', async () => {
  const TICK_MS = 500;
  const intervals = fc.array(fc.integer({ min: 10, max: 14 }), { minLength: 60, maxLength: 60 });
  const transitTicks = fc.integer({ min: 0, max: 3 });
  await fc.assert(
    fc.property(intervals, transitTicks, fc.nat(200), (ticksBetweenPolls, transit, restartTick) => {
      const { clock } = createMember();
      const members = [0, 1, 2].map(() => createMember(clock));
      const inTransit = Array.from({ length: transit }, () => []);
      let restartedAtMs = 0;
      const tick = () => {
        clock.ms += TICK_MS;
        if (clock.ms === restartTick * TICK_MS)
          [members[1], restartedAtMs] = [createMember(clock), clock.ms];
        inTransit.push(members.flatMap(({ waits }) => waits.listShared()));
        for (const lag of inTransit.shift()) for (const { waits } of members) waits.merge(lag);
      };
      const getWaitsMs = () => members.map(({ getWaitMs }) => getWaitMs());
      for (const [i, ticks] of ticksBetweenPolls.entries()) {
        members[0].poll();
        for (let j = 0; j < ticks; j++) {
          tick();
          if (i > 1 && clock.ms > restartedAtMs + transit * TICK_MS)
            expect(Math.min(...getWaitsMs())).toBeGreaterThanOrEqual(10 * TICK_MS);
        }
      }
      members.shift();
      for (let ms = 0; ms < 120_000; ms += TICK_MS) tick();
      expect(getWaitsMs()).toEqual([250, 250]);
    }),
    { numRuns: 15 },
  );
});
