/**
 * Checks that hundreds of instances that leave together become one bulk change event, which names
 * their common attributes and does not hide other events.
 */
import { expect, test } from 'vitest';
import { applySpecDefaults } from '../../../../src/catalog/spec.js';
import { encodeInstance } from '../../../../src/codec/instance.js';
import type { BulkChangeEvent, CommonAttribute } from '../../../../src/model/cluster-events.js';
import { asTerm } from '../../../../src/model/ids.js';
import {
  BULK_CHANGE_EVENTS_MAX,
  TRACKED_DEPARTED_INSTANCES_MAX,
} from '../../../../src/model/limits.js';
import { DepartureIndex, RecentEvents } from '../../../../src/server/events/recent-events.js';
import { Driver, register, remove, START_TIME_MS } from '../../../support/state/driver.js';

class Setting {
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
    this.do(register(service, id, { isStatic: true, data }));
  }

  leave(service: string, id: string) {
    this.do(remove(`/services/${service}/${id}`));
  }

  /** Applies a command and advances the clock by 10 ms, which gives 100 commands per second. */
  do(body: Parameters<Driver['apply']>[0]) {
    this.driver.time -= 990;
    const result = this.driver.apply(body);
    this.recent.onApplied(result, this.driver.time);
  }

  crowds(from = 0): BulkChangeEvent[] {
    const { events } = this.recent.timeline(from);
    return events.filter((event) => event.type !== 'leader');
  }
}

const shares = ({ commonAttributes: all }: BulkChangeEvent, trait: CommonAttribute['name']) =>
  all.filter((share) => share.name === trait).map(({ value, count }) => `${value} ${count}`);

test('200 instances of one zone that leave together become one event that names the zone and services', () => {
  const setting = new Setting();
  for (let i = 0; i < 200; i++)
    setting.join(i < 150 ? 'web' : 'api', `${i}`, { zone: 'b', host: `10.0.0.${i % 50}` });
  setting.driver.time += 60_000;
  for (let i = 0; i < 200; i++) setting.leave(i < 150 ? 'web' : 'api', `${i}`);
  const [joined, left, ...more] = setting.crowds();
  expect(more).toEqual([]);
  expect(joined).toMatchObject({ type: 'joined', count: 200, sample: 200 });
  expect(left).toMatchObject({ type: 'left', count: 200, names: ['web/0', 'web/1', 'web/2'] });
  expect(left!.until - left!.time).toBe(1_990);
  expect(shares(left!, 'zone')).toEqual(['b 200']);
  expect(shares(left!, 'service')).toEqual(['web 150', 'api 50']);
  expect(shares(left!, 'reason')).toEqual(['deregistered 200']);
});

test('the bulk change event of any departed instance can be looked up by its name', () => {
  const setting = new Setting();
  for (let i = 0; i < 200; i++) setting.join('web', `${i}`, {});
  setting.leave('web', '7');
  setting.driver.time += 60_000;
  for (let i = 0; i < 200; i++) if (i !== 7) setting.leave('web', `${i}`);
  const eventsOf = (name: string) => setting.recent.timeline(0, name).events;
  expect(eventsOf('web/7')).toMatchObject([{ type: 'left', count: 1, names: ['web/7'] }]);
  expect(eventsOf('web/100')).toMatchObject([{ type: 'left', count: 199, names: ['web/100'] }]);
  expect(eventsOf('web/200')).toEqual([]);
});

test('a restarted member does not count departures again when it replays the log', () => {
  const { driver, recent } = new Setting();
  const counted = ({ departures }: RecentEvents) =>
    departures.list().find(({ reason }) => reason === 'deregistered')?.count ?? 0;
  driver.apply(register('web', 'a', { isStatic: true }));
  driver.apply(register('web', 'b', { isStatic: true }));
  const replayed = driver.apply(remove('/services/web/a'));
  const again = new RecentEvents(driver, driver.time + 1);
  for (const one of [recent, again]) one.onApplied(replayed, driver.time);
  expect([recent, again].map(counted)).toEqual([1, 0]);
  again.onApplied(driver.apply(remove('/services/web/b')), driver.time);
  expect(counted(again)).toBe(1);
});

test('the index of departed instances is bounded and keeps the most recent ones', () => {
  const leavers = new DepartureIndex();
  const names = Array.from({ length: 2 * TRACKED_DEPARTED_INSTANCES_MAX }, (_, i) => `web/${i}`);
  for (const [i, name] of names.entries()) leavers.add(name, i);
  const found = names.filter((name) => leavers.getBulkChangeNumber(name) !== undefined);
  expect(found.length).toBeLessThanOrEqual(TRACKED_DEPARTED_INSTANCES_MAX);
  expect(found).toEqual(names.slice(-found.length));
  expect(found.length).toBeGreaterThanOrEqual(TRACKED_DEPARTED_INSTANCES_MAX / 2);
});

