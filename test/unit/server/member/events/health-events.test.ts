/** Tests how changes of health become events, and that their number is bounded. */
import { expect, test } from 'vitest';
import { describeEvent, mergeEvents } from '../../../../../src/common/format/cluster-events.js';
import type { EventType, TreeEvent } from '../../../../../src/common/model/event.js';
import type { CheckStatus, InstanceHealth } from '../../../../../src/common/model/health-check.js';
import { asRevision } from '../../../../../src/common/model/id-types.js';
import { toClientExtension } from '../../../../../src/common/model/instance-extension.js';
import { HealthEvents } from '../../../../../src/server/member/events/health-events.js';
import { HEALTH_EVENTS_MAX } from '../../../../../src/server/member/limits.js';

function health(status: CheckStatus, fields: Partial<InstanceHealth> = {}): InstanceHealth {
  const output = status === 'passing' ? 'ok' : '503';
  const checks = [{ id: 'db', kind: 'http', status, output, since: 0 }] as const;
  return { checks, maintenance: [], revision: asRevision(1), ...fields };
}

function result(status: CheckStatus, output: string, fields = {}): InstanceHealth {
  return health(status, {
    checks: [{ id: 'db', kind: 'http', status, output, since: 0, ...fields }],
  });
}

const PENDING = result('critical', 'no result since the drain ended', { pending: true });

function setUp() {
  const events = new HealthEvents();
  const apply = (
    name: string,
    after: InstanceHealth,
    time = 0,
    type: EventType = 'healthChanged',
  ) => {
    const extension = toClientExtension(after);
    const event = { type, path: `/services/${name}`, revision: asRevision(time), extension };
    events.onEvent(event as TreeEvent, time);
  };
  return { events, apply, describeAll: () => events.since(0).map(describeEvent) };
}

test('a registration, a write without a change of status and a deletion are not health events', () => {
  const { apply, describeAll } = setUp();
  apply('web/a', health('critical'), 0, 'created');
  apply('web/a', health('critical'));
  apply('web/a', health('critical'), 0, 'deleted');
  apply('web/a', health('passing'), 0, 'created');
  apply('web/a', health('passing'));
  expect(describeAll()).toEqual([]);
});

test('a recovery after a restart is an event that names the failure', () => {
  const { events, apply, describeAll } = setUp();
  events.reset([['/services/web/a', health('critical')]]);
  apply('web/a', health('passing'));
  expect(describeAll()).toEqual(['web/a: check db no longer fails, after: 503']);
});

test('the start and the end of maintenance are events, and report no change of a failing check', () => {
  const { apply, describeAll } = setUp();
  apply('web/a', health('critical'), 0, 'created');
  apply('web/a', health('critical', { maintenance: [{ scope: 'host', reason: 'reboot' }] }));
  apply('web/a', health('critical'), 600_000);
  expect(describeAll()).toEqual([
    'web/a: maintenance began: reboot',
    'web/a: maintenance ended: reboot',
  ]);
});

test('a check that flaps every second for an hour is three events, and evicts no other', () => {
  const { apply, describeAll } = setUp();
  apply('api/a', health('warning'));
  for (let second = 0; second <= 3_600; second++)
    apply('web/a', health(second % 2 === 0 ? 'critical' : 'passing'), second * 1_000);
  expect(describeAll()).toEqual([
    'api/a: check db is warning: 503',
    'web/a: check db is critical: 503',
    'web/a: check db no longer fails, after: 503',
    'web/a: check db is critical (3599 changes within 59m58s): 503',
  ]);
});

test('the failure of 500 instances of one service is six events', () => {
  const { events, apply } = setUp();
  for (let i = 0; i < 500; i++) apply(`web/${i}`, health('critical'));
  expect(events.since(0).map(({ count }) => count)).toEqual([1, 1, 1, 1, 1, 495]);
});

test('only the latest events are retained', () => {
  const { events, apply } = setUp();
  for (let i = 0; i <= HEALTH_EVENTS_MAX; i++) apply(`s${i}/a`, health('critical'));
  expect(events.since(0)).toHaveLength(HEALTH_EVENTS_MAX);
  expect(events.since(0)[0]!.service).toBe('s1');
});

test('reports of one flapping check from a lagging and a current member are not repeated', () => {
  const { events, apply } = setUp();
  const members = [0, 1, 2, 3, 4, 5].map((i) => {
    apply('web/a', health(i % 2 === 0 ? 'critical' : 'passing'), 1_000 * (i + 1));
    return { member: `m${i}`, since: 0, events: events.since(0) };
  });
  expect(mergeEvents({ members, auditEntries: [], since: 1 })).toMatchObject([
    { status: 'critical', count: 1 },
    { status: 'passing', count: 1 },
    { status: 'passing', count: 4 },
  ]);
});

test('a failure and its recovery in one millisecond both outlast the merge of the members', () => {
  const { events, apply } = setUp();
  apply('web/a', health('critical'), 1);
  apply('web/a', health('passing'), 1);
  const reported = events.since(0).map((it, i) => ({ ...it, revision: asRevision(i + 1) }));
  const members = ['m1', 'm2'].map((member) => ({ member, since: 0, events: reported }));
  expect(mergeEvents({ members, auditEntries: [], since: 1 })).toEqual(reported);
});

test('the wait for a result after an undrain is no event, and leaves the failure as it was', () => {
  const { events, apply } = setUp();
  apply('web/a', result('critical', 'database unreachable'), 1_000);
  for (const [i, next] of [health('passing'), PENDING, health('passing')].entries())
    apply('web/a', next, 2_000 + i);
  expect(events.since(0)).toMatchObject([
    { time: 1_000, status: 'critical', output: 'database unreachable' },
    { time: 2_000, status: 'passing', count: 1 },
  ]);
});

test('a failure that follows a pending result or another failure is an event', () => {
  const { apply, describeAll } = setUp();
  for (const next of [PENDING, result('critical', '503'), result('critical', 'timed out')])
    apply('web/a', next);
  expect(describeAll()).toEqual([
    'web/a: check db is critical: 503',
    'web/a: check db is critical: timed out',
  ]);
});

test('another cause is not lost among the changes of a flapping check', () => {
  const { apply, describeAll } = setUp();
  for (let i = 0; i < 100; i++) {
    apply('web/a', result('critical', i === 50 ? 'disk full' : '503'), i);
    apply('web/a', health('passing'), i);
  }
  expect(describeAll()).toContain('web/a: check db is critical: disk full');
});

test('a check that flaps for a day with a new output each time has a bounded number of events', () => {
  const { events, apply } = setUp();
  for (let minute = 0; minute < 1_440; minute++)
    apply('web/a', result('critical', `request ${minute}`), minute * 60_000);
  expect(events.since(0).map(({ count }) => count)).toEqual([1, 1, 1, 1, 1, 1, 1, 1_433]);
});

test('a search for an instance finds its failure among the summed ones', () => {
  const { events, apply } = setUp();
  for (let i = 0; i < 500; i++) apply(`web/i${i}`, result('critical', `shard ${i}`));
  for (const find of ['web/i40', 'i40'])
    expect(events.since(0, find).filter(({ id }) => id.startsWith('i40'))).toMatchObject([
      { id: 'i40', output: 'shard 40' },
    ]);
});
