/**
 * Tests the call stats reporter: each call is reported at most once, reports stay small, and stats
 * are retained while no member accepts them.
 */
import { expect, test } from 'vitest';
import { CallStatsReporter } from '../../../src/client/discovery/call-stats-reporter.js';
import type { CallReport } from '../../../src/gen/index.js';
import { CallTimes, validateCallTimes } from '../../../src/lib/latency-histogram.js';
import { CALL_REPORT_BYTES_MAX, CALL_REPORT_ROWS_MAX } from '../../../src/model/limits.js';
import { codec } from '../../../src/rpc/definitions.js';
import type { Outgoing } from '../../../src/rpc/message-types.js';
import { TestTime } from '../../support/client/test-time.js';

class Caller {
  readonly time = new TestTime();
  readonly reports: CallReport[] = [];
  isHeard = true;
  readonly book = new CallStatsReporter({
    time: this.time,
    sendReport: (report) => this.#tell(report),
  });
  readonly #times = new Map<string, CallTimes>();

  call(name: string, ms = 1, split = '', isNew = false): void {
    const [service, id] = name.split('/') as [string, string];
    const times = this.#times.get(name + split) ?? new CallTimes();
    this.#times.set(name + split, times);
    if (times.count === 0) this.book.track({ service, id, split, isNew, times });
    times.add(ms, false);
  }

  /** Number of reports sent since the last read of this property. */
  get told(): number {
    return this.reports.splice(0).length;
  }

  #tell(report: () => Outgoing<CallReport>): boolean {
    if (!this.isHeard) return false;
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
  const caller = new Caller();
  caller.call('web/a');
  caller.call('web/a');
  caller.call('api/x');
  await caller.time.advance(10_000);
  await caller.time.advance(30_000);
  caller.call('web/a');
  await caller.time.advance(10_000);
  expect(caller.rows).toEqual([
    [
      { name: 'web/a', count: 2 },
      { name: 'api/x', count: 1 },
    ],
    [{ name: 'web/a', count: 1 }],
  ]);
});

test('call stats that no member accepted are included in the next report', async () => {
  const caller = new Caller();
  caller.isHeard = false;
  caller.call('web/a');
  await caller.time.advance(25_000);
  caller.isHeard = true;
  caller.call('web/a');
  await caller.time.advance(10_000);
  expect(caller.rows).toEqual([[{ name: 'web/a', count: 2 }]]);
});

test('calls of a split service are counted by split and version, even when instances are aggregated', async () => {
  const caller = new Caller();
  for (let i = 0; i < CALL_REPORT_ROWS_MAX; i++) {
    caller.call(`web/old-${i}`, 1, 'x/5');
    caller.call(`web/new-${i}`, 1, 'x/5', true);
    caller.call(`web/old-${i}`, 1, 'x/1');
  }
  await caller.time.advance(10_000);
  const sums = caller.reports.flatMap(({ services }) =>
    services.flatMap(({ split, instances }) =>
      instances.map(({ isNew, times }) => {
        return { side: `${split} ${isNew}`, count: times!.steps[1]! };
      }),
    ),
  );
  for (const side of ['x/5 false', 'x/5 true', 'x/1 false'])
    expect(sums.reduce((sum, one) => sum + (one.side === side ? one.count : 0), 0)).toBe(
      CALL_REPORT_ROWS_MAX,
    );
});

test('failures of a new version are reported within a second, up to eight in a row, then at most at twice the normal rate', async () => {
  const caller = new Caller();
  const fail = () => {
    caller.call('web/a', 1, 'x/5', true);
    caller.book.reportSoon();
  };
  const toldWithin = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      fail();
      await caller.time.advance(1_000);
    }
    return caller.told;
  };
  fail();
  await caller.time.advance(999);
  expect(caller.told).toBe(0);
  fail();
  await caller.time.advance(1);
  expect(caller.told).toBe(1);
  expect(await toldWithin(8)).toBe(7);
  expect(await toldWithin(52)).toBeLessThanOrEqual(1 + 2 * 6);
  expect(await toldWithin(600)).toBeLessThanOrEqual(2 * 60);
});

test('closing the call stats reporter flushes the remaining calls exactly once', async () => {
  const caller = new Caller();
  caller.call('web/a');
  caller.book.close();
  caller.book.close();
  await caller.time.advance(60_000);
  expect(caller.rows).toEqual([[{ name: 'web/a', count: 1 }]]);
});

test('with too many instances, reports the busiest individually and sums the rest by service, losing no call', async () => {
  const caller = new Caller();
  let calls = 0;
  for (let i = 0; i < 1_000; i++)
    for (let call = 0; call <= i % 50; call++, calls++)
      caller.call(`s${i % 5}/instance-${i}`, call);
  await caller.time.advance(10_000);
  const [rows = []] = caller.rows;
  expect(rows.length).toBeLessThanOrEqual(CALL_REPORT_ROWS_MAX);
  expect(rows.reduce((sum, { count }) => sum + count, 0)).toBe(calls);
  expect(rows.filter(({ name }) => name.endsWith('/'))).toHaveLength(5);
  expect(Math.min(...rows.slice(0, 20).map(({ count }) => count))).toBeGreaterThan(40);
});

test('services that do not fit in one report are spread over several, with no call lost or duplicated', async () => {
  const caller = new Caller();
  for (let i = 0; i < 1_000; i++) caller.call(`service-${i}/a`);
  await caller.time.advance(120_000);
  const told = caller.rows.flat();
  expect(told.reduce((sum, { count }) => sum + count, 0)).toBe(1_000);
  expect(new Set(told.map(({ name }) => name.split('/')[0])).size).toBe(1_000);
});
