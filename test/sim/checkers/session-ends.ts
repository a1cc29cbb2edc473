/**
 * Checks that no session ends early (contract S2-S6, G1-G3, I11):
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
import { type Replay, replayOf, type SessionEnd } from './model/replay.js';

const EARLY = 'I11 session end';
const TOLD = 'S10 told';
/**
 * Maximum relative drift of a clock from the history's reference time, given that any two clocks
 * differ by at most 5 %.
 */
export const RATE_ERROR = Math.sqrt(1.05) - 1;
/** Tolerance for comparing timestamps that have been rounded. */
export const ROUNDING_MS = 1;

export const sessionEnds: Checker = (history) => {
  const replay = replayOf(history);
  return history.sessions.flatMap((session) => {
    const end = replay.ended.get(session.session);
    const problems = [end && endProblem(session, end, history), toldProblem(session, end, replay)];
    return problems.flatMap((text) => text ?? []).map((text) => violation(session, text));
  });
};

function violation({ client, session }: SessionRecord, text: string): Violation {
  const rule = text.startsWith('was reported') ? TOLD : EARLY;
  return { rule, text: `session ${session} of ${client} ${text}` };
}

function endProblem(session: SessionRecord, end: SessionEnd, history: History): string | undefined {
  const atMs = end.appliedMs ?? firstSeenMs(end.revision, history);
  if (end.cause === 'expiry') return expiryProblem(session, atMs, end);
  if (end.cause === 'grace') return graceProblem(session, atMs, end);
  if (end.cause === 'close') return closeProblem(session, atMs, history);
  return isRevoked(session.session, history) ? undefined : 'was revoked without a revoke request';
}

/**
 * Returns when a client first observed a revision. That is an upper bound on when it was applied,
 * so an end that is early by this time is certainly early.
 */
function firstSeenMs(revision: number, { watches, endMs }: History): number {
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
function expiryProblem(
  { touches, timeoutMs }: SessionRecord,
  atMs: number,
  { appliedMs }: SessionEnd,
): string | undefined {
  const newest = touches.reduce((sentMs, touch) => Math.max(sentMs, touch.sentMs), 0);
  if (newest > atMs && appliedMs === undefined) return undefined;
  if (newest > atMs) return `had a heartbeat acknowledged that was sent at ${newest}, after it ended at ${atMs}`;
  const livedMs = atMs - newest;
  if (livedMs >= timeoutMs / (1 + RATE_ERROR) - ROUNDING_MS) return undefined;
  return `(${timeoutMs} ms) expired only ${livedMs.toFixed(1)} ms after an acknowledged heartbeat`;
}

function graceProblem(
  { closes, graceMs }: SessionRecord,
  atMs: number,
  { epoch }: SessionEnd,
): string | undefined {
  if (graceMs === 0) return 'ended by grace expiry, but has no grace period';
  const own = closes.filter((close) => epoch === 0 || close.epoch === 0 || close.epoch === epoch);
  const first = own.reduce((earliest, close) => Math.min(earliest, close.atMs), Infinity);
  const goneMs = atMs - first;
  if (goneMs >= graceMs / (1 + RATE_ERROR) - ROUNDING_MS) return undefined;
  if (goneMs < 0) return `ended by grace expiry, but its client never closed the connection of attach epoch ${epoch}`;
  return `(grace ${graceMs} ms) ended only ${goneMs.toFixed(1)} ms after its client closed the connection`;
}

function closeProblem(
  { session, closeRequestedMs }: SessionRecord,
  atMs: number,
  { operations }: History,
): string | undefined {
  const isAsked =
    (closeRequestedMs !== undefined && closeRequestedMs <= atMs) ||
    operations.some(
      ({ request, session: of }) =>
        of === session && request.type === 'change' && request.body.kind === 'closeSession',
    );
  return isAsked ? undefined : 'was closed without a close request';
}

function isRevoked(session: number, { operations, truth }: History): boolean {
  const bodies = truth.entries?.map(({ body }) => body) ?? [];
  for (const { request } of operations) if (request.type === 'change') bodies.push(request.body);
  return bodies.some((body) => body.kind === 'revokeSession' && body.session === session);
}

function toldProblem(
  { session, endNotice }: SessionRecord,
  end: SessionEnd | undefined,
  { alive }: Replay,
): string | undefined {
  if (endNotice === undefined) return undefined;
  if (end === undefined)
    return alive.has(session) ? `was reported as ended (${endNotice.cause}), but is alive at the end of the run` : undefined;
  const { appliedMs } = end;
  if (appliedMs === undefined || appliedMs <= endNotice.atMs) return undefined;
  return `was reported as ended (${endNotice.cause}) at ${endNotice.atMs}, but ended only at ${appliedMs}`;
}
