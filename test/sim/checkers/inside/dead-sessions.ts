/**
 * A session that nobody keeps alive goes (I13): at the end none stands whose client last gave a sign of life, acknowledged
 * or not, longer ago than its timeout and what elections and ticks may add.
 */

import type { SessionInfo } from '../../../../src/model/session.js';
import type { Tree } from '../../../../src/state/state-machine.js';
import { RATE_ERROR } from '../../clock.js';
import type { Problem } from '../../parts.js';
import type { SessionRecord } from '../history.js';

/** An election, the countdowns of a new leader, and the ticks until an end is proposed. */
const SLACK_MS = 2_000;

export interface AtTheEnd {
  readonly nowMs: number;
  /** Before this, there was nobody to end a session. */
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

  /** Without a record: its client died before it was told that it has a session. */
  #check(
    { id, timeoutMs }: Pick<SessionInfo, 'id' | 'timeoutMs'>,
    record: SessionRecord | undefined,
    { nowMs, keptFromMs, attachedMs }: AtTheEnd,
  ): void {
    const isOver = record === undefined || record.told !== undefined;
    const goneMs = isOver ? 0 : (record.diedMs ?? nowMs);
    // A request for it may have been under way for long after its client was gone.
    const silentMs = nowMs - Math.max(goneMs, keptFromMs, attachedMs(id) ?? 0);
    if (silentMs > timeoutMs * (1 + RATE_ERROR) + SLACK_MS)
      this.#problem(`I13: session ${id} of ${record?.client} lives, nobody for ${silentMs} ms`);
  }
}
