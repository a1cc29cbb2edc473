/**
 * Checks contract S13: a client must consider its session LOST before any other client can observe
 * the expiry, unless it has died by then. Clients that do not track their session state are not
 * checked.
 */
import type { Checker, History, SessionRecord } from './history.js';
import { replayOf, type SessionEnd } from './model/replay.js';

/** Time that a resumed process needs to run its overdue timers and read its pending messages. */
const WAKING_MS = 200;

export const lostInTime: Checker = (history) => {
  const { ended } = replayOf(history);
  return history.sessions.flatMap((session) => {
    const end = ended.get(session.session);
    const problem = end?.cause === 'expiry' ? problemOf(session, end, history) : undefined;
    const text = `session ${session.session} of ${session.client} ${problem}`;
    return problem === undefined ? [] : [{ rule: 'S13 lost in time', text }];
  });
};

function problemOf(
  session: SessionRecord,
  { revision, appliedMs }: SessionEnd,
  history: History,
): string | undefined {
  const { states, endNotice, diedMs, closeRequestedMs } = session;
  const atMs = appliedMs ?? seenMs(revision, history);
  if (atMs === undefined || states.length === 0) return undefined;
  const dueMs = awakeMs(atMs, session);
  if ((diedMs ?? Infinity) <= dueMs) return undefined;
  const lost = states.find(({ state }) => state === 'LOST');
  const knewMs = Math.min(lost?.atMs ?? Infinity, endNotice?.atMs ?? Infinity);
  // A client that asked to close its session no longer relies on it.
  if (Math.min(knewMs, closeRequestedMs ?? Infinity) <= dueMs) return undefined;
  return `expired at ${atMs.toFixed(1)}, but its client noticed only at ${knewMs.toFixed(1)}`;
}

/**
 * Returns the time by which the client must have noticed. If it was paused then, it gets a grace
 * period after it resumes.
 */
function awakeMs(atMs: number, { pauses = [] }: SessionRecord): number {
  const still = pauses.find(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs + WAKING_MS);
  return still === undefined ? atMs : still.toMs + WAKING_MS;
}

/**
 * Returns when a client first observed a revision. It is the fallback when the time at which the
 * revision was applied is unknown.
 */
function seenMs(revision: number, { watches }: History): number | undefined {
  let first: number | undefined;
  for (const { items } of watches)
    for (const item of items)
      if (item.type === 'events' && item.batch.revision === revision)
        first = Math.min(first ?? Infinity, item.atMs);
  return first;
}
