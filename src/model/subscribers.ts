/**
 * Types that describe the clients that watch services through a member, and whether their views are
 * up to date.
 */
import type { SessionId } from './id-types.js';

/**
 * How up to date a subscriber is. `current`: it receives every change immediately. `behind`: it
 * cannot keep up and catches up later. `stale`: it was notified that its member has lost contact
 * with the leader.
 */
export type CallerState = 'stale' | 'behind' | 'current';

export interface CallerCounts extends Readonly<Record<CallerState, number>> {
  /** The longest time that any subscriber has been behind, in milliseconds. 0 if none is behind. */
  readonly behindMs: number;
}

/** A connection that watches services through this member. */
export interface Caller {
  /** The client's IP address and authenticated identities. */
  readonly identities: readonly string[];
  /** The session attached to the connection, or NO_SESSION if there is none. */
  readonly session: SessionId;
  /** The label that the client supplied when it opened its session. */
  readonly label: string;
  readonly state: CallerState;
  readonly behindMs: number;
  /** The first few services that it watches. */
  readonly services: readonly string[];
  /** The number of service watches on the connection. */
  readonly watches: number;
}

export interface CallersPage {
  readonly counts: CallerCounts;
  /** The subscribers, most out of date first, up to the requested limit. */
  readonly callers: readonly Caller[];
}
