/**
 * No session ends early (contract S2-S6, G1-G3, I11): by expiry not before its timeout has passed since the last
 * sign of life that was acknowledged was sent; by grace only when its own side closed the connection that was the
 * current one, and not before its grace has passed since; by a close or a revocation only when somebody asked for it.
 * Who was told that it is over was told the truth.
 */
import type { Checker, History, SessionRecord, Violation } from './history.js';
import { type Replay, replayOf, type SessionEnd } from './model/replay.js';

const EARLY = 'I11 session end';
const TOLD = 'S10 told';
/** By how much a clock may be off the history's, where any two of them differ by no more than 5 %. */
export const RATE_ERROR = Math.sqrt(1.05) - 1;
/** Times are compared that were rounded on their way. */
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
  const rule = text.startsWith('was told') ? TOLD : EARLY;
  return { rule, text: `session ${session} of ${client} ${text}` };
}

function endProblem(session: SessionRecord, end: SessionEnd, history: History): string | undefined {
  const atMs = end.appliedMs ?? firstSeenMs(end.revision, history);
  if (end.cause === 'expiry') return expiryProblem(session, atMs, end);
  if (end.cause === 'grace') return graceProblem(session, atMs, end);
  if (end.cause === 'close') return closeProblem(session, atMs, history);
  return isRevoked(session.session, history) ? undefined : 'was revoked, and nobody asked for it';
}

/** As late as anybody noticed: what is early even then was early. */
function firstSeenMs(revision: number, { watches, endMs }: History): number {
  let first = endMs;
  for (const { items } of watches)
    for (const item of items)
      if (item.type === 'events' && item.batch.revision === revision && item.atMs < first)
        first = item.atMs;
  return first;
}

/** An acknowledgement of what was sent after the end acknowledges nothing that lives. */
function expiryProblem(
  { touches, timeoutMs }: SessionRecord,
  atMs: number,
  { appliedMs }: SessionEnd,
): string | undefined {
  const newest = touches.reduce((sentMs, touch) => Math.max(sentMs, touch.sentMs), 0);
  if (newest > atMs && appliedMs === undefined) return undefined;
  if (newest > atMs) return `was acknowledged what it sent at ${newest}, and was over at ${atMs}`;
  const livedMs = atMs - newest;
  if (livedMs >= timeoutMs / (1 + RATE_ERROR) - ROUNDING_MS) return undefined;
  return `(${timeoutMs} ms) expired ${livedMs.toFixed(1)} ms after an acknowledged sign of life`;
}

function graceProblem(
  { closes, graceMs }: SessionRecord,
  atMs: number,
  { epoch }: SessionEnd,
): string | undefined {
  if (graceMs === 0) return 'ended by its grace, and has none';
  const own = closes.filter((close) => epoch === 0 || close.epoch === 0 || close.epoch === epoch);
  const first = own.reduce((earliest, close) => Math.min(earliest, close.atMs), Infinity);
  const goneMs = atMs - first;
  if (goneMs >= graceMs / (1 + RATE_ERROR) - ROUNDING_MS) return undefined;
  if (goneMs < 0) return `ended by its grace, and its side closed nothing of epoch ${epoch}`;
  return `(grace ${graceMs} ms) ended ${goneMs.toFixed(1)} ms after its side closed the connection`;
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
  return isAsked ? undefined : 'was closed, and did not ask for it';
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
    return alive.has(session) ? `was told: ${endNotice.cause}, and lives to the end` : undefined;
  const { appliedMs } = end;
  if (appliedMs === undefined || appliedMs <= endNotice.atMs) return undefined;
  return `was told at ${endNotice.atMs}: ${endNotice.cause}, and ended at ${appliedMs}`;
}
