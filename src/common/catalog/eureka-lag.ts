/**
 * Estimates how late a client of Eureka's API sees a change. A member can measure only the poll
 * interval, but Spring's load balancer and Ribbon keep a second cache behind the polled list.
 */
import { EUREKA_PROPAGATION_MS } from '../model/limits.js';
import type { Polling } from '../model/reader-lag.js';

const DOCUMENTED_INTERVAL_MS = 10_000;
const DEFAULT_INTERVAL_MS = 30_000;
/**
 * A client that polls this rarely is assumed to have the default cache too. One with the
 * documented settings stays below this even if it misses a poll.
 */
const DEFAULT_INTERVAL_MS_MIN = 25_000;
/** Spring's default cache of 35 s, which outlasts Ribbon's, and 2 s for response latency. */
const DEFAULT_CACHE_MS = 37_000;

/** These programs call no instance from a cached list, unless a script around them does. */
const TOOL_PATTERN = /^(?:curl|wget|httpie|mozilla|prometheus|vm_promscrape|vmagent)\b/i;

export function toEurekaPolling(userAgent: string | undefined, connection?: object): Polling {
  const polling = { type: 'poll', protocol: 'Eureka', userAgent, connection } as const;
  return TOOL_PATTERN.test(userAgent ?? '') ? polling : { ...polling, estimateLagMs };
}

function estimateLagMs(intervalMs = DEFAULT_INTERVAL_MS): number {
  return intervalMs >= DEFAULT_INTERVAL_MS_MIN
    ? intervalMs + DEFAULT_CACHE_MS
    : EUREKA_PROPAGATION_MS + Math.max(0, intervalMs - DOCUMENTED_INTERVAL_MS);
}
