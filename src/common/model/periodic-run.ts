/**
 * The record of a job that runs once in each period, and the rule that decides whether it is due. All
 * times are those of the cluster's leader, so the callers' clocks do not matter.
 *
 * The first run fixes the schedule, which so follows the callers' own, in any time zone. A period
 * begins a tenth before its scheduled time, so that callers who come at that time, a little early or
 * late, fall into the same period. The first run may have been by hand, so an early second run corrects
 * the schedule. Later ones do not move it, so it never drifts.
 */
import { childPath } from './path.js';

/** The persistent child of a lock that has the record. Its name sorts after Curator's contenders. */
export const LAST_RUN_NAME = '_last-run';
/** A run takes a few writes, so a shorter period could not be kept. */
export const PERIOD_MS_MIN = 1_000;

const EARLY_FRACTION = 0.1;

export interface RunRecord {
  /** The scheduled time of the run's period, in Unix milliseconds. */
  readonly scheduledAt: number;
  /** When the run's client joined the lock's queue. */
  readonly requestedAt: number;
  readonly fencingToken: number;
  /** The label of the client. */
  readonly client: string;
  /** `started` stays if the process dies or loses the lock. */
  readonly result: 'started' | 'succeeded' | 'failed' | 'interrupted';
  /** The code or name of the error of a failed run. Its message could contain secrets. */
  readonly error?: string | undefined;
  /** Set when the run ends. Until then, it is the modification time of the node. */
  readonly startedAt?: number | undefined;
}

export interface RunRequest {
  readonly requestedAt: number;
  readonly periodMs: number;
  /** If true, only a run that has succeeded uses up its period. */
  readonly retryFailed: boolean;
}

export function getLastRunPath(lockPath: string): string {
  return childPath(lockPath, LAST_RUN_NAME);
}

/** Returns undefined for data that is not a record, which then counts as no run. */
export function parseRunRecord(data: Uint8Array): RunRecord | undefined {
  try {
    const record: RunRecord = JSON.parse(new TextDecoder().decode(data));
    const numbers = [record.scheduledAt, record.requestedAt, record.startedAt ?? 0];
    const texts = [record.client, record.result, record.error ?? ''];
    const isValid = numbers.every(isTime) && texts.every((text) => typeof text === 'string');
    return isValid ? record : undefined;
  } catch {
    return undefined;
  }
}

const isTime = (ms: number): boolean => Number.isInteger(ms) && ms >= 0 && ms < 1e15;

/** Returns the scheduled time of the run that is due, or undefined if the period has had its run. */
export function planRun(
  last: RunRecord | undefined,
  { requestedAt, periodMs, retryFailed }: RunRequest,
): number | undefined {
  // A record from a clock that was far ahead would stop the job until that time has come.
  if (last === undefined || last.requestedAt > requestedAt + periodMs) return requestedAt;
  const earlyMs = Math.floor(periodMs * EARLY_FRACTION);
  const periods = Math.floor((requestedAt - last.scheduledAt + earlyMs) / periodMs);
  if (periods < 1) return retryFailed && last.result !== 'succeeded' ? last.scheduledAt : undefined;
  const scheduledAt = last.scheduledAt + periods * periodMs;
  // Callers that come at the very start of a period would sometimes miss it. The added millisecond
  // marks the schedule as corrected, because a caller that polls is always early.
  if (requestedAt < scheduledAt && last.scheduledAt === last.requestedAt) return requestedAt + 1;
  // A run at the very end of a period begins a new schedule, or the next could follow within seconds.
  return requestedAt - scheduledAt >= periodMs - 2 * earlyMs ? requestedAt : scheduledAt;
}
