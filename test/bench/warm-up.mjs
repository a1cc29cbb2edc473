/**
 * Both virtual machines compile as they go: figures of a system that is still getting faster are not its own. The slower the
 * machine, the longer that takes.
 */

/** So much more than ever before counts as rising. */
const RISE = 1.03;
const STEADY_SLICES = 2;
const SLICES_MAX = 15;
/** Of the time set for warming up. Slices of one second ended while both systems still had a fifth to gain: noise looked like the end. */
const SLICE_SHARE = 2 / 3;

/**
 * Loads a system in slices until figures stop rising, and answers the rate of the last. `load` makes one: it takes the seconds and
 * the rate of the one before, 0 at first, and answers its own.
 */
export async function untilSteady({ warmUpSeconds }, load) {
  let rate = 0;
  let best = 0;
  let steady = 0;
  for (let i = 0; i < SLICES_MAX && steady < STEADY_SLICES; i++) {
    rate = await load(warmUpSeconds * SLICE_SHARE, rate);
    steady = rate > best * RISE ? 0 : steady + 1;
    best = Math.max(best, rate);
  }
  return rate;
}
