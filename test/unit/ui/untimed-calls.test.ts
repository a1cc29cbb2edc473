/** Tests how the web UI's call statistics treat calls from xDS load reports. */
import { expect, test } from 'vitest';
import { CallTimes } from '../../../src/common/lib/latency-histogram.js';
import { type CallResults, summarizeCallTimes } from '../../../src/common/model/call-stats.js';
import { findSlowServices, getRecentCallStats } from '../../../src/protocols/http/ui/call-stats.js';
import type { ViewDataSource } from '../../../src/protocols/http/ui/data-source.js';
import { calls, untimedCalls } from '../../support/builders/rollouts.js';

/** Returns a data source whose only service has had these calls in the last 30 seconds. */
function createSource(results: CallResults): ViewDataSource {
  const times = new CallTimes();
  times.merge(results.times);
  const span = { firstReportTime: 10_000, lastReportTime: 30_000 };
  const row = { name: 'web', callers: 1, ...span, times: times.row, ...summarizeCallTimes(times) };
  return {
    time: 30_000,
    cached: (_key: string, load: () => unknown) => load(),
    queryLocalMember: async () => ({ services: [row], minutes: [] }),
  } as unknown as ViewDataSource;
}

test('a service with only untimed calls has a request rate and no latency', async () => {
  const { all } = await getRecentCallStats(createSource(untimedCalls(300, 30)));
  expect(all).toMatchObject({
    perSecond: 10,
    failedShare: 0.1,
    medianMs: undefined,
    maxMs: undefined,
  });
});

test.each([
  [3, 0],
  [300, 1],
])('%i slow calls beside many untimed ones raise %i issues', async (slowCalls, issues) => {
  const source = createSource(untimedCalls(100_000, 0, calls(slowCalls, { ms: 5_000 })));
  expect(await findSlowServices(source, await getRecentCallStats(source))).toHaveLength(issues);
});
