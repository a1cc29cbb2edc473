/**
 * Checks that a member aggregates the call statistics that SDK clients report, counts each report
 * once, and retains it for the documented period. Invalid or excessive reports must neither exhaust
 * its memory nor falsify the statistics.
 */

import { expect, test } from 'vitest';
import { CallTimes, type CallTimesRow } from '../../../../src/common/lib/latency-histogram.js';
import type { ServiceReport } from '../../../../src/common/model/call-stats.js';
import { CALL_REPORT_ROWS_MAX } from '../../../../src/common/model/limits.js';
import { MAX_MEMORY_BUDGETS } from '../../../../src/common/model/memory-budgets.js';
import {
  CallStatsStore,
  ReportLimiter,
} from '../../../../src/server/member/call-stats/call-stats.js';
import { SessionBinding } from '../../../../src/server/member/clients/connection.js';
import { toServiceData } from '../../../support/builders/release.js';
import { collectGarbage } from '../../../support/runner/garbage-collection.js';
import { Driver, register, set } from '../../../support/state/driver.js';

const MINUTE_MS = 60_000;

function histogramRow(...durations: readonly number[]): CallTimesRow {
  const times = new CallTimes();
  for (const ms of durations) times.add(ms, ms >= 1_000);
  return times.row;
}

function report(name: string, ...durations: readonly number[]): ServiceReport {
  const [service, id] = name.split('/') as [string, string];
  return { service, instances: [{ id, times: histogramRow(...durations) }] };
}

class Fixture {
  nowMs = 5_000;
  readonly driver = new Driver();
  readonly deniedPaths = new Set<string>();
  readonly calls = new CallStatsStore({
    state: this.driver,
    clock: { nowMs: () => this.nowMs, wallMs: () => 1_700_000_000_000 + this.nowMs },
    authorizer: {
      checkAccess: (identities, _, path) =>
        this.deniedPaths.has(`${identities[0]} ${path}`) ? 'no' : undefined,
    },
  });

  constructor(...instances: readonly string[]) {
    this.driver.checksInvariants = instances.length < 100;
    for (const name of instances) {
      const [service, id] = name.split('/') as [string, string];
      this.driver.apply(register(service, id, { isStatic: true }));
    }
  }

  caller(identity = 'ip:1') {
    const reporter = new ReportLimiter();
    const binding = new SessionBinding({ identities: [identity] });
    return (...services: readonly ServiceReport[]) =>
      this.calls.recordReport(reporter, binding, services);
  }

  rows(service = '', minutes = 15, identity = 'ip:1') {
    const page = this.calls.read({ service, minutes }, { identities: [identity] });
    const formatRow = ({ name, callers, times }: (typeof page.services)[number]) => {
      const sum = new CallTimes();
      sum.merge(times);
      return `${name} ${sum.count}/${times.failures} of ${callers}`;
    };
    const { services, instances, minutes: byMinute } = page;
    return {
      services: services.map(formatRow),
      instances: instances.map(formatRow),
      by: byMinute.map(formatRow),
    };
  }
}

test('reported calls are aggregated by service, instance and minute, with the number of reporting callers', () => {
  const fixture = new Fixture('web/a', 'web/b', 'api/x');
  const [ann, bob] = [fixture.caller(), fixture.caller()];
  ann(report('web/a', 1, 2, 3), report('api/x', 1));
  bob(report('web/b', 1, 2_000));
  fixture.nowMs += MINUTE_MS;
  ann(report('web/a', 5_000));
  expect(fixture.rows().services).toEqual(['web 6/2 of 2', 'api 1/0 of 1']);
  expect(fixture.rows('web')).toEqual({
    services: ['web 6/2 of 2'],
    instances: ['a 4/1 of 0', 'b 2/1 of 0'],
    by: [' 5/1 of 2', ' 1/1 of 1'],
  });
  expect(fixture.rows('web', 1).services).toEqual(['web 1/1 of 1']);
});

