/**
 * Differential tests: compares each optimized Raft routine with a naive reference implementation on
 * random inputs.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { asIndex, asTerm } from '../../../../src/common/model/id-types.js';
import type { LogBatch } from '../../../../src/common/model/raft-log.js';
import { RaftLog, sliceBatch, takeBatchPrefix } from '../../../../src/server/raft/log.js';
import { quorumValue, voteResult } from '../../../../src/server/raft/membership.js';
import {
  createLogBatch,
  type PlainEntry,
  toMemberId,
  toPlainEntries,
} from '../../../support/raft/entries.js';

describe('quorumValue', () => {
  it('quorumValue returns the highest value that a majority has reached', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(9), { minLength: 1, maxLength: 9 }), (values) => {
        const countAtLeast = (value: number) => values.filter((v) => v >= value).length;
        const candidates = values.filter((value) => countAtLeast(value) * 2 > values.length);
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
  it('voteResult is won with a majority, pending while a majority is still possible, and lost otherwise', async () => {
    const anyVote = fc.constantFrom(true, false, undefined);
    await fc.assert(
      fc.property(fc.array(anyVote, { minLength: 1, maxLength: 9 }), (ballots) => {
        const voters = ballots.map((_, i) => toMemberId(`m${i}`));
        const votes = new Map(
          ballots.flatMap((vote, i) => (vote === undefined ? [] : [[voters[i]!, vote] as const])),
        );
        votes.set(toMemberId('outsider'), true);
        const isMajority = (count: number) => count * 2 > ballots.length;
        const granted = ballots.filter((vote) => vote === true).length;
        const possible = ballots.filter((vote) => vote !== false).length;
        const expected = isMajority(granted) ? 'won' : isMajority(possible) ? 'pending' : 'lost';
        expect(voteResult(voters, votes)).toBe(expected);
      }),
      { numRuns: 2000 },
    );
  });
});

/** Reference implementation of the Raft log as a plain array of entries. */
class ReferenceLog {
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

function applyStep(log: RaftLog, reference: ReferenceLog, step: Step): void {
  const span = reference.last - reference.trimmed.index;
  if (step.kind === 'append') {
    append(log, reference, step);
    return;
  }
  if (span === 0) return;
  const index = asIndex(reference.trimmed.index + 1 + (step.at % span));
  if (step.kind === 'truncate') {
    log.truncate(index);
    reference.entries = reference.entries.filter((entry) => entry.index < index);
  } else {
    log.trim(index);
    reference.trimmed = { index, term: reference.termAt(index)! };
    reference.entries = reference.entries.filter((entry) => entry.index > index);
  }
}

function append(log: RaftLog, reference: ReferenceLog, step: Step): void {
  const term = Math.max(1, log.lastTerm + step.termStep);
  const texts = Array.from({ length: step.count }, (_, i) => `${reference.last + i}`);
  const run = createLogBatch(reference.last + 1, term, texts);
  log.append(run);
  reference.entries.push(...toPlainEntries([run]));
}

function buildLogs(steps: readonly Step[]): { log: RaftLog; reference: ReferenceLog } {
  const log = new RaftLog({ index: asIndex(0), term: asTerm(0) }, []);
  const reference = new ReferenceLog();
  for (const step of steps) applyStep(log, reference, step);
  return { log, reference };
}

const anySteps = fc.array(anyStep, { minLength: 1, maxLength: 25 });

describe('RaftLog', () => {
  it('RaftLog holds the same entries as a plain array after random appends, truncations and trims', async () => {
    await fc.assert(
      fc.property(anySteps, fc.nat(60), fc.nat(20), (steps, from, length) => {
        const { log, reference } = buildLogs(steps);
        expect([log.lastIndex, log.trimmed]).toEqual([reference.last, reference.trimmed]);
        for (let index = 0; index <= reference.last + 2; index++) {
          expect(log.termAt(asIndex(index))).toBe(reference.termAt(index));
        }
        const low = Math.max(from, reference.trimmed.index + 1);
        const high = Math.min(low + length, reference.last);
        const expected = reference.between(low, high);
        expect(toPlainEntries(log.read(asIndex(low), asIndex(high)))).toEqual(expected);
        const bytes = expected.reduce((sum, entry) => sum + entry.text.length, 0);
        expect(log.bytesBetween(asIndex(low), asIndex(high))).toBe(bytes);
      }),
      { numRuns: 500 },
    );
  });

  it('the Raft log finds the last entry at or below a given term, as a linear backward search does', async () => {
    await fc.assert(
      fc.property(anySteps, fc.nat(60), fc.nat(20), (steps, index, term) => {
        const { log, reference } = buildLogs(steps);
        let expected = Math.min(index, reference.last);
        while (expected > reference.trimmed.index && reference.termAt(expected)! > term)
          expected -= 1;
        expect(log.lastIndexWithin(asIndex(index), asTerm(term))).toBe(expected);
      }),
      { numRuns: 500 },
    );
  });

  it('the first conflicting index between two Raft logs matches an entry-by-entry comparison', async () => {
    await fc.assert(
      fc.property(anySteps, anySteps, (localSteps, remoteSteps) => {
        const { log, reference } = buildLogs(localSteps);
        const remoteLog = buildLogs(remoteSteps.filter((step) => step.kind !== 'trim')).log;
        const runs = remoteLog.read(asIndex(1), remoteLog.lastIndex);
        const expected = toPlainEntries(runs).find(
          (entry) =>
            entry.index > reference.trimmed.index && reference.termAt(entry.index) !== entry.term,
        );
        expect(log.findFirstConflict(runs)).toBe(expected?.index);
      }),
      { numRuns: 500 },
    );
  });

  it('successive size-limited reads of the Raft log add up to the entire log', async () => {
    await fc.assert(
      fc.property(anySteps, fc.integer({ min: 1, max: 120 }), (steps, bytesMax) => {
        const { log, reference } = buildLogs(steps);
        const batchesRead: LogBatch[] = [];
        let next = log.trimmed.index + 1;
        while (next <= log.lastIndex) {
          const runs = log.readBounded(asIndex(next), bytesMax);
          expect(runs.length).toBeGreaterThan(0);
          batchesRead.push(...runs);
          next = toPlainEntries(runs).at(-1)!.index + 1;
        }
        expect(toPlainEntries(batchesRead)).toEqual(reference.entries);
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

  it('a size-limited prefix of a log batch takes as many entries as fit, and always at least one', () => {
    for (let max = 0; max < 12; max++) {
      const head = takeBatchPrefix(run, max);
      const bytes = texts.slice(0, head.count).join('').length;
      const next = texts[head.count];
      if (head.count > 1) expect(bytes).toBeLessThanOrEqual(max);
      if (next !== undefined) expect(bytes + next.length).toBeGreaterThan(max);
    }
  });
});
