/** Who watches services through a member, and whether what they know is current. */
import type { SessionId } from './ids.js';

/**
 * `current`: told of every change at once. `behind`: it does not keep up, and reads on later. `stale`: it was told that
 * no leader stands behind this member.
 */
export type CallerState = 'stale' | 'behind' | 'current';

export interface CallerCounts extends Readonly<Record<CallerState, number>> {
  /** Longest time that one of them has been behind; 0: none is. */
  readonly behindMs: number;
}

/** A connection that watches services through this member. */
export interface Caller {
  /** Who is behind the connection: its address, and what it has proven to be. */
  readonly identities: readonly string[];
  /** NO_SESSION: it speaks for none. */
  readonly session: SessionId;
  /** What it said of itself when it opened that session. */
  readonly label: string;
  readonly state: CallerState;
  readonly behindMs: number;
  /** The first few services that it watches. */
  readonly services: readonly string[];
  /** Watches of services. */
  readonly watches: number;
}

export interface CallersPage {
  readonly counts: CallerCounts;
  /** The worst off first, as many as were asked for. */
  readonly callers: readonly Caller[];
}
