/**
 * Checks that a single client that sends forged call statistics affects a canary rollout exactly as
 * docs/reference/rollouts.md states.
 */

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { withRollout } from '../../../../src/common/catalog/rollout.js';
import type { CallResults } from '../../../../src/common/model/call-stats.js';
import { getStageKey } from '../../../../src/common/model/split.js';
import {
  CallStatsStore,
  ReportLimiter,
} from '../../../../src/server/member/call-stats/call-stats.js';
import { SessionBinding } from '../../../../src/server/member/clients/connection.js';
import { ReadAuthorizer } from '../../../../src/server/member/read-authorizer.js';
import { toServiceData } from '../../../support/builders/release.js';
import {
  calls,
  computeNextState,
  INITIAL_ROLLOUT,
  STEP_INTERVAL_MS,
} from '../../../support/builders/rollouts.js';
import { register, set } from '../../../support/state/driver.js';
import {
  createEnforcingDriver,
  ROOT_USER,
  roleBinding,
} from '../../../support/state/rbac-driver.js';

const HONEST_COUNTS = [0, 1, 3];

const ROWS = readFileSync(
  new URL('../../../../docs/reference/rollouts.md', import.meta.url),
  'utf8',
)
  .split('\n')
  .filter((line) => /^\| (failure|success) /.test(line))
  .map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );

/**
 * Returns the outcome of a rollout step in which the honest callers report the opposite of the
 * forged result.
 */
function simulateRollout(
  isFailureForged: boolean,
  mayReport: boolean,
  honestCount: number,
): string {
  const state = createEnforcingDriver({
    'cert:forger': roleBinding(mayReport ? 'service' : 'caller'),
    'cert:honest-*': roleBinding('service'),
  });
  const settings = toServiceData(withRollout({}, INITIAL_ROLLOUT));
  state.execute(register('web', 'a', { isStatic: true }));
  state.execute(set('/services/web', Buffer.from(settings).toString()));
  const authorizer = new ReadAuthorizer(state, {
    onDenial: () => {},
    whenRulesCurrent: (run) => run(),
  });
  const callStats = new CallStatsStore({
    state,
    authorizer,
    clock: { nowMs: () => 0, wallMs: () => 0 },
  });
  const report = (identity: string, oldVersionCalls: CallResults, newVersionCalls: CallResults) => {
    const instances = [
      { id: '', times: oldVersionCalls.times },
      { id: 'a', isNew: true, times: newVersionCalls.times },
    ];
    const sessionBinding = new SessionBinding({ identities: [identity] });
    callStats.recordReport(new ReportLimiter(), sessionBinding, [
      { service: 'web', split: getStageKey(INITIAL_ROLLOUT.split), instances },
    ]);
  };
  const [good, bad] = [calls(1e6), calls(1e6, { failures: 1e6 })];
  report('cert:forger', isFailureForged ? good : bad, isFailureForged ? bad : good);
  for (let i = 0; i < honestCount; i++)
    report(
      `cert:honest-${i}`,
      calls(60_000, { failures: 60 }),
      calls(600, { failures: isFailureForged ? 1 : 30 }),
    );
  const { reports } = callStats.read({ service: 'web', minutes: 1 }, { identities: [ROOT_USER] });
  expect(reports).toHaveLength(honestCount + Number(mayReport));
  const next = computeNextState(INITIAL_ROLLOUT, { reports, elapsedMs: STEP_INTERVAL_MS, now: 0 });
  if (next === undefined) return 'stays';
  return next.state === 'rolled_back' ? 'rolled back' : 'promoted';
}

test('the rollout guide has a row for forged failures and successes, with and without the `report` permission', () => {
  expect(ROWS.map((cells) => cells.slice(0, 2).join()).sort()).toEqual([
    'failure,no',
    'failure,yes',
    'success,no',
    'success,yes',
  ]);
});

test.each(ROWS)(
  'with a forged %s report (`report` permission: %s) and 0, 1 or 3 honest clients, the rollout outcomes are %s, %s and %s',
  (forgedResult, mayReport, ...expected) => {
    const outcomes = HONEST_COUNTS.map((honestCount) =>
      simulateRollout(forgedResult === 'failure', mayReport === 'yes', honestCount),
    );
    expect(outcomes).toEqual(expected);
  },
);
