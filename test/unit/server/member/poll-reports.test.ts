/** Tests the limits on the polls that agents report to a member. */
import { expect, test } from 'vitest';
import {
  POLL_REPORT_ROWS_MAX,
  POLLER_IDLE_TIMEOUT_MS,
} from '../../../../src/common/model/limits.js';
import { ROOT } from '../../../../src/common/model/path.js';
import { PollReports } from '../../../../src/server/member/clients/poll-reports.js';
import { POLL_REPORT_BURST } from '../../../../src/server/member/limits.js';
import { Driver, register } from '../../../support/state/driver.js';

const WEB = { service: 'web', intervalMs: 1_000 };

function createFixture() {
  const state = new Driver();
  state.apply(register('web', 'a', { isStatic: true }));
  const recorded: (typeof WEB)[] = [];
  const reports = new PollReports({
    state,
    clock: { nowMs: () => 0, wallMs: () => 0 },
    authorizer: { allows: () => true, isVisibleByAcl: () => true },
    drainWaits: {
      merge: ({ service, lagMs }) => void recorded.push({ service, intervalMs: lagMs }),
    },
  });
  return { reports, recorded, connection: { binding: { identities: [], root: ROOT } } };
}

test('unknown services, invalid entries and oversized reports are not recorded', () => {
  const { reports, recorded, connection } = createFixture();
  const invalid = [
    { ...WEB, service: 'none' },
    { ...WEB, service: 'web/a' },
    { ...WEB, intervalMs: POLLER_IDLE_TIMEOUT_MS + 1 },
  ];
  reports.record(connection, { polls: [...invalid, WEB] });
  reports.record(connection, { polls: Array(POLL_REPORT_ROWS_MAX + 1).fill(WEB) });
  expect(recorded).toEqual([WEB]);
});

test('reports are rate limited for each connection', () => {
  const { reports, recorded, connection } = createFixture();
  for (let i = 0; i < 2 * POLL_REPORT_BURST; i++) reports.record(connection, { polls: [WEB] });
  reports.record({ ...connection }, { polls: [WEB] });
  expect(recorded).toHaveLength(POLL_REPORT_BURST + 1);
});