test('for a service with a traffic split, a member keeps per-caller stats of both versions, for the current split weight only', () => {
  const fixture = new Fixture('web/a', 'web/b');
  const setSplit = (weight: number) => {
    const split = { tag: 'v', value: '8', oldValues: ['7'], weight, seed: 'x' };
    const data = Buffer.from(toServiceData({ split })).toString();
    fixture.driver.apply(set('/services/web', data));
  };
  const splitReport = (split: string, ...durations: readonly number[]): ServiceReport => {
    const [oldVersionTimes, newVersionTimes] = [
      histogramRow(1, 1, 2_000),
      histogramRow(...durations),
    ];
    return {
      service: 'web',
      split,
      instances: [
        { id: 'a', times: oldVersionTimes },
        { id: 'b', times: newVersionTimes, isNew: true },
      ],
    };
  };
  const read = () => {
    const { split, reports } = fixture.calls.read(
      { service: 'web', minutes: 1 },
      { identities: [] },
    );
    return [
      split,
      ...reports.map((callerReport) =>
        [callerReport.old, callerReport.new]
          .map((side) => `${side.failures}/${side.requests}`)
          .join(' '),
      ),
    ];
  };
  const [ann, bob] = [fixture.caller('ip:1'), fixture.caller('ip:2')];
  ann(splitReport('x/5', 1));
  expect(read()).toEqual(['']);
  setSplit(5);
  ann(splitReport('x/5', 1, 2_000));
  ann(splitReport('x/5', 1));
  ann(splitReport('x/1', 2_000));
  bob(splitReport('x/5', 2_000));
  expect(read()).toEqual(['x/5', '2/6 1/3', '1/3 1/1']);
  setSplit(25);
  expect(read()).toEqual(['x/25']);
  ann(splitReport('x/5', 2_000));
  bob(splitReport('x/25', 1));
  expect(read()).toEqual(['x/25', '1/3 0/1']);
});

test('call stats are retained for an hour per service and for 15 minutes per instance, and totals keep accumulating', () => {
  const fixture = new Fixture('web/a');
  const ann = fixture.caller();
  ann(report('web/a', 1));
  fixture.nowMs += 16 * MINUTE_MS;
  ann(report('web/a', 1));
  expect(fixture.rows('web', 60)).toMatchObject({
    services: ['web 2/0 of 1'],
    instances: ['a 1/0 of 0'],
  });
  fixture.nowMs += 59 * MINUTE_MS;
  ann(report('web/a', 1));
  expect(fixture.rows('web', 60).services).toEqual(['web 2/0 of 1']);
  expect(fixture.calls.totals.get('web')?.count).toBe(3);
  fixture.nowMs += 61 * MINUTE_MS;
  expect(fixture.rows('web', 60).services).toEqual([]);
});

test('calls to a recently deregistered instance are listed under its ID, and calls to an unknown instance under an empty ID', () => {
  const fixture = new Fixture('web/a');
  const deregister = {
    kind: 'deregister',
    service: 'web',
    id: 'a',
    actor: 'ann',
    reason: '',
  } as const;
  fixture.driver.apply({ ...deregister, incarnation: 0 as never });
  const ann = fixture.caller();
  ann(report('web/a', 1_000));
  ann(report('web/invented', 1));
  expect(fixture.rows('web').instances).toEqual(['a 1/1 of 0', ' 1/0 of 0']);
});

test.each<[string, readonly ServiceReport[]]>([
  ['an unknown service', [report('none/a', 1)]],
  ['an invalid service name', [report('../a', 1)]],
  ['no latency histogram', [{ service: 'web', instances: [{ id: 'a' }] }]],
  [
    'more failures than calls in one of its rows',
    [
      report('web/a', 1),
      { service: 'web', instances: [{ id: 'a', times: { ...histogramRow(1), failures: 2 } }] },
    ],
  ],
  ['too many rows', Array.from({ length: CALL_REPORT_ROWS_MAX + 1 }, () => report('web/a', 1))],
])('a call stats report with %s is rejected', (_, services) => {
  const fixture = new Fixture('web/a');
  fixture.caller()(...services);
  expect(fixture.rows().services).toEqual([]);
  expect(fixture.calls.reportCounts).toEqual({ received: 1, refused: 1 });
});

test("a client without permission for a service can neither report nor read that service's call stats", () => {
  const fixture = new Fixture('web/a', 'pay/a');
  fixture.deniedPaths.add('ip:2 /services/pay');
  fixture.caller('ip:2')(report('web/a', 1), report('pay/a', 1));
  fixture.caller('ip:1')(report('pay/a', 1, 1));
  expect(fixture.rows('').services).toEqual(['pay 2/0 of 1', 'web 1/0 of 1']);
  expect(fixture.rows('', 15, 'ip:2').services).toEqual(['web 1/0 of 1']);
  expect(fixture.rows('pay', 15, 'ip:2').services).toEqual([]);
});

test('a caller that reports call stats continuously is rate-limited to one report every five seconds', () => {
  const fixture = new Fixture('web/a');
  const ann = fixture.caller();
  for (let i = 0; i < 1_000; i++) {
    ann(report('web/a', 1));
    fixture.nowMs += 10;
  }
  expect(fixture.calls.totals.get('web')?.count).toBeLessThanOrEqual(6);
  fixture.nowMs += 20_000;
  for (let i = 0; i < 10; i++, fixture.nowMs += 10_000) ann(report('web/a', 1));
  expect(fixture.calls.totals.get('web')?.count).toBeGreaterThanOrEqual(14);
});

