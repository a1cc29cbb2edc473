/**
 * Timeout for waiting on an event that must happen. It only detects hangs; benchmarks measure
 * speed.
 */
export const WAIT_TIMEOUT_MS = 30_000;

/**
 * Timeout of a test or a hook. The longest simulations take a minute on a busy machine, whose load
 * must not change the verdict.
 */
export const TEST_TIMEOUT_MS = 300_000;
