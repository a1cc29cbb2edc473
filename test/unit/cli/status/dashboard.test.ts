/**
 * Tests the `rollcall status --watch` dashboard: rates cover the time since the previous refresh,
 * even across a member restart, and unknown values are shown as unknown.
 */
import { expect, test } from 'vitest';
import { renderStatus, type StatusSnapshot } from '../../../../src/cli/status/live-view.js';
import type { MemberStatusView } from '../../../../src/client/index.js';
import type { MemberView } from '../../../../src/format/member-health.js';
import { NOW } from '../why/departures.js';

function makeStatus(
  view: object | undefined,
  overrides: Partial<StatusSnapshot> = {},
): StatusSnapshot {
  const member = { name: 'r1', address: 'r1:8655', role: 'leader', voter: true };
  const memberView = {
    leader: 'r1',
    hasQuorum: true,
    term: 4,
    disk: 'ok',
    diskFreeBytes: 0,
    ...view,
  };
  return {
    reference: { name: 'r1', ...memberView } as unknown as MemberStatusView,
    members: [{ member, view: view && memberView } as unknown as MemberView],
    unhealthy: [],
    unhealthyAt: NOW,
    events: [],
    now: NOW,
    callers: { current: 3, behind: 1, stale: 0 },
    ...overrides,
  };
}

const makeCounters = (uptimeMs: number, requests: number, cpuMs: number) => {
  return { uptimeMs, requests, cpuMs, longestRequestMs: 12.4, connections: 2 };
};

test('request rate and CPU usage are computed since the previous refresh, and omitted after a restart', () => {
  const previousStatus = makeStatus(makeCounters(10_000, 5_000, 1_000));
  const lines = renderStatus(makeStatus(makeCounters(12_000, 5_300, 2_000)), previousStatus);
  expect(lines[0]).toMatchInlineSnapshot(
    `"leader r1, term 4; one more failure stops writes   14:05:31"`,
  );
  expect(lines[3]).toMatch(/ 150 +12ms +50%$/);
  expect(lines.find((line) => line.startsWith('callers'))).toMatchInlineSnapshot(
    `"callers  3 current, 1 behind, 0 stale"`,
  );
  const afterRestart = renderStatus(makeStatus(makeCounters(500, 3, 100)), previousStatus);
  expect(afterRestart[3]).toMatch(/ - +12ms +-$/);
});

test('the dashboard shows service health as unknown when there is no quorum', () => {
  const lines = renderStatus(makeStatus({ hasQuorum: false }, { unhealthy: undefined }), undefined);
  expect(lines[0]).toMatchInlineSnapshot(
    `"no quorum; no writes: 1 of 1 voters responds, and they have no leader   14:05:31"`,
  );
  expect(lines.find((line) => line.startsWith('services'))).toMatchInlineSnapshot(
    `"services unknown"`,
  );
});

test('the dashboard shows caller counts as unknown, not as zero, when they are unavailable', () => {
  const lines = renderStatus(makeStatus(makeCounters(1, 1, 1), { callers: undefined }), undefined);
  expect(lines.find((line) => line.startsWith('callers'))).toMatchInlineSnapshot(
    `"callers  unknown"`,
  );
});

test('`rollcall status --watch` fills the remaining rows of the terminal with the most recent events', () => {
  const events = Array.from({ length: 50 }, (_, i) => {
    return { type: 'start', time: NOW, member: `r${i}` } as const;
  });
  const lines = renderStatus(makeStatus(makeCounters(1, 1, 1), { events }), undefined, 20);
  expect(lines).toHaveLength(20);
  expect(lines.at(-1)).toContain('r49');
});