test('call stats reports about a failing canary version get an extra burst of eight reports and a 50 % higher rate limit', () => {
  const fixture = new Fixture('web/a');
  const ann = fixture.caller();
  const failureReport = {
    service: 'web',
    instances: [{ id: 'a', times: histogramRow(1_000), isNew: true }],
  };
  for (let second = 0; second < 10; second++, fixture.nowMs += 1_000) ann(failureReport);
  expect(fixture.calls.totals.get('web')?.count).toBe(10);
  for (let second = 0; second < 600; second++, fixture.nowMs += 1_000) ann(failureReport);
  expect(fixture.calls.totals.get('web')?.count).toBeLessThanOrEqual(4 + 8 + (3 * 610) / 10);
});

test('reports of untimed failures of a canary version get the extra burst too', () => {
  const fixture = new Fixture('web/a');
  const agent = fixture.caller();
  const times = { ...histogramRow(), untimedCalls: 1, untimedFailures: 1 };
  for (let second = 0; second < 10; second++, fixture.nowMs += 1_000)
    agent({ service: 'web', instances: [{ id: 'a', times, isNew: true }] });
  expect(fixture.calls.totals.get('web')?.untimedFailures).toBe(10);
});

test('one caller cannot exhaust the call stats memory limit, and other callers are still counted', () => {
  const names = Array.from({ length: 6_000 }, (_, i) => `instance-${i}`);
  const fixture = new Fixture(...names.map((id) => `web/${id}`), 'api/x');
  const times = histogramRow(...Array.from({ length: 79 }, (_, i) => 0.099 * 2 ** (i / 4)));
  for (let minute = 0; minute < 3; minute++) {
    for (let i = 0; i < names.length; i += 100) {
      const instances = names.slice(i, i + 100).map((id) => ({ id, times }));
      fixture.caller('token:loud')({ service: 'web', instances });
    }
    fixture.caller('token:quiet')(report('api/x', 1));
    fixture.nowMs += MINUTE_MS;
  }
  expect(fixture.calls.bytes).toBeLessThanOrEqual(MAX_MEMORY_BUDGETS.callStats);
  expect(fixture.rows('api').instances).toEqual(['x 3/0 of 0']);
  expect(fixture.rows('web').services[0]).toMatch(`web ${3 * 79 * names.length}/`);
});

test('trends have one count for each complete minute, and only for services that the client may read', () => {
  const fixture = new Fixture('web/a', 'api/x');
  const send = fixture.caller();
  send(report('web/a', 1, 2), report('api/x', 1));
  fixture.nowMs += 120_000;
  send(report('web/a', 1));
  fixture.nowMs += 60_000;
  send(report('web/a', 1, 2, 3));
  fixture.deniedPaths.add('ip:2 /services/api');
  const trendsUntil = 1_700_000_000_000 + fixture.nowMs;
  const read = (minutes: number) =>
    fixture.calls.read({ service: '', minutes, trendsUntil }, { identities: ['ip:2'] });
  expect(read(4)).toMatchObject({
    trends: [{ name: 'web', requests: [0, 2, 0, 1] }],
    incompleteUntil: 1_700_000_005_000,
  });
  expect(read(2)).toMatchObject({ trends: [{ requests: [0, 1] }], incompleteUntil: 0 });
});

/** Returns the growth of the heap in an hour, divided by the bytes that the store has counted. */
function measureHeapRatio(): number {
  const names = Array.from({ length: 500 }, (_, i) => `s${i}/a`);
  const fixture = new Fixture(...names);
  const reports = names.map((name) => report(name, 1));
  const measureAfter = (minutes: number) => {
    for (let i = 0; i < minutes; i++, fixture.nowMs += MINUTE_MS)
      for (const row of reports) fixture.caller()(row);
    collectGarbage();
    return { heap: process.memoryUsage().heapUsed, counted: fixture.calls.bytes };
  };
  const [before, after] = [measureAfter(1), measureAfter(59)];
  return (after.heap - before.heap) / (after.counted - before.counted);
}

test('an hour of statistics takes no more memory than it is counted as', () => {
  // The heap also grows when V8 compiles code, so this takes the median of three.
  const ratios = Array.from({ length: 3 }, measureHeapRatio).sort((a, b) => a - b);
  expect(ratios[1], `${ratios}`).toBeLessThan(1.2);
});
