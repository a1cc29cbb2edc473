/**
 * Checks that abandoned sessions expire (I13). At the end of a run, no session may exist whose last
 * heartbeat, acknowledged or not, is older than its timeout plus the time that elections and ticks
 * may add.
 */

import type { SessionInfo } from '../../../../src/model/session.js';
import type { Tree } from '../../../../src/state/state-machine.js';
import { RATE_ERROR } from '../../clock.js';
import type { Problem } from '../../parts.js';
import type { SessionRecord } from '../history.js';

/**
 * Time allowed for an election, the new leader's expiry timers, and the ticks until the expiry is
 * proposed.
 */
const SLACK_MS = 2_000;

export interface AtTheEnd {
  readonly nowMs: number;
  /** The time from which the cluster was able to expire sessions. */
  readonly keptFromMs: number;
  readonly sessions: readonly SessionRecord[];
  attachedMs(session: number): number | undefined;
}

export class DeadSessions {
  readonly #problem: Problem;

  constructor(problem: Problem) {
    this.#problem = problem;
  }

  final(tree: Pick<Tree, 'sessions'>, end: AtTheEnd): void {
    const known = new Map(end.sessions.map((record) => [record.session, record]));
    for (const session of tree.sessions()) this.#check(session, known.get(session.id), end);
  }

  /**
   * Checks one session. It has no record if its client died before learning that the session was
   * opened.
   */
  #check(
    { id, timeoutMs }: Pick<SessionInfo, 'id' | 'timeoutMs'>,
    record: SessionRecord | undefined,
    { nowMs, keptFromMs, attachedMs }: AtTheEnd,
  ): void {
    const isOver = record === undefined || record.told !== undefined;
    const goneMs = isOver ? 0 : (record.diedMs ?? nowMs);
    // An attach request may have been in flight long after its client died.
    const silentMs = nowMs - Math.max(goneMs, keptFromMs, attachedMs(id) ?? 0);
    if (silentMs > timeoutMs * (1 + RATE_ERROR) + SLACK_MS)
      this.#problem(`I13: session ${id} of ${record?.client} lives after ${silentMs} ms without a heartbeat`);
  }
}
