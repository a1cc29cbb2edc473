/** The TTL of a check that members probe. It runs out only if no member reports a result. */
import type { Probe } from '../model/health-check.js';

/** Minimum TTL. It leaves time for a takeover even during a rolling restart. */
const PROBE_TTL_MS_MIN = 60_000;
/** Time for the members to notice that one of them has failed, and to elect a leader. */
const TAKEOVER_MS = 15_000;

/**
 * Returns the `ttlMs` for a check with this probe. It covers the probe that was lost with a failed
 * member, the takeover, and the first probe of the next member.
 */
export function probeTtlMs(probe: Pick<Probe, 'intervalMs' | 'timeoutMs'>): number {
  const cycleMs = probe.intervalMs + probe.timeoutMs;
  return Math.max(PROBE_TTL_MS_MIN, Math.ceil(2 * cycleMs + TAKEOVER_MS));
}
