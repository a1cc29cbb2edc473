/**
 * Tests the log with a power loss at every step. Every acknowledged entry must be recovered, and
 * every recovered entry must have been written, in order. The reference model is a plain list of
 * entries.
 */
import { describe, expect, it } from 'vitest';
import type { Random } from '../../../src/common/lib/environment.js';
import { asIndex } from '../../../src/common/model/id-types.js';
import type { LogWrite, SnapshotMeta } from '../../../src/common/model/raft-log.js';
import type { LogStore } from '../../../src/server/storage/wal.js';
import {
  createRandom,
  createStoppingDisk,
  formatEntries,
  makeBatch,
  makeHardState,
  makeSnapshotMeta,
  openTestWal,
  settleAll,
} from '../../support/storage/wal-support.js';

interface Model {
  readonly base: number;
  readonly entries: readonly string[];
  readonly term: number;
}

const EMPTY: Model = { base: 0, entries: [], term: 0 };
const TINY_SEGMENTS = { segmentBytes: 3072, allocateBytes: 1024 };

const getLastIndex = (model: Model): number => model.base + model.entries.length;
const termAt = (model: Model, index: number): number =>
  Number(model.entries[index - model.base - 1]!.split(':')[1]);

interface Step {
  readonly after: Model;
  readonly perform: (log: LogStore) => Promise<void>;
}

function nextStep(model: Model, random: Random): Step {
  const choice = random.below(10);
  if (choice === 0 && model.entries.length > 0) return trimStep(model, random);
  if (choice === 1) return resetStep(model, random);
  return appendStep(model, { cut: choice === 2 && model.entries.length > 0, random });
}

function appendStep(model: Model, options: { cut: boolean; random: Random }): Step {
  const { random } = options;
  const retainedCount = options.cut ? random.below(model.entries.length) : model.entries.length;
  const term = Math.max(1, model.term + (options.cut ? 1 : random.below(2)));
  const first = model.base + retainedCount + 1;
  const added = makeBatch(first, 1 + random.below(random.below(4) === 0 ? 900 : 3), term);
  const entries = [...model.entries.slice(0, retainedCount), ...formatEntries([added])];
  const write: LogWrite = {
    ...(options.cut ? { truncateFrom: asIndex(first) } : {}),
    runs: [added],
    hardState: makeHardState(term),
  };
  return { after: { ...model, entries, term }, perform: (log) => log.append(write) };
}

function trimStep(model: Model, random: Random): Step {
  const index = model.base + 1 + random.below(model.entries.length);
  const snapshotMeta = makeSnapshotMeta(index, termAt(model, index));
  const entries = model.entries.slice(index - model.base);
  return { after: { ...model, base: index, entries }, perform: (log) => log.trim(snapshotMeta) };
}

function resetStep(model: Model, random: Random): Step {
  const index = getLastIndex(model) + 1 + random.below(5);
  const term = Math.max(1, model.term);
  const snapshotMeta: SnapshotMeta = makeSnapshotMeta(index, term);
  return {
    after: { ...model, base: index, entries: [] },
    perform: (log) => log.reset(snapshotMeta, `state-${index}`),
  };
}

/**
 * Runs random log operations, up to two at a time, until the simulated disk stops responding.
 * Returns every log state that recovery may validly produce: the last acknowledged one and all
 * later ones.
 */
async function runUntilStopped(log: LogStore, start: Model, random: Random): Promise<Model[]> {
  const models = [start];
  let acknowledged = 0;
  for (let i = 1; i <= 12; i++) {
    const step = nextStep(models.at(-1)!, random);
    models.push(step.after);
    const position = i;
    step.perform(log).then(
      () => {
        acknowledged = Math.max(acknowledged, position);
      },
      () => {},
    );
    if (random.below(3) > 0) await settleAll();
    if (acknowledged < i - 1) break;
  }
  await settleAll();
  return models.slice(acknowledged);
}

