/**
 * Checks that a dead client's session expires in time once all faults have healed (guarantee S8,
 * I13).
 */
import type { Checker, SessionRecord } from './history.js';
import { getReplay } from './model/replay.js';
import { RATE_ERROR } from './session-ends.js';

/**
 * Time allowed for an election, the new leader's expiry timers, and the ticks until the expiry is
 * proposed.
 */
const SLACK_MS = 3_000;

export const deadSessions: Checker = (history) => {
  const { healedMs, endMs } = history;
  if (healedMs === undefined) return [];
  const { alive } = getReplay(history);
  return history.sessions.flatMap((session) => {
    const { client, session: id, timeoutMs } = session;
    if (!alive.has(id)) return [];
    const inactiveMs = endMs - Math.max(healedMs, getInactiveSinceMs(session));
    if (inactiveMs <= timeoutMs * (1 + RATE_ERROR) + SLACK_MS) return [];
    const text = `session ${id} of ${client} (timeout ${timeoutMs} ms) is still alive after ${inactiveMs} ms without a heartbeat`;
    return [{ rule: 'I13 dead sessions', text }];
  });
};

/**
 * Returns the time since which no client has kept the session alive, or Infinity if one still may.
 */
function getInactiveSinceMs({ diedMs, touches, endNotice }: SessionRecord): number {
  const goneAtMs = diedMs ?? (endNotice === undefined ? Infinity : endNotice.atMs);
  return touches.reduce((last, { sentMs }) => Math.max(last, sentMs), goneAtMs);
}
