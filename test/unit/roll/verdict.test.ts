/** Goal: a version that fails more often is found out after few calls, a good one goes on, and no identity decides alone. */
import { expect, test } from 'vitest';
import { judge, type SideCounts } from '../../../src/roll/rollout.js';
import type { CallCounts } from '../../../src/types/calls.js';

const NOTHING: CallCounts = { requests: 0, failures: 0 };

function fared(failures: number, requests: number): CallCounts {
  return { requests, failures };
}

const verdict = (reports: readonly SideCounts[], usual = NOTHING) => judge(reports, usual).verdict;

test('it says well only after 500 answers, and ill only after five failures', () => {
  const old = fared(0, 10_000);
  expect(verdict([])).toBe('unknown');
  expect(verdict([{ old, new: fared(0, 499) }])).toBe('unknown');
  expect(verdict([{ old, new: fared(0, 500) }])).toBe('well');
  expect(verdict([{ old, new: fared(4, 40) }])).toBe('unknown');
  expect(verdict([{ old, new: fared(5, 50) }])).toBe('ill');
});

test('a version is held against the old one, not against perfection', () => {
  expect(verdict([{ old: fared(500, 10_000), new: fared(50, 1_000) }])).toBe('well');
  expect(verdict([{ old: fared(500, 10_000), new: fared(100, 1_000) }])).toBe('ill');
  expect(verdict([{ old: fared(10_000, 1_000_000), new: fared(1_200, 100_000) }])).toBe('well');
});

test('where the old version has no calls left, it counts how it fared before', () => {
  expect(verdict([{ old: NOTHING, new: fared(50, 1_000) }], fared(400, 10_000))).toBe('well');
  expect(verdict([{ old: NOTHING, new: fared(50, 1_000) }], fared(10, 10_000))).toBe('ill');
  expect(verdict([{ old: NOTHING, new: fared(50, 1_000) }])).toBe('ill');
});

test('of three identities none brings a version down alone, nor lets it pass', () => {
  const old = fared(0, 10_000);
  const calm = { old, new: fared(0, 300) };
  const liar = { old, new: fared(300, 300) };
  expect(verdict([liar, calm])).toBe('ill');
  expect(verdict([liar, calm, calm])).toBe('unknown');
  expect(verdict([liar, { old, new: fared(3, 300) }, { old, new: fared(2, 300) }])).toBe('ill');
  const few = { old, new: fared(0, 10) };
  expect(verdict([{ old, new: fared(0, 100_000) }, few, few])).toBe('unknown');
  expect(verdict([{ old: fared(9_000, 10_000), new: fared(0, 10) }, ill(), ill()])).toBe('ill');

  function ill(): SideCounts {
    return { old, new: fared(15, 300) };
  }
});
