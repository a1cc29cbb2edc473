/**
 * Warm-up for benchmarks. V8 and the JVM both compile just in time, so a system that is still
 * speeding up gives misleading results. Warm-up takes longer on slower machines.
 */

/** A slice counts as an improvement if its rate exceeds the best so far by this factor. */
const IMPROVEMENT_FACTOR = 1.03;
const STEADY_SLICES = 2;
const SLICES_MAX = 15;
/**
 * Length of a slice as a fraction of `warmUpSeconds`. With one-second slices, noise ended the
 * warm-up while both systems still had 20 % to gain.
 */
const SLICE_SHARE = 2 / 3;

/**
 * Applies load in slices until the rate stops rising, and returns the last rate. `load` runs one
 * slice: it receives the duration in seconds and the previous rate (0 at first), and returns the
 * new rate.
 */
export async function untilSteady({ warmUpSeconds }, load) {
  let rate = 0;
  let best = 0;
  let steadySlices = 0;
  for (let i = 0; i < SLICES_MAX && steadySlices < STEADY_SLICES; i++) {
    rate = await load(warmUpSeconds * SLICE_SHARE, rate);
    steadySlices = rate > best * IMPROVEMENT_FACTOR ? 0 : steadySlices + 1;
    best = Math.max(best, rate);
  }
  return rate;
}
