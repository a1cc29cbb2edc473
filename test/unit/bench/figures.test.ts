/**
 * Tests the benchmark's statistics and reporting on hand-made samples, so that published results
 * match what was measured.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { describeProfile } from '../../bench/profile.mjs';
import { describeFigures, writeMarkdown } from '../../bench/report.mjs';
import { median, summarize } from '../../bench/summary.mjs';

function sample(system: string, values: number[], overrides: object = {}) {
  const identity = { workload: 'w', case: 'c', unit: '/s', better: 'higher', system };
  const cost = { cpuSeconds: 1, residentMb: 100, longestPauseMs: 7 };
  const costs = [{ name: 'r1', isLeader: true, ...cost }];
  return {
    ...identity,
    values,
    details: { p50Ms: values[0] },
    seconds: 1,
    costs,
    notes: [],
    ...overrides,
  };
}

const RUN_INFO = {
  command: 'npm run bench --',
  date: '2026-01-01',
  node: '20.20.2',
  cores: 2,
  cpu: 'some processor',
  load: 0,
  versions: [],
};

test('the median is the middle value, or the mean of the two middle values', () => {
  expect(median([3, 1, 2])).toBe(2);
  expect(median([4, 1, 2, 3])).toBe(2.5);
});

test('the benchmark report summarizes repeated rounds as a median with its lowest and highest value', () => {
  const [summary] = summarize([
    sample('rollcall', [10]),
    sample('rollcall', [30]),
    sample('rollcall', [20]),
  ]);
  expect(summary?.systems.rollcall).toMatchObject({ median: 20, lowest: 10, highest: 30 });
  expect(summary?.systems.rollcall.details).toEqual({ p50Ms: 20 });
});

test.each([
  ['higher', 2],
  ['lower', 0.5],
])(
  'the benchmark ratio exceeds 1 only if Rollcall beats the other system, for a metric where %s is better',
  (better, ratio) => {
    const [summary] = summarize([
      sample('etcd', [10], { better }),
      sample('rollcall', [20], { better }),
    ]);
    expect(summary?.ratios.etcd.median).toBe(ratio);
    expect(Object.keys(summary?.systems)).toEqual(['rollcall', 'etcd']);
  },
);

test('ratios against other systems are computed per round, and the report shows their range', () => {
  const cases = summarize([
    sample('rollcall', [10], { round: 0 }),
    sample('zookeeper', [10], { round: 0 }),
    sample('etcd', [5], { round: 0 }),
    sample('rollcall', [60], { round: 1 }),
    sample('zookeeper', [20], { round: 1 }),
  ]);
  expect(cases[0]?.ratios.zookeeper).toMatchObject({ median: 2, lowest: 1, highest: 3 });
  const text = describeFigures({ cases, about: RUN_INFO });
  const [head, row] = text
    .split('\n\n')[1]
    .split('\n')
    .map((line) => line.split(/ {2,}/));
  expect(Object.fromEntries(head.map((name, i) => [name, row[i]]))).toMatchObject({
    'times better than zookeeper': '2.00 (1.00 – 3.00)',
    'times better than etcd': '2.00',
  });
});

test('the benchmark report flags a CPU-bound load generator and shows why a case failed', () => {
  const busy = sample('rollcall', [1], { generatorCpu: 0.97 });
  const failed = sample('etcd', [], { costs: [], notes: ['failed: gone'] });
  const cases = summarize([busy, failed]);
  const text = describeFigures({ cases, about: RUN_INFO });
  expect(text).toContain('the generator is the limit: it took 97 % of a core');
  expect(text).toContain('w, c, etcd: failed: gone');
  expect(cases[0]?.ratios).toEqual({});
});

test('writing benchmark results into a Markdown page replaces only the text between its begin and end comments', () => {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-figures-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = join(dir, 'page.md');
  writeFileSync(file, '# Title\n<!-- figures: begin -->\nold\n<!-- figures: end -->\nend\n');
  writeMarkdown(file, { cases: summarize([sample('rollcall', [1])]), about: RUN_INFO });
  const text = readFileSync(file, 'utf8');
  expect(text).toMatch(/^# Title\n<!-- figures: begin -->\n/);
  expect(text).toMatch(/<!-- figures: end -->\nend\n$/);
  expect(text).not.toContain('old');
  expect(text).toContain('| w | c | /s | 1.00 |');
});

test('a CPU profile is summarized within a time span, and idle samples do not count as work', () => {
  const frame = (functionName: string) => ({ functionName, url: '', lineNumber: 0 });
  const profile = {
    nodes: ['(idle)', 'early', 'within'].map((name, id) => ({ id, callFrame: frame(name) })),
    startTime: 0,
    samples: [1, 2, 0, 2],
    timeDeltas: [1000, 1000, 1000, 1000],
  };
  const text = describeProfile(profile, { fromMs: 1.5, toMs: 4 });
  expect(text).toContain('(67 %)');
  expect(text).toContain('100.0 %');
  expect(text).not.toContain('early');
});
