/**
 * Checks guarantee S13: a client must consider its session LOST before any other client can observe
 * the expiry, unless it has died by then. Clients that do not track their session state are not
 * checked.
 */
import type { Checker, History, SessionRecord } from './history.js';
import { getReplay, type SessionEnd } from './model/replay.js';

/** Time that a resumed process needs to run its overdue timers and read its pending messages. */
const RESUME_GRACE_MS = 200;

export const lostInTime: Checker = (history) => {
  const { ended } = getReplay(history);
  return history.sessions.flatMap((session) => {
    const end = ended.get(session.session);
    const violation = end?.cause === 'expiry' ? findViolation(session, end, history) : undefined;
    const text = `session ${session.session} of ${session.client} ${violation}`;
    return violation === undefined ? [] : [{ rule: 'S13 lost in time', text }];
  });
};

function findViolation(
  session: SessionRecord,
  { revision, appliedMs }: SessionEnd,
  history: History,
): string | undefined {
  const { states, endNotice, diedMs, closeRequestedMs } = session;
  const atMs = appliedMs ?? getFirstObservedMs(revision, history);
  if (atMs === undefined || states.length === 0) return undefined;
  const dueMs = getAwarenessDeadline(atMs, session);
  if ((diedMs ?? Infinity) <= dueMs) return undefined;
  // A session of registrations reports that it may have expired, instead of being given up.
  if (states.findLast((change) => change.atMs <= dueMs)?.state === 'OVERDUE') return undefined;
  const lost = states.find(({ state }) => state === 'LOST');
  const awareAtMs = Math.min(lost?.atMs ?? Infinity, endNotice?.atMs ?? Infinity);
  // A client that asked to close its session no longer relies on it.
  if (Math.min(awareAtMs, closeRequestedMs ?? Infinity) <= dueMs) return undefined;
  return `expired at ${atMs.toFixed(1)}, but its client noticed only at ${awareAtMs.toFixed(1)}`;
}

/**
 * Returns the time by which the client must have noticed. If it was paused then, it gets a grace
 * period after it resumes.
 */
function getAwarenessDeadline(atMs: number, { pauses = [] }: SessionRecord): number {
  const pause = pauses.find(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs + RESUME_GRACE_MS);
  return pause === undefined ? atMs : pause.toMs + RESUME_GRACE_MS;
}

/**
 * Returns when a client first observed a revision. It is the fallback when the time at which the
 * revision was applied is unknown.
 */
function getFirstObservedMs(revision: number, { watches }: History): number | undefined {
  let first: number | undefined;
  for (const { items } of watches)
    for (const item of items)
      if (item.type === 'events' && item.batch.revision === revision)
        first = Math.min(first ?? Infinity, item.atMs);
  return first;
}
