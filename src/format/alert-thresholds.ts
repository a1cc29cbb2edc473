/**
 * When the calls to a service are slow enough to report. `RollcallServiceSlow` in
 * `cluster/prometheus/rollcall.rules.yaml` has the same thresholds.
 */

export interface CallsSeen {
  readonly perSecond: number;
  readonly p99Ms: number;
}

/** Below a second nobody has to get up… */
export const SLOW_MS = 1_000;
/** …and what takes long every day is as it is to be. */
export const SLOW_TIMES_USUAL = 3;
export const SLOW_PER_SECOND = 2;

/** `usualP99Ms`: the median of its p99 over as long as is known. */
export function isSlow({ perSecond, p99Ms }: CallsSeen, usualP99Ms: number): boolean {
  return p99Ms > SLOW_MS && p99Ms > SLOW_TIMES_USUAL * usualP99Ms && perSecond >= SLOW_PER_SECOND;
}
