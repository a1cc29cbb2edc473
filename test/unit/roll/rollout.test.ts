/** Goal: a good version gets all users, a bad one none, and a model of thousands of rollouts mistakes hardly any good one. */
import { expect, test } from 'vitest';
import { settingsProblem } from '../../../src/codec/settings.js';
import { isOver, nextOf, rolloutFields, rolloutOf } from '../../../src/roll/rollout.js';
import type { CallCounts } from '../../../src/types/calls.js';
import type { Rollout } from '../../../src/types/rollout.js';
import { NO_SETTINGS } from '../../../src/types/settings.js';
import { seeded } from '../client/balancers/support.js';

const EVERY_MS = 600_000;
const START: Rollout = {
  split: { tag: 'version', value: '8', weight: 1, seed: 'x' },
  state: 'running',
  steps: [1, 5, 25, 100],
  everyMs: EVERY_MS,
  since: 1_700_000_000_000,
  usual: { requests: 10_000, failures: 10 },
  why: '',
};
const NOTHING: CallCounts = { requests: 0, failures: 0 };

function next(
  rollout: Rollout,
  fresh: CallCounts,
  { old = { requests: 9_000, failures: 9 }, forMs = EVERY_MS } = {},
) {
  return nextOf(rollout, { reports: [{ old, new: fresh }], forMs, now: 1_700_000_600_000 });
}

test('it goes on after its time, when enough has been seen of this very step, and is judged at 100 as well', () => {
  const enough = { requests: 500, failures: 0 };
  expect(next(START, { requests: 499, failures: 0 })).toBeUndefined();
  expect(next(START, enough, { forMs: EVERY_MS - 1 })).toBeUndefined();
  expect(next({ ...START, state: 'paused' }, enough)).toBeUndefined();
  const weights: number[] = [];
  let rollout: Rollout = START;
  while (!isOver(rollout)) {
    weights.push(rollout.split.weight);
    rollout = next(rollout, enough)!;
  }
  expect(weights).toEqual([1, 5, 25, 100]);
  expect(rollout).toMatchObject({ state: 'done', split: { weight: 100, seed: 'x' } });
  expect(rollout.usual).toEqual({ requests: 9_000, failures: 9 });
});

test.each(['running', 'paused'] as const)(
  'while it is %s, at any step and at once, it returns from a version that fails',
  (state) => {
    for (const weight of START.steps) {
      const at = { ...START, state, split: { ...START.split, weight } };
      const old = weight === 100 ? NOTHING : undefined;
      expect(next(at, { requests: 100, failures: 5 }, { old, forMs: 1 })).toMatchObject({
        state: 'returned',
        split: { weight: 0 },
        why: expect.stringMatching(/\b5\b.*\b100\b.*\b5 ?%/),
      });
    }
  },
);

test('the last step is held against what no identity has said alone of the old version', () => {
  const well = { old: { requests: 9_000, failures: 9 }, new: { requests: 900, failures: 0 } };
  const broken = { old: { requests: 90_000, failures: 90_000 }, new: NOTHING };
  const at = { ...START, split: { ...START.split, weight: 25 } };
  const reports = [well, well, broken];
  const last = nextOf(at, { reports, forMs: EVERY_MS, now: 1_700_000_600_000 })!;
  expect(last.split.weight).toBe(100);
  const failing = { requests: 1_000, failures: 100 };
  expect(next(last, failing, { old: NOTHING })).toMatchObject({ state: 'returned' });
});

test('where it stands is read from the settings as it was written, and is over when another split was set by hand', () => {
  const why = 'a reason, with = and / and "';
  for (const rollout of [START, { ...START, state: 'returned', why } as const]) {
    const fields = rolloutFields(rollout);
    expect(settingsProblem({ ...NO_SETTINGS, fields })).toBeUndefined();
    expect(rolloutOf({ fields })).toEqual(rollout);
    expect(rolloutOf({ fields: { ...fields, 'split.weight': '7' } })).toBeUndefined();
    expect(rolloutOf({ fields: { ...fields, 'rollout.state': 'well' } })).toBeUndefined();
  }
  expect(rolloutOf({ fields: {} })).toBeUndefined();
});

const RUNS = 5_000;
const PER_SECOND = 10;

type Draw = () => number;
interface Shares {
  readonly old: number;
  readonly new: number;
}

/** Answers up to the next failure, where this share of them fails. */
function answersTo(share: number, draw: Draw): number {
  return 1 + Math.floor(Math.log(1 - draw()) / Math.log(1 - share));
}

/** One step: looked at after each failure of the new version, since good answers make nobody suspicious, and when its time is up. */
function stepOn(rollout: Rollout, shares: Shares, draw: Draw): Rollout {
  const { weight } = rollout.split;
  const newPerMs = (PER_SECOND * weight) / 100 / 1_000;
  const oldPerNew = (100 - weight) / weight;
  const last = Math.max(500, Math.ceil(EVERY_MS * newPerMs));
  let [answers, newFailures, oldFailures] = [0, 0, 0];
  for (let oldFailsAt = answersTo(shares.old, draw); ; ) {
    const to = answers + answersTo(shares.new, draw);
    answers = Math.min(to, last);
    if (to <= last) newFailures++;
    const oldAnswers = Math.floor(answers * oldPerNew);
    for (; oldFailsAt <= oldAnswers; oldFailsAt += answersTo(shares.old, draw)) oldFailures++;
    const old = { requests: oldAnswers, failures: oldFailures };
    const fresh = { requests: answers, failures: newFailures };
    const forMs = answers / newPerMs;
    const written = nextOf(rollout, { reports: [{ old, new: fresh }], forMs, now: 0 });
    if (written !== undefined) return written;
    if (to > last) throw new Error(`${newFailures} of ${answers} decide nothing`);
  }
}

function endOf(shares: Shares, draw: Draw): Rollout['state'] {
  let rollout: Rollout = { ...START, usual: { requests: 900_000, failures: 900_000 * shares.old } };
  while (!isOver(rollout)) rollout = stepOn(rollout, shares, draw);
  return rollout.state;
}

test.each([0.001, 0.01])(
  'of 5000 rollouts of a version that is as good as the old one, which fails %d of its calls, at most ten return',
  (share) => {
    const random = seeded();
    const draw = () => random.below(2 ** 32) / 2 ** 32;
    const ends = Array.from({ length: RUNS }, () => endOf({ old: share, new: share }, draw));
    expect(ends.filter((end) => end === 'returned').length).toBeLessThanOrEqual(10);
    const bad = Array.from({ length: 200 }, () => endOf({ old: share, new: share + 0.05 }, draw));
    expect(new Set(bad)).toEqual(new Set(['returned']));
  },
);
