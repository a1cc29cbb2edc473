/**
 * Differential tests: compares each optimized Raft routine with a naive reference implementation on
 * random inputs.
 */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { asIndex, asTerm } from '../../../src/model/ids.js';
import type { LogBatch } from '../../../src/model/raft-log.js';
import { RaftLog, sliceBatch, takeBatchPrefix } from '../../../src/raft/log.js';
import { quorumValue, voteResult } from '../../../src/raft/membership.js';
import {
  createLogBatch,
  type PlainEntry,
  toMemberId,
  toPlainEntries,
} from '../../support/raft/entries.js';

describe('quorumValue', () => {
  it('quorumValue returns the highest value that a majority has reached', () => {
    fc.assert(
      fc.property(fc.array(fc.nat(9), { minLength: 1, maxLength: 9 }), (values) => {
        const reachedBy = (value: number) => values.filter((v) => v >= value).length;
        const candidates = values.filter((value) => reachedBy(value) * 2 > values.length);
        expect(quorumValue([...values])).toBe(Math.max(...candidates));
      }),
      { numRuns: 2000 },
    );
  });

  it('with no voters, quorumValue is 0 and every election is lost', () => {
    expect(quorumValue([])).toBe(0);
    expect(voteResult([], new Map([[toMemberId('a'), true]]))).toBe('lost');
  });
});

describe('voteResult', () => {
  it('voteResult is won with a majority, pending while a majority is still possible, and lost otherwise', () => {
    const anyVote = fc.constantFrom(true, false, undefined);
    fc.assert(
      fc.property(fc.array(anyVote, { minLength: 1, maxLength: 9 }), (cast) => {
        const voters = cast.map((_, i) => toMemberId(`m${i}`));
        const votes = new Map(
          cast.flatMap((vote, i) => (vote === undefined ? [] : [[voters[i]!, vote] as const])),
        );
        votes.set(toMemberId('stranger'), true);
        const isMajority = (count: number) => count * 2 > cast.length;
        const granted = cast.filter((vote) => vote === true).length;
        const possible = cast.filter((vote) => vote !== false).length;
        const expected = isMajority(granted) ? 'won' : isMajority(possible) ? 'pending' : 'lost';
        expect(voteResult(voters, votes)).toBe(expected);
      }),
      { numRuns: 2000 },
    );
  });
});

/** Reference implementation of the Raft log as a plain array of entries. */
class SlowLog {
  trimmed = { index: 0, term: 0 };
  entries: PlainEntry[] = [];

  get last(): number {
    return this.entries.at(-1)?.index ?? this.trimmed.index;
  }

  termAt(index: number): number | undefined {
    if (index === this.trimmed.index) return this.trimmed.term;
    return this.entries.find((entry) => entry.index === index)?.term;
  }

  between(from: number, to: number): PlainEntry[] {
    return this.entries.filter((entry) => entry.index >= from && entry.index <= to);
  }
}

interface Step {
  readonly kind: 'append' | 'truncate' | 'trim';
  readonly count: number;
  readonly termStep: number;
  readonly at: number;
}

const anyStep: fc.Arbitrary<Step> = fc.record({
  kind: fc.constantFrom('append', 'append', 'append', 'truncate', 'trim'),
  count: fc.integer({ min: 1, max: 5 }),
  termStep: fc.nat(2),
  at: fc.nat(100),
});

function take(log: RaftLog, slow: SlowLog, step: Step): void {
  const span = slow.last - slow.trimmed.index;
  if (step.kind === 'append') {
    append(log, slow, step);
    return;
  }
  if (span === 0) return;
  const index = asIndex(slow.trimmed.index + 1 + (step.at % span));
  if (step.kind === 'truncate') {
    log.truncate(index);
    slow.entries = slow.entries.filter((entry) => entry.index < index);
  } else {
    log.trim(index);
    slow.trimmed = { index, term: slow.termAt(index)! };
    slow.entries = slow.entries.filter((entry) => entry.index > index);
  }
}

function append(log: RaftLog, slow: SlowLog, step: Step): void {
  const term = Math.max(1, log.lastTerm + step.termStep);
  const texts = Array.from({ length: step.count }, (_, i) => `${slow.last + i}`);
  const run = createLogBatch(slow.last + 1, term, texts);
  log.append(run);
  slow.entries.push(...toPlainEntries([run]));
}

