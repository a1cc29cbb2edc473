/** The limits of a graceful shutdown. */

/**
 * Maximum time for which a draining server keeps an idle connection. Node.js offers this much by
 * default. A longer offer, such as Fastify's 72 s, would outlast the wait of a process manager.
 */
export const DRAIN_IDLE_MS_MAX = 5_000;
