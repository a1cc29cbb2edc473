/**
 * Checks that hundreds of instances that leave together become one bulk change event, which names
 * their common attributes and does not hide other events.
 */
import { expect, test } from 'vitest';
import { applySpecDefaults } from '../../../../../src/common/catalog/registration-spec.js';
import { encodeInstance } from '../../../../../src/common/codec/instance.js';
import type {
  BulkChangeEvent,
  CommonAttribute,
} from '../../../../../src/common/model/cluster-events.js';
import { asTerm } from '../../../../../src/common/model/id-types.js';
import {
  DepartureIndex,
  RecentEvents,
} from '../../../../../src/server/member/events/recent-events.js';
import { AppliedEntry } from '../../../../../src/server/member/indexes/service-index.js';
import {
  BULK_CHANGE_EVENTS_MAX,
  TRACKED_DEPARTED_INSTANCES_MAX,
} from '../../../../../src/server/member/limits.js';
import { Driver, register, remove, START_TIME_MS } from '../../../../support/state/driver.js';
import { managed, report, TCP_PROBE, ttlCheck } from '../../../../support/state/managed.js';

class EventsFixture {
  readonly driver = new Driver();
  recent = new RecentEvents(this.driver, START_TIME_MS);

  constructor() {
    this.driver.checksInvariants = false;
  }

  join(service: string, id: string, fields: { zone?: string; host?: string; version?: string }) {
    const { zone = '', host = '10.0.0.1', version } = fields;
    const tags = version === undefined ? {} : { version };
    const data = encodeInstance(
      applySpecDefaults({ service, id, address: host, port: 80, zone, tags, state: 'UP' }),
    );
    this.applyCommand(register(service, id, { isStatic: true, data }));
  }

  leave(service: string, id: string) {
    this.applyCommand(remove(`/services/${service}/${id}`));
  }

  /** Applies a command and advances the clock by 10 ms, which gives 100 commands per second. */
  applyCommand(body: Parameters<Driver['apply']>[0]) {
    this.driver.time -= 990;
    const result = this.driver.apply(body);
    this.recent.onApplied(new AppliedEntry(result, this.driver.time));
  }

  bulkChanges(from = 0): BulkChangeEvent[] {
    const { events } = this.recent.timeline(from);
    return events.filter((event) => 'commonAttributes' in event);
  }
}

const getAttributeCounts = (
  { commonAttributes: attributes }: BulkChangeEvent,
  attributeName: CommonAttribute['name'],
) =>
  attributes
    .filter((attribute) => attribute.name === attributeName)
    .map(({ value, count }) => `${value} ${count}`);

test('200 instances of one zone that leave together become one event that names the zone and services', () => {
  const fixture = new EventsFixture();
  for (let i = 0; i < 200; i++)
    fixture.join(i < 150 ? 'web' : 'api', `${i}`, { zone: 'b', host: `10.0.0.${i % 50}` });
  fixture.driver.time += 60_000;
  for (let i = 0; i < 200; i++) fixture.leave(i < 150 ? 'web' : 'api', `${i}`);
  const [joined, left, ...otherEvents] = fixture.bulkChanges();
  expect(otherEvents).toEqual([]);
  expect(joined).toMatchObject({ type: 'joined', count: 200, sample: 200 });
  expect(left).toMatchObject({ type: 'left', count: 200, names: ['web/0', 'web/1', 'web/2'] });
  expect(left!.until - left!.time).toBe(1_990);
  expect(getAttributeCounts(left!, 'zone')).toEqual(['b 200']);
  expect(getAttributeCounts(left!, 'service')).toEqual(['web 150', 'api 50']);
  expect(getAttributeCounts(left!, 'reason')).toEqual(['deregistered 200']);
});

test('the bulk change event of any departed instance can be looked up by its name', () => {
  const fixture = new EventsFixture();
  for (let i = 0; i < 200; i++) fixture.join('web', `${i}`, {});
  fixture.leave('web', '7');
  fixture.driver.time += 60_000;
  for (let i = 0; i < 200; i++) if (i !== 7) fixture.leave('web', `${i}`);
  const findEvents = (name: string) => fixture.recent.timeline(0, name).events;
  expect(findEvents('web/7')).toMatchObject([{ type: 'left', count: 1, names: ['web/7'] }]);
  expect(findEvents('web/100')).toMatchObject([{ type: 'left', count: 199, names: ['web/100'] }]);
  expect(findEvents('web/200')).toEqual([]);
});

