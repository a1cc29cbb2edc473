/**
 * Checks that every log entry produced the outcome and events that the contract specifies, and that
 * the final state matches them (guarantee C2, X1, X2).
 */
import type { Checker } from './history.js';
import { getReplay } from './model/replay.js';

export const stateMachine: Checker = (history) => getReplay(history).violations;