test('registrations more than ten seconds apart become separate events', () => {
  const setting = new Setting();
  setting.join('web', 'a', { version: '7' });
  setting.driver.time += 11_000;
  setting.join('web', 'b', { version: '8' });
  const crowds = setting.crowds();
  expect(crowds.map(({ names }) => names)).toEqual([['web/a'], ['web/b']]);
  expect(shares(crowds[1]!, 'version')).toEqual(['8 1']);
  expect(setting.crowds(setting.driver.time)).toHaveLength(1);
});

test('the number of retained bulk change events is bounded', () => {
  const setting = new Setting();
  for (let i = 0; i < BULK_CHANGE_EVENTS_MAX + 50; i++) {
    setting.driver.time += 11_000;
    setting.join('web', `${i}`, {});
  }
  expect(setting.crowds()).toHaveLength(BULK_CHANGE_EVENTS_MAX);
});

test('the attributes of a very large bulk change are computed from a sample', () => {
  const setting = new Setting();
  for (let i = 0; i < 3_000; i++) setting.join('web', `${i}`, { zone: i < 2_000 ? 'a' : 'b' });
  const [joined] = setting.crowds();
  expect(joined!.count).toBe(3_000);
  expect(joined!.sample).toBe(1_125);
});

test('a bulk change event ignores overlong attribute values and does not decode oversized instances', () => {
  const setting = new Setting();
  setting.join('web', 'a', { zone: 'z'.repeat(1_000), version: '7' });
  setting.join('web', 'b', { version: 'v'.repeat(100_000) });
  const [joined] = setting.crowds();
  expect(joined!.count).toBe(2);
  expect(joined!.commonAttributes.map(({ name, value }) => `${name} ${value}`)).toEqual([
    'service web',
    'host 10.0.0.1',
    'version 7',
  ]);
  expect(shares(joined!, 'host')).toEqual(['10.0.0.1 1']);
});

test('a restarted member rebuilds bulk changes from departure records and flags them as partial', () => {
  const setting = new Setting();
  for (let i = 0; i < 60; i++) setting.join('web', `${i}`, { host: '10.0.0.7' });
  for (let i = 0; i < 60; i++) setting.leave('web', `${i}`);
  setting.recent = new RecentEvents(setting.driver, setting.driver.time + 5_000);
  const [left, ...more] = setting.crowds();
  expect(more).toEqual([]);
  expect(left).toMatchObject({ type: 'left', count: 50, isPartial: true });
  expect(shares(left!, 'host')).toEqual(['10.0.0.7 50']);
  setting.recent.backfillDepartures();
  expect(setting.crowds()).toHaveLength(1);
});

test('events of another namespace are not reported in the default namespace', () => {
  const setting = new Setting();
  setting.driver.execute({ kind: 'createNamespace', name: 'staging', actor: 'ann', reason: '' });
  const staging = { namespace: 'staging' };
  const tell = (body: Parameters<Driver['apply']>[0]) =>
    setting.recent.onApplied(setting.driver.apply(body, staging), setting.driver.time);
  tell(register('web', 'a', { isStatic: true }));
  tell(remove('/services/web/a'));
  expect(setting.crowds()).toEqual([]);
  expect(setting.recent.departures.list()).toEqual([]);
  setting.recent = new RecentEvents(setting.driver, setting.driver.time);
  expect(setting.crowds()).toEqual([]);
});

test('a leader change is recorded with the duration of the preceding leaderless period', () => {
  const { recent } = new Setting();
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

function withSession() {
  const setting = new Setting();
  const { driver, recent } = setting;
  const session = driver.open();
  driver.apply(register('web', 'a'), { session, epoch: 1 });
  const apply = (...entry: Parameters<Driver['apply']>) =>
    recent.onApplied(driver.apply(...entry), driver.time);
  const counts = () => setting.crowds().map(({ type, count }) => `${type} ${count}`);
  return { driver, session, apply, counts };
}

test('a served suspect that registers again is reported as joined, not as replaced', () => {
  const { driver, session, apply, counts } = withSession();
  const { epoch, lastRevision } = driver.tree.session(session)!;
  const expired = { session, epoch, lastRevision, term: asTerm(1) };
  apply({ kind: 'expireSession', ...expired, cause: 'expiry', suspects: 'listed' });
  apply(register('web', 'a'), { session: driver.open(), epoch: 1 });
  expect(counts()).toEqual(['suspect 1', 'joined 1']);
});

test('a probe suspect that turns DOWN is not reported as a suspect again', () => {
  const { driver, session, apply, counts } = withSession();
  apply(
    { kind: 'reportTimeout', service: 'web', id: 'a', timeoutMs: 10_000 },
    { session, epoch: 1 },
  );
  const { revision } = driver.tree;
  apply({ kind: 'updateSuspect', path: '/services/web/a', revision, action: 'unlist' });
  expect(driver.tree.members.suspects('/services/web')).toMatchObject([{ isListed: false }]);
  expect(counts()).toEqual(['suspect 1']);
});
