/**
 * Tests the call stats reporter: each call is reported at most once, reports stay small, and stats
 * are retained while no member accepts them.
 */
import { expect, test } from 'vitest';
import { CallStatsReporter } from '../../../src/client/discovery/call-stats-reporter.js';
import type { CallReport } from '../../../src/common/gen/index.js';
import {
  CallTimes,
  NO_CALLS,
  validateCallTimes,
} from '../../../src/common/lib/latency-histogram.js';
import { CALL_REPORT_BYTES_MAX, CALL_REPORT_ROWS_MAX } from '../../../src/common/model/limits.js';
import type { Outgoing } from '../../../src/common/rpc/message-types.js';
import { codec } from '../../../src/common/rpc/service-definitions.js';
import { TestTime } from '../../support/client/test-time.js';

class ReporterFixture {
  readonly time = new TestTime();
  readonly reports: CallReport[] = [];
  isMemberReachable = true;
  readonly reporter = new CallStatsReporter({
    time: this.time,
    sendReport: (report) => this.#sendReport(report),
  });
  readonly #times = new Map<string, CallTimes>();

  call(name: string, ms = 1, split = '', isNew = false): void {
    const [service, id] = name.split('/') as [string, string];
    const times = this.#times.get(name + split) ?? new CallTimes();
    this.#times.set(name + split, times);
    if (times.count === 0) this.reporter.track({ service, id, split, isNew, times });
    times.add(ms, false);
  }

  /** Number of reports sent since the last read of this property. */
  get newReportCount(): number {
    return this.reports.splice(0).length;
  }

  #sendReport(report: () => Outgoing<CallReport>): boolean {
    if (!this.isMemberReachable) return false;
    const bytes = codec('CallReport').encode(report());
    expect(bytes.length).toBeLessThanOrEqual(CALL_REPORT_BYTES_MAX);
    this.reports.push(codec('CallReport').decode(bytes));
    return true;
  }

  get rows() {
    return this.reports.map(({ services }) =>
      services.flatMap(({ service, instances }) =>
        instances.map(({ id, times }) => {
          expect(validateCallTimes(times!, 1_000_000)).toBeUndefined();
          const sum = new CallTimes();
          sum.merge(times!);
          return { name: `${service}/${id}`, count: sum.count };
        }),
      ),
    );
  }
}

test('reports new calls every ten seconds, and sends nothing when there were none', async () => {
  const fixture = new ReporterFixture();
  fixture.call('web/a');
  fixture.call('web/a');
  fixture.call('api/x');
  await fixture.time.advance(10_000);
  await fixture.time.advance(30_000);
  fixture.call('web/a');
  await fixture.time.advance(10_000);
  expect(fixture.rows).toEqual([
    [
      { name: 'web/a', count: 2 },
      { name: 'api/x', count: 1 },
    ],
    [{ name: 'web/a', count: 1 }],
  ]);
});

test('call stats that no member accepted are included in the next report', async () => {
  const fixture = new ReporterFixture();
  fixture.isMemberReachable = false;
  fixture.call('web/a');
  await fixture.time.advance(25_000);
  fixture.isMemberReachable = true;
  fixture.call('web/a');
  await fixture.time.advance(10_000);
  expect(fixture.rows).toEqual([[{ name: 'web/a', count: 2 }]]);
});

test('call statistics under a traffic split stay separate per split and version, even when instances are summed to fit a report', async () => {
  const fixture = new ReporterFixture();
  for (let i = 0; i < CALL_REPORT_ROWS_MAX; i++) {
    fixture.call(`web/old-${i}`, 1, 'x/5');
    fixture.call(`web/new-${i}`, 1, 'x/5', true);
    fixture.call(`web/old-${i}`, 1, 'x/1');
  }
  await fixture.time.advance(10_000);
  const sums = fixture.reports.flatMap(({ services }) =>
    services.flatMap(({ split, instances }) =>
      instances.map(({ isNew, times }) => {
        return { side: `${split} ${isNew}`, count: times!.steps[1]! };
      }),
    ),
  );
  for (const side of ['x/5 false', 'x/5 true', 'x/1 false'])
    expect(sums.reduce((sum, entry) => sum + (entry.side === side ? entry.count : 0), 0)).toBe(
      CALL_REPORT_ROWS_MAX,
    );
});

test('a client reports failures of a new version within a second, for up to eight reports, and then at most twice as often as usual', async () => {
  const fixture = new ReporterFixture();
  const fail = () => {
    fixture.call('web/a', 1, 'x/5', true);
    fixture.reporter.reportSoon();
  };
  const countReportsDuring = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      fail();
      await fixture.time.advance(1_000);
    }
    return fixture.newReportCount;
  };
  fail();
  await fixture.time.advance(999);
  expect(fixture.newReportCount).toBe(0);
  fail();
  await fixture.time.advance(1);
  expect(fixture.newReportCount).toBe(1);
  expect(await countReportsDuring(8)).toBe(7);
  expect(await countReportsDuring(52)).toBeLessThanOrEqual(1 + 2 * 6);
  expect(await countReportsDuring(600)).toBeLessThanOrEqual(2 * 60);
});

test('closing the call stats reporter flushes the remaining calls exactly once', async () => {
  const fixture = new ReporterFixture();
  fixture.call('web/a');
  fixture.reporter.close();
  fixture.reporter.close();
  await fixture.time.advance(60_000);
  expect(fixture.rows).toEqual([[{ name: 'web/a', count: 1 }]]);
});

test('a call statistics report with too many instances lists the busiest individually and sums the rest by service, losing no call', async () => {
  const fixture = new ReporterFixture();
  let calls = 0;
  for (let i = 0; i < 1_000; i++)
    for (let call = 0; call <= i % 50; call++, calls++)
      fixture.call(`s${i % 5}/instance-${i}`, call);
  await fixture.time.advance(10_000);
  const [rows = []] = fixture.rows;
  expect(rows.length).toBeLessThanOrEqual(CALL_REPORT_ROWS_MAX);
  expect(rows.reduce((sum, { count }) => sum + count, 0)).toBe(calls);
  expect(rows.filter(({ name }) => name.endsWith('/'))).toHaveLength(5);
  expect(Math.min(...rows.slice(0, 20).map(({ count }) => count))).toBeGreaterThan(40);
});

test('services that do not fit in one report are spread over several, with no call lost or duplicated', async () => {
  const fixture = new ReporterFixture();
  for (let i = 0; i < 1_000; i++) fixture.call(`service-${i}/a`);
  await fixture.time.advance(120_000);
  const reportedRows = fixture.rows.flat();
  expect(reportedRows.reduce((sum, { count }) => sum + count, 0)).toBe(1_000);
  expect(new Set(reportedRows.map(({ name }) => name.split('/')[0])).size).toBe(1_000);
});

test('forwarded calls are merged by instance, and refused once their count is implausible', () => {
  const { reporter, reports } = new ReporterFixture();
  const forward = (service: string, untimedCalls: number) =>
    reporter.forward({
      service,
      instances: [{ id: 'a', times: { ...NO_CALLS, untimedCalls, untimedFailures: 1 } }],
    });
  const results = [forward('web', 5), forward('web', 7), forward('web', 1e7), forward('api', 2)];
  expect(results).toEqual([true, true, false, true]);
  reporter.close();
  expect(reports[0]!.services).toMatchObject([
    { service: 'web', instances: [{ id: 'a', times: { untimedCalls: 12, untimedFailures: 2 } }] },
    { service: 'api', instances: [{ times: { untimedCalls: 2 } }] },
  ]);
});