describe('the log after a power loss', () => {
  it.each([1, 2, 3, 4])(
    'after a power loss, the log has every acknowledged entry and no entry that was never written (seed %i)',
    async (seed) => {
      const random = createRandom(seed);
      const { disk, stopAfter } = createStoppingDisk();
      let model = EMPTY;
      for (let boot = 0; boot < 60; boot++) {
        stopAfter(Number.POSITIVE_INFINITY);
        const { log, recovered } = await openTestWal(disk, { ...TINY_SEGMENTS, random });
        expect(recovered.damage).toBe(undefined);
        stopAfter(1 + random.below(40));
        const possibleModels = await runUntilStopped(log, model, random);
        disk.crash(random);
        // Also simulate a power loss during recovery itself.
        stopAfter(random.below(20));
        void openTestWal(disk, { ...TINY_SEGMENTS, random }).catch(() => {});
        await settleAll();
        disk.crash(random);
        stopAfter(Number.POSITIVE_INFINITY);
        const recoveredLog = (await openTestWal(disk, { ...TINY_SEGMENTS, random })).recovered;
        disk.kill();
        expect(recoveredLog.damage).toBe(undefined);
        const actual = describeLog(
          recoveredLog.base.index,
          formatEntries(recoveredLog.runs),
          recoveredLog.hardState.term,
        );
        const models = possibleModels.map((candidate) =>
          describeLog(candidate.base, candidate.entries, candidate.term),
        );
        expect(models).toContain(actual);
        model = possibleModels[models.indexOf(actual)]!;
      }
    },
  );
});

describe('an unsynced frame left by a killed process', () => {
  it('a log write that was never synced is recovered completely or not at all, even if power fails during recovery', async () => {
    const outcomes = new Set<string>();
    for (let trial = 0; trial < 400; trial++) {
      const random = createRandom(trial);
      const { disk, stopAfter } = createStoppingDisk();
      const { log } = await openTestWal(disk, { random });
      stopAfter(1);
      void log.append({ runs: [makeBatch(1, 1200)] });
      await settleAll();
      disk.kill();
      stopAfter(trial % 25);
      void openTestWal(disk, { random }).catch(() => {});
      await settleAll();
      disk.crash(random);
      stopAfter(Number.POSITIVE_INFINITY);
      const { recovered } = await openTestWal(disk, { random });
      outcomes.add(`${recovered.damage} ${formatEntries(recovered.runs).length}`);
    }
    expect([...outcomes].sort()).toEqual(['undefined 0', 'undefined 1200']);
  });
});

describe('an unsynced segment left by a killed process', () => {
  it('a log segment that was never synced is recovered completely or not at all, even if power fails during recovery', async () => {
    const outcomes = new Set<string>();
    for (let trial = 0; trial < 900; trial++) {
      const random = createRandom(trial);
      const { disk, stopAfter } = createStoppingDisk();
      const { log } = await openTestWal(disk, { ...TINY_SEGMENTS, random });
      await log.append({ runs: [makeBatch(1, 800)], hardState: makeHardState(1) });
      stopAfter(trial % 12);
      void log.append({ runs: [makeBatch(801, 800)], hardState: makeHardState(2) }).catch(() => {});
      await settleAll();
      disk.kill();
      stopAfter(Math.floor(trial / 12) % 25);
      void openTestWal(disk, { ...TINY_SEGMENTS, random }).catch(() => {});
      await settleAll();
      disk.crash(random);
      stopAfter(Number.POSITIVE_INFINITY);
      const { recovered } = await openTestWal(disk, { ...TINY_SEGMENTS, random });
      outcomes.add(`${recovered.damage} ${formatEntries(recovered.runs).length}`);
    }
    expect([...outcomes].sort()).toEqual(['undefined 1600', 'undefined 800']);
  });
});

function describeLog(baseIndex: number, entries: readonly string[], term: number): string {
  return `base ${baseIndex} term ${term}: ${entries.join(' ')}`;
}
