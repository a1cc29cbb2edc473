/** Workers of all languages share 64 keys while they and the leader are killed. */
import { beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { findOverlaps, listRunningKeys } from '../../support/sdks/key-history.js';
import {
  buildSdks,
  describeMissingTools,
  LANGUAGES,
  type Language,
} from '../../support/sdks/languages.js';
import { eventually, type Handle, SdkProgram } from '../../support/sdks/program.js';
import { COMPILE_TIMEOUT_MS } from '../../support/system/languages.js';

const KEYS = Array.from({ length: 64 }, (_, i) => `shard-${i}`);

beforeAll(buildSdks, COMPILE_TIMEOUT_MS);

test('no key has two owners, and every key finds one', async (context) => {
  skipIfMissing(context, describeMissingTools(...LANGUAGES));
  const cluster = await ProcessCluster.start();
  const all: Handle[] = [];
  const live = new Set<Handle>();
  const killedAt = new Map<Handle, number>();
  const start = async (language: Language) => {
    const program = await SdkProgram.start(context, language, cluster);
    const worker = await program.open('share', { path: '/groups/workers', keys: KEYS });
    all.push(worker);
    live.add(worker);
    return worker;
  };
  const kill = async (worker: Handle) => {
    live.delete(worker);
    await worker.program.kill();
    killedAt.set(worker, Date.now());
  };
  const findOldest = (language: Language) =>
    live.values().find(({ program }) => program.language === language)!;
  const untilBalanced = () =>
    eventually(() => {
      const lists = [...live].map(listRunningKeys);
      expect(lists.flat().sort()).toEqual(KEYS.toSorted());
      const counts = lists.map(({ length }) => length);
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
    }, 60_000);

  await Promise.all([...LANGUAGES, ...LANGUAGES].map(start));
  await untilBalanced();
  for (const language of LANGUAGES) {
    await kill(findOldest(language));
    // One successor dies as soon as it has a key, and the leader while keys move to the next.
    const crashing = await start(language);
    await crashing.until('start');
    await kill(crashing);
    const leader = await cluster.untilLeader();
    await start(language);
    await cluster.restart(leader);
    await untilBalanced();
  }
  for (const language of LANGUAGES) {
    const leaving = findOldest(language);
    live.delete(leaving);
    await Promise.all([leaving.program.end(), start(language)]);
  }
  await untilBalanced();
  await Promise.all([...live].map(({ program }) => program.end()));
  expect(findOverlaps(all, killedAt)).toEqual([]);
  expect(all.flatMap((worker) => worker.filter('start')).length).toBeGreaterThan(2 * KEYS.length);
});

test('the check finds an early start, a reused token and a run that never stops', () => {
  const run = (fencingToken: number, from: number, until?: number) => ({
    program: { language: 'node' },
    events: [
      { event: 'start', key: 'a', fencingToken, at: from },
      ...(until === undefined ? [] : [{ event: 'stop', key: 'a', fencingToken, at: until }]),
    ],
  });
  expect(findOverlaps([run(1, 0, 10), run(2, 10)])).toEqual([]);
  for (const runs of [
    [run(1, 0, 10), run(2, 9)],
    [run(1, 0, 10), run(1, 11)],
    [run(1, 0), run(2, 99)],
  ])
    expect(findOverlaps(runs)).toHaveLength(1);
});
