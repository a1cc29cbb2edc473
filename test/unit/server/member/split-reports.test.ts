/**
 * Tests that call statistics and traffic split reports count only identities with the `report`
 * permission, and count each identity once.
 */

import { expect, test } from 'vitest';
import { CallTimes, NO_CALLS } from '../../../../src/common/lib/latency-histogram.js';
import type { Rule } from '../../../../src/common/model/access.js';
import { mergeCallPages } from '../../../../src/protocols/api/call-stats.js';
import {
  CallStatsStore,
  ReportLimiter,
} from '../../../../src/server/member/call-stats/call-stats.js';
import { SessionBinding } from '../../../../src/server/member/clients/connection.js';
import { SPLIT_REPORTERS_MAX } from '../../../../src/server/member/limits.js';
import {
  type AccessDenial,
  ReadAuthorizer,
} from '../../../../src/server/member/read-authorizer.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { toServiceData } from '../../../support/builders/release.js';
import { register, set } from '../../../support/state/driver.js';
import {
  createEnforcingDriver,
  ROOT_USER,
  roleBinding,
  setRule,
} from '../../../support/state/rbac-driver.js';

/**
 * Creates a member whose service `web` has a traffic split. The returned `report` function submits
 * call statistics with one failure and one client error.
 */
function createMemberWithRules(rules: Readonly<Record<string, Rule>>) {
  const state = createEnforcingDriver(rules);
  const split = { tag: 'v', value: '8', oldValues: ['7'], weight: 5, seed: 'x' };
  state.execute(register('web', 'a', { isStatic: true }));
  state.execute(set('/services/web', Buffer.from(toServiceData({ split })).toString()));
  const denials: AccessDenial[] = [];
  const authorizer = new ReadAuthorizer(state, {
    onDenial: (denial) => denials.push(denial),
    whenRulesCurrent: (run) => run(),
  });
  const calls = new CallStatsStore({
    state,
    authorizer,
    clock: { nowMs: () => 0, wallMs: () => 0 },
  });
  const times = new CallTimes();
  times.add(1, true);
  times.add(200, false, true);
  const instances = [{ id: 'a', isNew: true, times: times.row }];
  const report = (...identities: string[]) =>
    calls.recordReport(new ReportLimiter(), new SessionBinding({ identities }), [
      { service: 'web', split: 'x/5', instances },
    ]);
  const read = () => calls.read({ service: 'web', minutes: 1 }, { identities: [ROOT_USER] });
  const failures = () => read().reports.map((splitReport) => splitReport.new.failures);
  return { state, calls, denials, report, read, failures };
}

test('a call report from an identity with only `read` is ignored, and the denial is logged and counted', () => {
  const member = createMemberWithRules({ 'cert:reader': roleBinding('caller') });
  member.report('ip:10.0.0.1', 'cert:reader');
  expect(member.read()).toMatchObject({ services: [], reports: [], deniedReports: 1 });
  expect(member.calls.recent('web').requests).toBe(0);
  expect(member.denials).toMatchObject([
    { reason: mentioning('cert:reader', 'report web'), isRefused: true },
  ]);
  expect(mergeCallPages([member.read(), member.read()]).deniedReports).toBe(2);
});

test('untimed calls count for the split and the statistics, but not for health', () => {
  const member = createMemberWithRules({});
  const report = (untimedCalls: number, untimedFailures: number) =>
    member.calls.recordReport(
      new ReportLimiter(),
      new SessionBinding({ identities: [ROOT_USER] }),
      [
        {
          service: 'web',
          split: 'x/5',
          instances: [
            { id: 'a', isNew: true, times: { ...NO_CALLS, untimedCalls, untimedFailures } },
          ],
        },
      ],
    );
  report(900, 800);
  report(1, 2);
  expect(member.calls.reportCounts).toEqual({ received: 2, refused: 1 });
  expect(mergeCallPages([member.read(), member.read()])).toMatchObject({
    instances: [{ name: 'a', times: { count: 0, untimedCalls: 1_800 } }],
    reports: [{ new: { requests: 1_800, failures: 1_600 } }],
  });
  expect(member.calls.recent('web')).toMatchObject({ requests: 0, failures: 0 });
});

test.each([
  ['service', [1]],
  ['operator', [1]],
  ['admin', [1]],
  ['web', [1]],
  ['other', []],
])(
  'a call report from an identity with role %s yields the split failure counts %j',
  (role, expected) => {
    const member = createMemberWithRules({
      web: { kind: 'role', grants: ['report web'] },
      other: { kind: 'role', grants: ['read *', 'report other'] },
      'cert:ann': roleBinding(role),
    });
    member.report('cert:ann');
    expect(member.failures()).toEqual(expected);
  },
);

test('a call report without the permission is counted while access control is in report mode', () => {
  const member = createMemberWithRules({});
  member.state.execute(setRule('', { kind: 'mode', mode: 'report' }));
  member.report('ip:10.0.0.1');
  expect(member.failures()).toEqual([1]);
  expect(member.denials).toMatchObject([{ isRefused: false }]);
});

test.each<[string, string, (i: number) => string[]]>([
  ['source addresses', 'cert:ann', (i) => [`ip:10.0.${i >> 8}.${i % 256}`, 'cert:ann']],
  ['credentials without the grant', 'cert:ann', (i) => ['cert:ann', `token:t${i}`]],
  ['addresses of a range with the grant', 'ip:10.0.0.0/8', (i) => [`ip:10.0.${i >> 8}.${i % 256}`]],
  ['credentials beside an anonymous grant', 'anonymous', (i) => [`cert:c${i}`]],
])(
  'a client that reports call statistics from many %s counts as one reporter and does not crowd out others',
  (_, name, identitiesFor) => {
    const member = createMemberWithRules({
      [name]: roleBinding('service'),
      'cert:honest': roleBinding('service'),
    });
    for (let i = 0; i <= SPLIT_REPORTERS_MAX; i++) member.report(...identitiesFor(i));
    member.report('ip:10.0.0.1', 'cert:honest');
    expect(member.failures()).toEqual([SPLIT_REPORTERS_MAX + 1, 1]);
  },
);

test('the reports of one identity to two members are merged, with client errors and latency', () => {
  const pages = ['ip:10.0.0.1', 'ip:10.0.0.2'].map((address) => {
    const member = createMemberWithRules({ 'cert:ann': roleBinding('service') });
    member.report(address, 'cert:ann');
    return member.read();
  });
  expect(mergeCallPages(pages).reports).toMatchObject([
    {
      old: { requests: 0 },
      new: { requests: 4, failures: 2, clientErrors: 2, times: { sumUs: 402_000 } },
    },
  ]);
});

test('a client whose call report one member rejects at its reporter limit, and another accepts, is counted once in the cluster', () => {
  const rules = { 'cert:*': roleBinding('service') };
  const [full, other] = [createMemberWithRules(rules), createMemberWithRules(rules)];
  for (let i = 0; i < SPLIT_REPORTERS_MAX; i++) full.report(`cert:c${i}`);
  for (const member of [full, other]) member.report('cert:late');
  expect(mergeCallPages([full.read(), other.read()]).reports).toHaveLength(SPLIT_REPORTERS_MAX + 1);
  expect(full.calls.reportCounts.refused).toBe(1);
});
