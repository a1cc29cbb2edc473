/** Tests the flap damping of the agent's reports. */
import { expect, test } from 'vitest';
import { ReportLimiter } from '../../../src/agent/report-limiter.js';

/** Returns the reports of an hour with a sample every 3 s. */
function collectReports(getProblems: (sample: number) => string[]) {
  const limiter = new ReportLimiter();
  return Array.from(
    { length: 1_200 },
    (_, i) => limiter.observe({ problems: getProblems(i), refusals: [] }, i * 3_000)?.problems,
  ).filter(Boolean);
}

test('a brief problem is not reported, and does not hide a lasting one', () => {
  expect(collectReports((i) => (i % 2 ? ['a', 'b'] : ['a']))).toEqual([['a']]);
});

test('a flapping problem is reported once a minute, and the final state is not lost', () => {
  const reports = collectReports((i) => (i >= 600 ? ['b'] : i % 4 < 2 ? ['a'] : []));
  expect(reports.length).toBeLessThanOrEqual(5 + 30 + 1);
  expect(reports.at(-1)).toEqual(['b']);
});
