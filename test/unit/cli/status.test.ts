/**
 * Checks that the member table of `rollcall status` is readable with partial data and fits a
 * terminal.
 */
import { expect, it } from 'vitest';
import { toStatusJson } from '../../../src/cli/commands/status/command.js';
import {
  describeDisk,
  getMemberColumns,
  REACHABLE_COLUMN,
} from '../../../src/cli/commands/status/member-columns.js';
import { renderTable } from '../../../src/cli/output.js';
import { findCertificateIssue, type MemberView } from '../../../src/common/format/member-health.js';

it.each([
  [{ disk: 'ok', diskFreeBytes: 3 * 1024 ** 3 }, '3.0 GiB free'],
  [{ disk: 'ok', diskFreeBytes: 0 }, 'ok'],
  [{ disk: 'stalled', diskFreeBytes: 3 * 1024 ** 3 }, 'stalled, 3.0 GiB free'],
  [{ disk: 'stalled', diskFreeBytes: 0 }, 'stalled'],
  [{ disk: '', diskFreeBytes: 0 }, ''],
])('formats the disk status %j as %j', (view, _summary) => {
  expect(describeDisk(view)).toMatchSnapshot();
});

it('warns about a certificate that expires within two weeks and shows the renewal command', () => {
  const now = Date.parse('2026-12-22T12:00:00Z');
  const certificateWarning = (days: number) =>
    findCertificateIssue({ name: 'r1', certificateExpiresAt: now + days * 86_400_000 }, now);
  expect(certificateWarning(15)).toBeUndefined();
  expect(certificateWarning(13)).toMatchInlineSnapshot(`
    {
      "hint": "renew it, for example with \`rollcall cert member r1 --renew\`",
      "message": "its certificate expires on 2027-01-04",
    }
  `);
  expect(certificateWarning(-1)?.message).toMatchInlineSnapshot(
    `"its certificate expired on 2026-12-21"`,
  );
  expect(findCertificateIssue({ name: 'r1', certificateExpiresAt: 0 }, now)).toBeUndefined();
});

it('the JSON status has null, not an empty list, for unhealthy services when their health is unknown', () => {
  const status = { leader: undefined } as never;
  const leaderlessStatus = { reference: status, members: [] };
  expect(toStatusJson(leaderlessStatus, {})).toMatchObject({ rollouts: null, unhealthy: null });
  expect(toStatusJson(leaderlessStatus, { unhealthy: [] })).toMatchObject({ unhealthy: [] });
});

it('the member table fits 80 columns without truncation, even with large values', () => {
  const member = { name: 'r1', address: '192.168.100.101:8655', role: 'follower' };
  const counters = {
    appliedIndex: 12_345_678,
    commitIndex: 12_345_678,
    uptimeMs: 1e9,
    connections: 12_000,
  };
  const view = { ...counters, leader: 'r2', disk: 'ok', diskFreeBytes: 1e12 };
  const memberAhead = { member: {}, view: { ...view, commitIndex: 12_400_000 } } as MemberView;
  const laggingMember = { member, view, reachability: 'another cluster' } as MemberView;
  const lines = renderTable(
    [...getMemberColumns([laggingMember, memberAhead]), REACHABLE_COLUMN],
    [laggingMember],
  );
  expect(lines[1]).toMatch(/192\.168\.100\.101:8655 {2}\S.* r2 +54322/);
  expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(80);
});
