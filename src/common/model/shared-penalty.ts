/**
 * The shared penalty, which every caller counts like the penalty for a failed call of its own. A
 * server gets it if its requests have stopped succeeding, or if it does not respond to a ping of its
 * member. A caller can only cause that ping, and only the server ends the penalty.
 *
 * It is kept in the members' memory and expires unless it is renewed. It is therefore no change of
 * an instance, and only the clients that ask for it receive it.
 */

/** The shortest wait that counts as overdue, and a member's wait for the response to a ping. */
export const OVERDUE_MS_MIN = 250;
/** A wait is overdue if it is this many times as long as the longest recent one. */
export const OVERDUE_FACTOR = 2;
/** A server's wait for a success starts with this request after its last success. */
export const FAILING_REQUESTS_MIN = 3;
/** The number of successes from which a server learns the use of its routes, and its errors. */
export const SUCCESS_SAMPLES = 100;
/** The longest time until a failing server admits a trial request, which shows if it has recovered. */
export const TRIAL_INTERVAL_MS_MAX = 15_000;
/** A penalty applies only among this many instances. One server may lack the capacity for two. */
export const PENALTY_INSTANCES_MIN = 3;
/** The interval of renewals, and of the rate limits for signals, pings and new penalties. */
export const PENALTY_INTERVAL_MS = 1_000;
/** The burst of those rate limits, and the number of intervals that a penalty lasts unrenewed. */
export const PENALTY_BURST = 5;

export const PENALTY_CAUSES = ['failing', 'unresponsive'] as const;
/** `failing`: its requests have stopped succeeding. `unresponsive`: it does not respond to a ping. */
export type PenaltyCause = (typeof PENALTY_CAUSES)[number];

export const PENALTY_STATES = ['none', ...PENALTY_CAUSES, 'half-open'] as const;
/** `half-open`: the server is failing, but callers do not avoid it until it has had a trial request. */
export type PenaltyState = (typeof PENALTY_STATES)[number];

/** What a server says about its requests. */
export type FailureSignal = 'failing' | 'half-open' | 'recovered';
/** `overdue` comes from a caller, and the others from the session that owns the instance. */
export type SignalKind = 'overdue' | 'responsive' | FailureSignal;

/** A client's statement about an instance. A member ignores one of an unknown kind. */
export interface InstanceSignal {
  readonly service: string;
  readonly id: string;
  readonly kind: SignalKind | (string & {});
}
