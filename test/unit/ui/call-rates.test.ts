/** Tests the request rates of the web UI, from the members' reports to the view. */
import { expect, test } from 'vitest';
import { NO_CALLS } from '../../../src/common/lib/latency-histogram.js';
import { CALL_REPORT_MS } from '../../../src/common/model/limits.js';
import { getCallStats } from '../../../src/protocols/api/call-stats.js';
import { getRecentCallStats } from '../../../src/protocols/http/ui/call-stats.js';
import type { ViewDataSource } from '../../../src/protocols/http/ui/data-source.js';
import { CallStatsStore, ReportLimiter } from '../../../src/server/member/call-stats/call-stats.js';
import { Driver, register } from '../../support/state/driver.js';

const CLIENT = { identities: [], quotaKey: 'a', root: '/' };
const REPORT = [
  { service: 'web', instances: [{ id: 'a', times: { ...NO_CALLS, untimedCalls: 1_300 } }] },
];

test.each([1_000, 25_000, 45_000, 59_000])(
  'steady traffic that begins %i ms into a minute has its rate from the first report',
  async (offsetMs) => {
    const state = new Driver();
    state.apply(register('web', 'a', { isStatic: true }));
    let now = 600_000;
    const clock = { nowMs: () => now, wallMs: () => now };
    const store = new CallStatsStore({
      state,
      clock,
      authorizer: { checkAccess: () => undefined },
    } as never);
    const member = {
      service: {
        traffic: store.read.bind(store),
        status: () => ({ self: { name: 'a' }, uptimeMs: now }),
      },
    };
    const context = { principal: { identities: [], namespace: '' }, timeoutMs: 0 };
    const limiter = new ReportLimiter();
    now += offsetMs;
    for (let reports = 0; reports < 9; reports++) {
      now += CALL_REPORT_MS;
      store.recordReport(limiter, CLIENT, REPORT);
      const source = {
        ...member,
        time: now,
        cached: (_key: string, load: () => unknown) => load(),
        queryLocalMember: (_name: string, request: object) =>
          getCallStats(
            { ...request, trendsUntil: 0, localOnly: true } as never,
            member as never,
            context,
          ),
      } as unknown as ViewDataSource;
      const { all } = await getRecentCallStats(source);
      // Just after a minute has turned, the window can hold one report more than its length.
      const tolerance = reports < 6 ? 1 : 7 / 6;
      expect(all!.perSecond).toBeGreaterThanOrEqual(130);
      expect(all!.perSecond).toBeLessThanOrEqual(130 * tolerance);
    }
  },
);
