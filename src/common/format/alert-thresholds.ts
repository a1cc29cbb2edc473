/**
 * Thresholds for reporting a service's calls as slow. The `RollcallServiceSlow` alert in
 * `cluster/prometheus/rollcall.rules.yaml` uses the same values.
 */

export interface LatencyStats {
  readonly perSecond: number;
  readonly p99Ms: number;
}

/** A service is reported as slow only if its p99 latency exceeds this many milliseconds. */
export const SLOW_MS = 1_000;
/**
 * A service is reported as slow only if its p99 latency exceeds its usual p99 by this factor, so
 * that a service that is always slow is not reported.
 */
export const SLOW_BASELINE_FACTOR = 3;
export const SLOW_MIN_REQUEST_RATE = 2;

/**
 * Returns whether a service's calls are slow. `baselineP99Ms` is the median of its p99 over the
 * available history.
 */
export function isSlow({ perSecond, p99Ms }: LatencyStats, baselineP99Ms: number): boolean {
  return (
    p99Ms > SLOW_MS &&
    p99Ms > SLOW_BASELINE_FACTOR * baselineP99Ms &&
    perSecond >= SLOW_MIN_REQUEST_RATE
  );
}