test('a restarted member does not count deregistrations again when it replays the log', () => {
  const { driver, recent } = new EventsFixture();
  const countDeregistered = ({ departures }: RecentEvents) =>
    departures.list().find(({ reason }) => reason === 'deregistered')?.count ?? 0;
  driver.apply(register('web', 'a', { isStatic: true }));
  driver.apply(register('web', 'b', { isStatic: true }));
  const replayed = driver.apply(remove('/services/web/a'));
  const restarted = new RecentEvents(driver, driver.time + 1);
  for (const recentEvents of [recent, restarted])
    recentEvents.onApplied(new AppliedEntry(replayed, driver.time));
  expect([recent, restarted].map(countDeregistered)).toEqual([1, 0]);
  restarted.onApplied(new AppliedEntry(driver.apply(remove('/services/web/b')), driver.time));
  expect(countDeregistered(restarted)).toBe(1);
});

test('the index of departed instances is bounded and keeps the most recent ones', () => {
  const departedIndex = new DepartureIndex();
  const names = Array.from({ length: 2 * TRACKED_DEPARTED_INSTANCES_MAX }, (_, i) => `web/${i}`);
  for (const [i, name] of names.entries()) departedIndex.add(name, i);
  const retainedNames = names.filter(
    (name) => departedIndex.getBulkChangeNumber(name) !== undefined,
  );
  expect(retainedNames.length).toBeLessThanOrEqual(TRACKED_DEPARTED_INSTANCES_MAX);
  expect(retainedNames).toEqual(names.slice(-retainedNames.length));
  expect(retainedNames.length).toBeGreaterThanOrEqual(TRACKED_DEPARTED_INSTANCES_MAX / 2);
});

test('registrations more than ten seconds apart become separate events', () => {
  const fixture = new EventsFixture();
  fixture.join('web', 'a', { version: '7' });
  fixture.driver.time += 11_000;
  fixture.join('web', 'b', { version: '8' });
  const bulkChanges = fixture.bulkChanges();
  expect(bulkChanges.map(({ names }) => names)).toEqual([['web/a'], ['web/b']]);
  expect(getAttributeCounts(bulkChanges[1]!, 'version')).toEqual(['8 1']);
  expect(fixture.bulkChanges(fixture.driver.time)).toHaveLength(1);
});

test('the number of retained bulk change events is bounded', () => {
  const fixture = new EventsFixture();
  for (let i = 0; i < BULK_CHANGE_EVENTS_MAX + 50; i++) {
    fixture.driver.time += 11_000;
    fixture.join('web', `${i}`, {});
  }
  expect(fixture.bulkChanges()).toHaveLength(BULK_CHANGE_EVENTS_MAX);
});

test('the attributes of a very large bulk change are computed from a sample', () => {
  const fixture = new EventsFixture();
  for (let i = 0; i < 3_000; i++) fixture.join('web', `${i}`, { zone: i < 2_000 ? 'a' : 'b' });
  const [joined] = fixture.bulkChanges();
  expect(joined!.count).toBe(3_000);
  // The first 1,000, then one in 61.
  expect(joined!.sample).toBe(1_033);
});

test('a bulk change event ignores overlong attribute values and does not decode oversized instances', () => {
  const fixture = new EventsFixture();
  fixture.join('web', 'a', { zone: 'z'.repeat(1_000), version: '7' });
  fixture.join('web', 'b', { version: 'v'.repeat(100_000) });
  const [joined] = fixture.bulkChanges();
  expect(joined!.count).toBe(2);
  expect(joined!.commonAttributes.map(({ name, value }) => `${name} ${value}`)).toEqual([
    'service web',
    'host 10.0.0.1',
    'version 7',
  ]);
  expect(getAttributeCounts(joined!, 'host')).toEqual(['10.0.0.1 1']);
});

