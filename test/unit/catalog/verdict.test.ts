/**
 * Tests the rollout verdict: a worse version is detected, a good version is promoted, and no single
 * reporting identity among many decides the outcome.
 */
import { describe, expect, test } from 'vitest';
import { updateBaseline } from '../../../src/catalog/rollout-baseline.js';
import { DEFAULT_LIMITS, evaluateStep } from '../../../src/catalog/rollout-verdict.js';
import { sumCallResults, type VersionCallResults } from '../../../src/model/call-stats.js';
import { baseline, calls, STEP_INTERVAL_MS, toSplitReports } from '../../support/rollouts.js';

const NOTHING = calls(0);
const OLD = calls(10_000);
const fared = (failures: number, requests: number) => calls(requests, { failures });
const notFound = (requests: number) => calls(requests, { clientErrors: requests });
const slow = (requests: number) => calls(requests, { ms: 1_500 });
const many = (count: number, make: (i: number) => VersionCallResults) =>
  Array.from({ length: count }, (_, i) => make(i));

function verdict(
  sides: readonly VersionCallResults[],
  {
    usual = baseline(0),
    limits = DEFAULT_LIMITS,
    everyMs = STEP_INTERVAL_MS,
    forMs = STEP_INTERVAL_MS,
  } = {},
) {
  return evaluateStep(toSplitReports(sides), { baseline: usual, limits, everyMs }, forMs).verdict;
}

describe('rollout verdict by failure rate', () => {
  test('a new version is healthy only after 500 responses, and failing only after five failures', () => {
    expect(verdict([])).toBe('undecided');
    expect(verdict([{ old: OLD, new: fared(0, 499) }])).toBe('undecided');
    expect(verdict([{ old: OLD, new: fared(0, 500) }])).toBe('healthy');
    expect(verdict([{ old: OLD, new: fared(4, 40) }])).toBe('undecided');
    expect(verdict([{ old: OLD, new: fared(5, 50) }])).toBe('failing');
  });

  test('the failure rate of a new version is compared with that of the old version, not with zero', () => {
    expect(verdict([{ old: fared(500, 10_000), new: fared(50, 1_000) }])).toBe('healthy');
    expect(verdict([{ old: fared(500, 10_000), new: fared(100, 1_000) }])).toBe('failing');
    expect(verdict([{ old: fared(10_000, 1_000_000), new: fared(1_200, 100_000) }])).toBe(
      'healthy',
    );
  });

  test('a higher failure rate that is not yet statistically significant blocks the promotion', () => {
    expect(verdict([{ old: fared(100, 10_000), new: fared(12, 500) }])).toBe('undecided');
  });

  test('a new version is compared with the baseline when the old version gets no requests', () => {
    const sides = [{ old: NOTHING, new: fared(50, 1_000) }];
    expect(verdict(sides, { usual: baseline(10_000, { failures: 400 }) })).toBe('healthy');
    expect(verdict(sides, { usual: baseline(10_000, { failures: 10 }) })).toBe('failing');
    expect(verdict(sides)).toBe('failing');
  });
});

