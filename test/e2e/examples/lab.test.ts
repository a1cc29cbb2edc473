/**
 * Runs a small version of the load-balancing benchmark (the lab). Checks that it runs to the end,
 * that its table is complete, and that no idempotent request fails when a server is killed.
 * Performance is not checked, because other tests share the machine.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';

const SCRIPTS = fileURLToPath(new URL('../../bench/lab/', import.meta.url));
const run = (script: string, ...args: readonly string[]) =>
  promisify(execFile)(process.execPath, [join(SCRIPTS, script), ...args]);

function createTempDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-lab-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

interface Result {
  readonly contender: string;
  readonly requests: number;
  readonly failed: number;
  /** Number of failures for each failure reason. */
  readonly reasons: Record<string, number>;
  readonly p99: number;
  readonly spread: number;
  readonly leaveMs: number | null;
}

test('the load-balancing benchmark prints a complete table, and p2c fails no idempotent request when a server is killed', async () => {
  const dir = createTempDir();
  const json = join(dir, 'lab.json');
  const selectionFlags = ['--policies', 'p2c,round-robin', '--scenarios', 'killed'];
  const sizeFlags = ['--rate', '100', '--seconds', '4', '--servers', '3'];
  const { stdout } = await run(
    'main.mjs',
    ...selectionFlags,
    ...sizeFlags,
    '--no-build',
    '--json',
    json,
  );

  const { results } = JSON.parse(readFileSync(json, 'utf8')) as { results: Result[] };
  expect(results.map(({ contender }) => contender)).toEqual(['p2c', 'round-robin']);
  for (const { requests, p99, spread, leaveMs } of results) {
    expect(requests).toBeGreaterThan(300);
    expect(p99).toBeGreaterThan(5);
    expect(spread).toBeGreaterThanOrEqual(1);
    expect(leaveMs).not.toBeNull();
  }
  const [header, ...rows] = stdout.split('\n').slice(1, 4);
  const columns = (line: string) => line.trim().split(/ {2,}/).length;
  expect(rows.map((row) => row.trim().split(' ')[0])).toEqual(['p2c', 'round-robin']);
  for (const row of rows) expect(columns(row)).toBe(columns(header!));
  expect(results[0]).toMatchObject({ failed: 0, reasons: {} });

  await run('pictures.mjs', json, '--contender', 'p2c', '--out', dir);
  const svg = readFileSync(join(dir, 'killed.svg'), 'utf8');
  expect(svg.match(/<polyline /g)?.length).toBeGreaterThanOrEqual(6);
  expect(svg).not.toMatch(/NaN|undefined|null|Infinity/);
});

test.each([
  [['--policies', 'best'], /--policies: best is none of/],
  [['--scenarios', 'p2c'], /--scenarios: p2c is none of/],
  [['--rate', 'fast'], /--rate must be a whole number from 10/],
  [['--servers', '101'], /--servers: at most 100/],
  [['--speed', '1'], /Unknown option '--speed'/],
])(
  'the load-balancing benchmark rejects arguments %j before it starts anything',
  async (args, message) => {
    await expect(run('main.mjs', ...args)).rejects.toMatchObject({
      code: 1,
      stderr: expect.stringMatching(message),
    });
  },
);
