/**
 * The CPU cost model of simulated members. Work is counted in units of one client heartbeat with
 * its response. It takes no time until a scenario sets the duration of a unit.
 */

/**
 * A simulated client costs as much as this many real ones, so that a small fleet loads the members
 * like a large one.
 */
export const CLIENT_SCALE = 12;

/** With its call, its handshake messages and its close, a connection costs about 15 heartbeats. */
export const COSTS = {
  accept: 11,
  /** A connection that its client reset in the accept queue. It gets no handshake. */
  discard: 2,
  call: 1,
  /** A packet from or to a client. */
  message: 0.5,
  /** A frame from or to a peer. Their number does not grow with the number of clients. */
  peerFrame: 0.5 / CLIENT_SCALE,
} as const;

/** The CPU of one machine. Its counters continue across restarts of the member. */
export class Cpu {
  unitMs = 0;
  usedUnits = 0;
}