describe('rollout verdict by latency and 4xx rate', () => {
  test.each([
    [10, 90, 'healthy'],
    [10, 110, 'failing'],
    [400, 700, 'healthy'],
    [400, 800, 'failing'],
  ])('a new version that changes the median latency from %d ms to %d ms is %s', (oldMs, ms, expected) => {
    const fresh = calls(1_000, { ms });
    expect(verdict([{ old: calls(10_000, { ms: oldMs }), new: fresh }])).toBe(expected);
    const usual = baseline(10_000, { ms: oldMs });
    expect(verdict([{ old: NOTHING, new: fresh }], { usual })).toBe(expected);
  });

  test.each([
    [290, 'healthy'],
    [310, 'undecided'],
    [400, 'failing'],
  ])('a new version that raises 4xx responses from 100 to %d per 1000 is %s', (clientErrors, expected) => {
    const fresh = calls(1_000, { clientErrors });
    expect(verdict([{ old: calls(10_000, { clientErrors: 1_000 }), new: fresh }])).toBe(expected);
    const usual = baseline(10_000, { clientErrors: 1_000 });
    expect(verdict([{ old: NOTHING, new: fresh }], { usual })).toBe(expected);
  });

  test('the latency and 4xx limits of a rollout can each be raised or disabled', () => {
    const under = (fresh: VersionCallResults['new'], changed: Partial<typeof DEFAULT_LIMITS>) =>
      verdict([{ old: OLD, new: fresh }], { limits: { ...DEFAULT_LIMITS, ...changed } });
    expect(under(slow(1_000), { latencyRatio: 'off' })).toBe('healthy');
    expect(under(slow(1_000), { latencyIncreaseMs: 2_000 })).toBe('healthy');
    expect(under(calls(1_000, { ms: 200 }), { latencyRatio: 30 })).toBe('healthy');
    expect(under(slow(1_000), { clientErrorPoints: 'off' })).toBe('failing');
    expect(under(notFound(1_000), { clientErrorPoints: 'off' })).toBe('healthy');
    expect(under(calls(1_000, { clientErrors: 400 }), { clientErrorPoints: 50 })).toBe('healthy');
    expect(under(notFound(1_000), { latencyRatio: 'off' })).toBe('failing');
  });

  test.each([slow, notFound])(
    'high latency or 4xx rates block a promotion, but cause a rollback only after the warm-up and 300 responses',
    (bad) => {
      const sides = [{ old: OLD, new: bad(5_000) }];
      expect(verdict(sides, { forMs: 119_000 })).toBe('undecided');
      expect(verdict(sides, { forMs: 120_000 })).toBe('failing');
      expect(verdict(sides, { everyMs: 1_000, forMs: 29_000 })).toBe('undecided');
      expect(verdict(sides, { everyMs: 1_000, forMs: 30_000 })).toBe('failing');
      expect(verdict([{ old: OLD, new: bad(299) }])).toBe('undecided');
      expect(verdict([{ old: OLD, new: sumCallResults(bad(190).times, calls(810).times) }])).toBe(
        'healthy',
      );
    },
  );

  test('latency is not evaluated when no request to the old version is known', () => {
    expect(verdict([{ old: NOTHING, new: slow(1_000) }])).toBe('healthy');
  });

  test('404s that move with a user from the old version to the new one cause no rollback', () => {
    const usual = baseline(100_000, { clientErrors: 1_000 });
    const fresh = calls(2_000, { clientErrors: 1_000 });
    expect(verdict([{ old: calls(98_000), new: fresh }], { usual })).toBe('undecided');
    const noisy = { usual: baseline(40_000, { clientErrors: 4_100 }) };
    const old = calls(30_000, { clientErrors: 3_000 });
    expect(verdict([{ old, new: calls(460, { clientErrors: 200 }) }], noisy)).toBe('undecided');
    expect(verdict([{ old, new: notFound(460) }], noisy)).toBe('failing');
    const user = { old: NOTHING, new: notFound(300) };
    expect(verdict([{ old, new: calls(300) }, user], noisy)).toBe('undecided');
    const unchanged = calls(98_000, { clientErrors: 980 });
    expect(verdict([{ old: unchanged, new: fresh }], { usual })).toBe('failing');
  });

  test.each([slow, notFound])(
    'an identity that reports bad results for both versions does not fail any rollout step',
    (bad) => {
      const before = [
        { old: OLD, new: calls(600) },
        { old: bad(2_000), new: bad(600) },
      ];
      expect(verdict(before)).toBe('healthy');
      const usual = updateBaseline(baseline(0), toSplitReports(before), 2);
      const last = (first: VersionCallResults['new']) => [
        { old: NOTHING, new: first },
        { old: NOTHING, new: bad(600) },
      ];
      expect(verdict(last(calls(600)), { usual })).toBe('healthy');
      expect(verdict(last(bad(600)), { usual })).toBe('failing');
    },
  );
});

