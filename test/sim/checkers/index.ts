/**
 * All history checkers, one guarantee per file. Every test that runs a cluster calls
 * `checkHistory` at the end.
 */
import { acknowledged } from './acknowledged.js';
import { blackBox } from './black-box.js';
import { deadSessions } from './dead-sessions.js';
import { deadlines } from './deadlines.js';
import { ephemerals } from './ephemerals.js';
import { exactlyOnce } from './exactly-once.js';
import { fencing } from './fencing.js';
import type { Checker, History, Violation } from './history.js';
import { lostInTime } from './lost-in-time.js';
import { reads } from './reads.js';
import { realTime } from './real-time.js';
import { sequences } from './sequences.js';
import { sessionEnds } from './session-ends.js';
import { sessionOrder } from './session-order.js';
import { stateMachine } from './state-machine.js';
import { WATCH_CHECKERS } from './watches/index.js';

/** The checkers, each identified by its function name. */
export const CHECKERS: readonly Checker[] = [
  stateMachine,
  acknowledged,
  realTime,
  reads,
  blackBox,
  sessionOrder,
  exactlyOnce,
  ...WATCH_CHECKERS,
  sessionEnds,
  lostInTime,
  ephemerals,
  deadSessions,
  sequences,
  fencing,
  deadlines,
];

/** Runs all checkers. An empty result means that every externally observable guarantee held. */
export function checkHistory(history: History): readonly Violation[] {
  return CHECKERS.flatMap((checker) => checker(history));
}
