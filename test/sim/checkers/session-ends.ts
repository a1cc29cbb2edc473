/**
 * Checks that no session ends early (guarantee S2-S6, G1-G3, I11):
 *
 * - By expiry: not until its timeout has passed since the last acknowledged heartbeat was sent.
 * - By grace: only if the client closed its current connection, and not until the grace period has
 *   passed since then.
 * - By close or revocation: only if that was requested.
 *
 * It also checks that a client is notified of its session's end only if the session really has
 * ended.
 */
import type { Checker, History, SessionRecord, Violation } from './history.js';
import { getReplay, type Replay, type SessionEnd } from './model/replay.js';

const EARLY_END_RULE = 'I11 session end';
const FALSE_NOTIFICATION_RULE = 'S10 notified';
/**
 * Maximum relative drift of a clock from the history's reference time, given that any two clocks
 * differ by at most 5 %.
 */
export const RATE_ERROR = Math.sqrt(1.05) - 1;
/** Tolerance for comparing timestamps that have been rounded. */
export const ROUNDING_MS = 1;

export const sessionEnds: Checker = (history) => {
  const replay = getReplay(history);
  return history.sessions.flatMap((session) => {
    const end = replay.ended.get(session.session);
    const messages = [
      end && checkEnd(session, end, history),
      checkEndNotification(session, end, replay),
    ];
    return messages.flatMap((text) => text ?? []).map((text) => toViolation(session, text));
  });
};

function toViolation({ client, session }: SessionRecord, text: string): Violation {
  const rule = text.startsWith('was reported') ? FALSE_NOTIFICATION_RULE : EARLY_END_RULE;
  return { rule, text: `session ${session} of ${client} ${text}` };
}

function checkEnd(session: SessionRecord, end: SessionEnd, history: History): string | undefined {
  const atMs = end.appliedMs ?? getFirstObservedMs(end.revision, history);
  if (end.cause === 'expiry') return checkExpiry(session, atMs, end);
  if (end.cause === 'grace') return checkGrace(session, atMs, end);
  if (end.cause === 'close') return checkClose(session, atMs, history);
  return isRevoked(session.session, history) ? undefined : 'was revoked without a revoke request';
}

/**
 * Returns when a client first observed a revision. That is an upper bound on when it was applied,
 * so an end that is early by this time is certainly early.
 */
function getFirstObservedMs(revision: number, { watches, endMs }: History): number {
  let first = endMs;
  for (const { items } of watches)
    for (const item of items)
      if (item.type === 'events' && item.batch.revision === revision && item.atMs < first)
        first = item.atMs;
  return first;
}

/**
 * Checks a session expiry. A heartbeat that was sent after the session ended must not have been
 * acknowledged.
 */
function checkExpiry(
  { touches, timeoutMs }: SessionRecord,
  atMs: number,
  { appliedMs }: SessionEnd,
): string | undefined {
  const lastTouchSentMs = touches.reduce((sentMs, touch) => Math.max(sentMs, touch.sentMs), 0);
  if (lastTouchSentMs > atMs && appliedMs === undefined) return undefined;
  if (lastTouchSentMs > atMs)
    return `had a heartbeat acknowledged that was sent at ${lastTouchSentMs}, after it ended at ${atMs}`;
  const livedMs = atMs - lastTouchSentMs;
  if (livedMs >= timeoutMs / (1 + RATE_ERROR) - ROUNDING_MS) return undefined;
  return `(${timeoutMs} ms) expired only ${livedMs.toFixed(1)} ms after an acknowledged heartbeat`;
}

function checkGrace(
  { closes, graceMs }: SessionRecord,
  atMs: number,
  { epoch }: SessionEnd,
): string | undefined {
  if (graceMs === 0) return 'ended by grace expiry, but has no grace period';
  const matchingCloses = closes.filter(
    (close) => epoch === 0 || close.epoch === 0 || close.epoch === epoch,
  );
  const first = matchingCloses.reduce(
    (earliest, close) => Math.min(earliest, close.atMs),
    Infinity,
  );
  const sinceCloseMs = atMs - first;
  if (sinceCloseMs >= graceMs / (1 + RATE_ERROR) - ROUNDING_MS) return undefined;
  if (sinceCloseMs < 0)
    return `ended by grace expiry, but its client never closed the connection of attach epoch ${epoch}`;
  return `(grace ${graceMs} ms) ended only ${sinceCloseMs.toFixed(1)} ms after its client closed the connection`;
}

function checkClose(
  { session, closeRequestedMs }: SessionRecord,
  atMs: number,
  { operations }: History,
): string | undefined {
  const wasRequested =
    (closeRequestedMs !== undefined && closeRequestedMs <= atMs) ||
    operations.some(
      ({ request, session: operationSession }) =>
        operationSession === session &&
        request.type === 'change' &&
        request.body.kind === 'closeSession',
    );
  return wasRequested ? undefined : 'was closed without a close request';
}

function isRevoked(session: number, { operations, truth }: History): boolean {
  const bodies = truth.entries?.map(({ body }) => body) ?? [];
  for (const { request } of operations) if (request.type === 'change') bodies.push(request.body);
  return bodies.some((body) => body.kind === 'revokeSession' && body.session === session);
}

function checkEndNotification(
  { session, endNotice }: SessionRecord,
  end: SessionEnd | undefined,
  { alive }: Replay,
): string | undefined {
  if (endNotice === undefined) return undefined;
  if (end === undefined)
    return alive.has(session)
      ? `was reported as ended (${endNotice.cause}), but is alive at the end of the run`
      : undefined;
  const { appliedMs } = end;
  if (appliedMs === undefined || appliedMs <= endNotice.atMs) return undefined;
  return `was reported as ended (${endNotice.cause}) at ${endNotice.atMs}, but ended only at ${appliedMs}`;
}