test('a restarted member rebuilds bulk change events from stored deregistration records and flags them as partial', () => {
  const fixture = new EventsFixture();
  for (let i = 0; i < 60; i++) fixture.join('web', `${i}`, { host: '10.0.0.7' });
  for (let i = 0; i < 60; i++) fixture.leave('web', `${i}`);
  fixture.recent = new RecentEvents(fixture.driver, fixture.driver.time + 5_000);
  const [left, ...otherEvents] = fixture.bulkChanges();
  expect(otherEvents).toEqual([]);
  expect(left).toMatchObject({ type: 'left', count: 50, isPartial: true });
  expect(getAttributeCounts(left!, 'host')).toEqual(['10.0.0.7 50']);
  fixture.recent.reset();
  expect(fixture.bulkChanges()).toHaveLength(1);
});

test('events of another namespace are not reported in the default namespace', () => {
  const fixture = new EventsFixture();
  fixture.driver.execute({ kind: 'createNamespace', name: 'staging', actor: 'ann', reason: '' });
  const staging = { namespace: 'staging' };
  const applyInStaging = (body: Parameters<Driver['apply']>[0]) =>
    fixture.recent.onApplied(
      new AppliedEntry(fixture.driver.apply(body, staging), fixture.driver.time),
    );
  applyInStaging(register('web', 'a', { isStatic: true }));
  applyInStaging(remove('/services/web/a'));
  expect(fixture.bulkChanges()).toEqual([]);
  expect(fixture.recent.departures.list()).toEqual([]);
  fixture.recent = new RecentEvents(fixture.driver, fixture.driver.time);
  expect(fixture.bulkChanges()).toEqual([]);
});

test('a leader change is recorded with the duration of the preceding leaderless period', () => {
  const { recent } = new EventsFixture();
  recent.recordLeader('r1', 1, START_TIME_MS);
  recent.recordLeader('r1', 1, START_TIME_MS + 1);
  recent.recordLeader('', 2, START_TIME_MS + 5_000);
  recent.recordLeader('', 3, START_TIME_MS + 5_400);
  recent.recordLeader('r2', 3, START_TIME_MS + 5_900);
  const { events } = recent.timeline(START_TIME_MS + 1);
  expect(events).toEqual([
    { type: 'leader', time: START_TIME_MS + 5_000, term: 2, leader: '', leaderlessMs: 0 },
    { type: 'leader', time: START_TIME_MS + 5_900, term: 3, leader: 'r2', leaderlessMs: 900 },
  ]);
});

function setUpWithSession() {
  const fixture = new EventsFixture();
  const { driver, recent } = fixture;
  const session = driver.open();
  driver.apply(register('web', 'a'), { session, epoch: 1 });
  const apply = (...entry: Parameters<Driver['apply']>) =>
    recent.onApplied(new AppliedEntry(driver.apply(...entry), driver.time));
  const counts = () => fixture.bulkChanges().map(({ type, count }) => `${type} ${count}`);
  return { driver, session, apply, counts };
}

test('a timed-out instance that is still listed and registers again is reported as joined, not as replaced', () => {
  const { driver, session, apply, counts } = setUpWithSession();
  const { epoch, lastRevision } = driver.tree.session(session)!;
  const expired = { session, epoch, lastRevision, term: asTerm(1) };
  apply({ kind: 'expireSession', ...expired, cause: 'expiry', suspects: 'listed' });
  apply(register('web', 'a'), { session: driver.open(), epoch: 1 });
  expect(counts()).toEqual(['suspect 1', 'joined 1']);
});

test('an instance whose health probe timed out produces one suspect event, and counts once when it is unlisted and listed again', () => {
  const { driver, apply, counts } = setUpWithSession();
  driver.apply(managed('a', { checks: [ttlCheck('x', { probe: TCP_PROBE })] }));
  apply(report('x', 'critical', { timedOut: true }));
  const { revision } = driver.tree;
  apply({ kind: 'updateSuspect', path: '/services/web/a', revision, action: 'unlist' });
  expect(driver.tree.members.suspects('/services/web')).toMatchObject([{ isListed: false }]);
  expect(counts()).toEqual(['suspect 1']);
  apply({ kind: 'updateSuspect', path: '/services/web/a', revision, action: 'list' });
  expect(driver.tree.members.suspects('/services/web')).toMatchObject([{ isListed: true }]);
  expect(counts()).toEqual(['suspect 1']);
});
