/**
 * A client believes its session LOST before anybody could see it expired (contract S13), unless it did not live to
 * see that. Clients that keep no such belief are not asked.
 */
import type { Checker, History, SessionRecord } from './history.js';
import { replayOf, type SessionEnd } from './model/replay.js';

/** A process that goes on has its timers and its mail to see to. */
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
  // Who wanted it ended does not act on it.
  if (Math.min(knewMs, closeRequestedMs ?? Infinity) <= dueMs) return undefined;
  return `expired at ${atMs.toFixed(1)}, and believed so at ${knewMs.toFixed(1)}`;
}

/** When it could know: after it stood still, everything has to reach it first. */
function awakeMs(atMs: number, { pauses = [] }: SessionRecord): number {
  const still = pauses.find(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs + WAKING_MS);
  return still === undefined ? atMs : still.toMs + WAKING_MS;
}

/** By a client; only where its own time is not known. */
function seenMs(revision: number, { watches }: History): number | undefined {
  let first: number | undefined;
  for (const { items } of watches)
    for (const item of items)
      if (item.type === 'events' && item.batch.revision === revision)
        first = Math.min(first ?? Infinity, item.atMs);
  return first;
}
