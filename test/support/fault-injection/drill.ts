/**
 * Helpers for failure drills. A drill runs briefly as part of the tests, and at full length under
 * `node test/tools/drill.mjs`, which sets a file for its measurements. Measurements are reported
 * but not asserted: they show how fast, while the tests check correctness.
 */
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const MEASUREMENTS_FILE = process.env.ROLLCALL_DRILL_FIGURES;

export const isFullLength = MEASUREMENTS_FILE !== undefined;

/** Returns `full` in a full-length drill, and `short` in a normal test run. */
export function scaled(short: number, full: number): number {
  return isFullLength ? full : short;
}

/**
 * The random seed of the drill. Set ROLLCALL_DRILL_SEED to the seed that an earlier run printed to
 * reproduce that run.
 */
export const seed = Number(process.env.ROLLCALL_DRILL_SEED ?? 1);

export function recordMeasurement(name: string, value: string | number): void {
  if (MEASUREMENTS_FILE === undefined) return;
  appendFileSync(MEASUREMENTS_FILE, `${JSON.stringify({ name, value })}\n`);
}

export function printProgress(text: string): void {
  if (isFullLength) process.stderr.write(`${text}\n`);
}

export const formatSeconds = (ms: number): string => `${(ms / 1000).toFixed(3)} s`;

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  if (sorted.length % 2 === 1) return sorted[middle]!;
  return (sorted[middle - 1]! + sorted[middle]!) / 2;
}

export function summarizeDurations(values: readonly number[]): string {
  return `median ${formatSeconds(median(values))}, worst ${formatSeconds(Math.max(...values))}`;
}

const POLL_MS = 25;

/** Polls `check` and resolves with its first result that is neither undefined nor false. */
export async function until<T>(
  check: () => T | Promise<T>,
  description: string,
  timeoutMs = 20_000,
  pollMs = POLL_MS,
): Promise<Exclude<T, undefined | false>> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const result = await check();
    if (result !== undefined && result !== false) return result as Exclude<T, undefined | false>;
    if (performance.now() > deadline)
      throw new Error(`timed out after ${timeoutMs} ms waiting for: ${description}`);
    await sleep(pollMs);
  }
}