function build(steps: readonly Step[]): { log: RaftLog; slow: SlowLog } {
  const log = new RaftLog({ index: asIndex(0), term: asTerm(0) }, []);
  const slow = new SlowLog();
  for (const step of steps) take(log, slow, step);
  return { log, slow };
}

const anySteps = fc.array(anyStep, { minLength: 1, maxLength: 25 });

describe('RaftLog', () => {
  it('RaftLog holds the same entries as a plain array after random appends, truncations and trims', () => {
    fc.assert(
      fc.property(anySteps, fc.nat(60), fc.nat(20), (steps, from, length) => {
        const { log, slow } = build(steps);
        expect([log.lastIndex, log.trimmed]).toEqual([slow.last, slow.trimmed]);
        for (let index = 0; index <= slow.last + 2; index++) {
          expect(log.termAt(asIndex(index))).toBe(slow.termAt(index));
        }
        const low = Math.max(from, slow.trimmed.index + 1);
        const high = Math.min(low + length, slow.last);
        const expected = slow.between(low, high);
        expect(toPlainEntries(log.read(asIndex(low), asIndex(high)))).toEqual(expected);
        const bytes = expected.reduce((sum, entry) => sum + entry.text.length, 0);
        expect(log.bytesBetween(asIndex(low), asIndex(high))).toBe(bytes);
      }),
      { numRuns: 500 },
    );
  });

  it('lastIndexWithin matches a linear backward search for the last entry at or below a term', () => {
    fc.assert(
      fc.property(anySteps, fc.nat(60), fc.nat(20), (steps, index, term) => {
        const { log, slow } = build(steps);
        let expected = Math.min(index, slow.last);
        while (expected > slow.trimmed.index && slow.termAt(expected)! > term) expected -= 1;
        expect(log.lastIndexWithin(asIndex(index), asTerm(term))).toBe(expected);
      }),
      { numRuns: 500 },
    );
  });

  it('firstDifference matches an entry-by-entry comparison of two logs', () => {
    fc.assert(
      fc.property(anySteps, anySteps, (ours, theirs) => {
        const { log, slow } = build(ours);
        const others = build(theirs.filter((step) => step.kind !== 'trim')).log;
        const runs = others.read(asIndex(1), others.lastIndex);
        const expected = toPlainEntries(runs).find(
          (entry) => entry.index > slow.trimmed.index && slow.termAt(entry.index) !== entry.term,
        );
        expect(log.findFirstConflict(runs)).toBe(expected?.index);
      }),
      { numRuns: 500 },
    );
  });

  it('successive size-limited reads of the Raft log add up to the entire log', () => {
    fc.assert(
      fc.property(anySteps, fc.integer({ min: 1, max: 120 }), (steps, bytesMax) => {
        const { log, slow } = build(steps);
        const read: LogBatch[] = [];
        let next = log.trimmed.index + 1;
        while (next <= log.lastIndex) {
          const runs = log.readBounded(asIndex(next), bytesMax);
          expect(runs.length).toBeGreaterThan(0);
          read.push(...runs);
          next = toPlainEntries(runs).at(-1)!.index + 1;
        }
        expect(toPlainEntries(read)).toEqual(slow.entries);
      }),
      { numRuns: 500 },
    );
  });
});

describe('slicing a log batch', () => {
  const texts = ['', 'b', 'cc', '', 'eeeee', 'f'];
  const run = createLogBatch(10, 1, texts);

  it("a slice of a log batch holds exactly the requested entries and shares the batch's buffer", () => {
    for (let from = 10; from <= 15; from++) {
      for (let to = from; to <= 15; to++) {
        const slice = sliceBatch(run, asIndex(from), asIndex(to));
        expect(toPlainEntries([slice])).toEqual(toPlainEntries([run]).slice(from - 10, to - 9));
        expect(slice.offsets[0]).toBe(0);
        expect(slice.offsets[slice.count]).toBe(slice.bytes.length);
        expect(slice.bytes.buffer).toBe(run.bytes.buffer);
      }
    }
  });

  it('the head of a log batch is the longest prefix within the byte limit, but always includes the first entry', () => {
    for (let max = 0; max < 12; max++) {
      const head = takeBatchPrefix(run, max);
      const bytes = texts.slice(0, head.count).join('').length;
      const next = texts[head.count];
      if (head.count > 1) expect(bytes).toBeLessThanOrEqual(max);
      if (next !== undefined) expect(bytes + next.length).toBeGreaterThan(max);
    }
  });
});
