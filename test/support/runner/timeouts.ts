/**
 * Timeout for waiting on an event that must happen. It only detects hangs; benchmarks measure
 * speed.
 */
export const WAIT_TIMEOUT_MS = 30_000;