describe.each([
  ['failures', (requests: number) => fared(requests, requests)],
  ['4xx', notFound],
  ['latency', slow],
])('rollout verdict with several reporting identities (%s)', (_, bad) => {
  const calm = { old: OLD, new: calls(300) };
  const objector = { old: OLD, new: bad(300) };
  const flood = { old: bad(1e9), new: calls(1e9) };

  test('bad results from one of two or two of three identities cause a rollback; from one of three they only block', () => {
    expect(verdict([objector, calm])).toBe('failing');
    expect(verdict([objector, calm, calm])).toBe('undecided');
    expect(verdict([{ old: OLD, new: bad(1e9) }, calm, calm])).toBe('undecided');
    expect(verdict([objector, objector, calm])).toBe('failing');
  });

  test('a few bad responses reported by one identity block the promotion, whatever another identity reports', () => {
    expect(verdict([flood, { old: calls(300), new: bad(3) }], { usual: baseline(1_000) })).toBe(
      'undecided',
    );
  });

  test('200 identities with three bad responses each cause a rollback, even against a forged success report', () => {
    const crowd = many(200, () => ({ old: calls(50), new: bad(3) }));
    expect(verdict(crowd)).toBe('failing');
    expect(verdict([flood, ...crowd])).toBe('failing');
  });

  test('200 identities with three good responses each promote a version, and a forged failure report only blocks it', () => {
    const crowd = many(200, () => ({ old: calls(50), new: calls(3) }));
    expect(verdict(crowd)).toBe('healthy');
    expect(verdict([{ old: calls(1e9), new: bad(1e9) }, ...crowd])).toBe('undecided');
  });

  test('a forged report of a perfect old version causes no rollback when three honest identities also report', () => {
    const before = [
      { old: calls(1e9, { ms: 1 }), new: calls(1e9) },
      ...many(3, () => ({ old: bad(400), new: bad(300) })),
    ];
    expect(verdict(before)).toBe('healthy');
    const usual = updateBaseline(baseline(0), toSplitReports(before), 4);
    expect(verdict(many(8, () => ({ old: NOTHING, new: bad(300) })).with(0, calm), { usual })).toBe(
      'healthy',
    );
  });
});

test('the first identity to report in a rollout step cannot decide it before the others have reported', () => {
  const early = { usual: baseline(10_000, {}, 4), forMs: 19_000 };
  const failing = [{ old: OLD, new: fared(300, 300) }];
  expect(verdict(failing, early)).toBe('undecided');
  expect(verdict([{ old: OLD, new: calls(1e6) }], early)).toBe('undecided');
  expect(verdict(failing, { ...early, forMs: 20_000 })).toBe('failing');
  expect(verdict(failing, { ...early, usual: baseline(10_000, {}, 2) })).toBe('failing');
});

test('rare failures spread over several identities are added up and fail the new version', () => {
  const liar = { old: OLD, new: fared(300, 300) };
  expect(verdict([liar, { old: OLD, new: fared(3, 300) }, { old: OLD, new: fared(2, 300) }])).toBe(
    'failing',
  );
  expect(verdict(many(200, (i) => ({ old: calls(50), new: fared(i < 30 ? 1 : 0, 3) })))).toBe(
    'failing',
  );
  const ill = { old: OLD, new: fared(15, 300) };
  expect(verdict([{ old: fared(9_000, 10_000), new: calls(10) }, ill, ill])).toBe('failing');
});

test('the responses of only one identity out of three are not enough to promote a version', () => {
  const few = { old: OLD, new: calls(10) };
  expect(verdict([{ old: OLD, new: calls(100_000) }, few, few])).toBe('undecided');
});
