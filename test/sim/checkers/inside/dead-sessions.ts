/**
 * Checks that abandoned sessions expire (I13). At the end of a run, no session may exist whose last
 * heartbeat, acknowledged or not, is older than its timeout plus the time that elections and ticks
 * may add.
 */

import type { SessionInfo } from '../../../../src/common/model/session.js';
import type { Tree } from '../../../../src/server/state/state-machine.js';
import { RATE_ERROR } from '../../clock.js';
import type { ReportViolation } from '../../interfaces.js';
import type { SessionRecord } from '../history.js';

/**
 * Time allowed for an election, the new leader's expiry timers, and the ticks until the expiry is
 * proposed.
 */
const SLACK_MS = 2_000;

export interface FinalState {
  readonly nowMs: number;
  /** The time from which the cluster was able to expire sessions. */
  readonly leaderAvailableFromMs: number;
  readonly sessions: readonly SessionRecord[];
  attachedMs(session: number): number | undefined;
}

export class DeadSessionChecker {
  readonly #reportViolation: ReportViolation;

  constructor(reportViolation: ReportViolation) {
    this.#reportViolation = reportViolation;
  }

  checkFinalState(tree: Pick<Tree, 'sessions'>, finalState: FinalState): void {
    const recordsById = new Map(finalState.sessions.map((record) => [record.session, record]));
    for (const session of tree.sessions())
      this.#check(session, recordsById.get(session.id), finalState);
  }

  /**
   * Checks one session. It has no record if its client died before learning that the session was
   * opened.
   */
  #check(
    { id, timeoutMs }: Pick<SessionInfo, 'id' | 'timeoutMs'>,
    record: SessionRecord | undefined,
    { nowMs, leaderAvailableFromMs, attachedMs }: FinalState,
  ): void {
    const isAbandoned = record === undefined || record.endNotice !== undefined;
    const goneMs = isAbandoned ? 0 : (record.diedMs ?? nowMs);
    // An attach request may have been in flight long after its client died.
    const inactiveMs = nowMs - Math.max(goneMs, leaderAvailableFromMs, attachedMs(id) ?? 0);
    if (inactiveMs > timeoutMs * (1 + RATE_ERROR) + SLACK_MS)
      this.#reportViolation(
        `I13: session ${id} of ${record?.client} lives after ${inactiveMs} ms without a heartbeat`,
      );
  }
}
