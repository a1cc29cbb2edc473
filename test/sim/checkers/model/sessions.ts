/**
 * Reference model of the session lifecycle, including the check that a request is the next in its
 * session's sequence.
 */

import type {
  AttachSession,
  DetachSession,
  ExpireSession,
  OpenSession,
} from '../../../../src/common/model/command.js';
import type { Outcome } from '../../../../src/common/model/command-outcome.js';
import type { Cause } from '../../../../src/common/model/event.js';
import { asSessionId } from '../../../../src/common/model/id-types.js';
import { comparePaths } from '../../../../src/common/model/path.js';
import type { AppliedEntry } from '../history.js';
import { type ModelApplyContext, type ModelSession, rejection } from './apply-context.js';
import * as suspects from './suspects.js';

const DONE: Outcome = { type: 'done' };

type Sessions = Map<number, ModelSession>;

export function open(body: OpenSession, context: ModelApplyContext, sessions: Sessions): Outcome {
  const secret = toHex(body.secretHash);
  const { timeoutMs, graceMs } = body;
  for (const [id, existing] of sessions) {
    if (existing.secret !== secret) continue;
    Object.assign(existing, { timeoutMs, graceMs });
    return markAttached(id, existing, context.at.revision);
  }
  const initialState = { epoch: 0, isDetached: false, lastSeq: 0, lastRevision: 0 };
  const created: ModelSession = { secret, timeoutMs, graceMs, ...initialState, results: new Map() };
  sessions.set(context.at.revision, created);
  return markAttached(context.at.revision, created, context.at.revision);
}

export function attach(
  body: AttachSession,
  context: ModelApplyContext,
  sessions: Sessions,
): Outcome {
  const existing = sessions.get(body.session);
  if (existing === undefined || existing.isPlaceholder) return rejection('SESSION_EXPIRED');
  if (existing.secret !== toHex(body.secretHash)) return rejection('WRONG_SECRET');
  return markAttached(body.session, existing, context.at.revision);
}

function markAttached(id: number, session: ModelSession, revision: number): Outcome {
  session.epoch++;
  session.isDetached = false;
  session.lastRevision = revision;
  const { epoch, timeoutMs, graceMs, lastSeq } = session;
  return { type: 'attached', session: asSessionId(id), epoch, timeoutMs, graceMs, lastSeq };
}

export function detach(
  body: DetachSession,
  context: ModelApplyContext,
  sessions: Sessions,
): Outcome {
  const existing = sessions.get(body.session);
  const isCurrent =
    existing !== undefined && existing.epoch === body.epoch && body.term === context.at.term;
  if (isCurrent && existing.graceMs > 0) existing.isDetached = true;
  return DONE;
}

export function expire(
  body: ExpireSession,
  context: ModelApplyContext,
  sessions: Sessions,
): Outcome {
  const existing = sessions.get(body.session);
  if (existing === undefined || existing.epoch !== body.epoch || body.term !== context.at.term)
    return DONE;
  if (existing.lastRevision > body.lastRevision) return DONE;
  if (body.cause === 'grace' && !existing.isDetached) return DONE;
  const cause = existing.isPlaceholder && body.cause === 'expiry' ? 'loss' : body.cause;
  const hasTimedOut = body.suspects !== 'none' && !existing.isPlaceholder;
  const newSuspects = hasTimedOut ? beginSuspects(body.session, context) : [];
  const listed = body.suspects === 'listed' ? newSuspects : [];
  end(body.session, cause, context, new Set(listed.map(({ node }) => node.path)));
  if (listed.length === 0) return DONE;
  const placeholder = suspects.addPlaceholder(context);
  for (const { node, data } of listed) context.transferToPlaceholder(node, data, placeholder);
  return DONE;
}

/**
 * Turns the instances of a timed-out session into suspects. Returns their nodes, each with the data
 * it has as a listed suspect.
 */
function beginSuspects(session: number, context: ModelApplyContext) {
  const paths = [...(context.state.ephemerals.get(session) ?? [])].sort(comparePaths);
  return paths.flatMap((path) => {
    const node = context.get(path)!;
    const data = suspects.begin(node, 'session', context);
    return data === undefined ? [] : [{ node, data }];
  });
}

const NONE: ReadonlySet<string> = new Set();

/** Ends a session and deletes its ephemeral nodes. Returns the number of deleted nodes. */
export function end(
  session: number,
  cause: Cause,
  context: ModelApplyContext,
  retainedPaths = NONE,
): number {
  const paths = [...(context.state.ephemerals.get(session) ?? [])]
    .filter((path) => !retainedPaths.has(path))
    .sort(comparePaths);
  for (const path of paths) context.delete(context.get(path)!, cause);
  context.state.sessions?.delete(session);
  return paths.length;
}

/**
 * Returns the outcome of an entry that must not be evaluated (rejected or duplicate), or undefined
 * if the entry is the next request of its session.
 */
export function checkSessionSequence(
  entry: AppliedEntry,
  body: string,
  sessions: Sessions,
): Outcome | undefined {
  if (entry.session === 0) return undefined;
  const session = sessions.get(entry.session);
  if (session === undefined) return rejection('SESSION_EXPIRED');
  if (session.epoch !== entry.epoch) return rejection('MOVED');
  session.lastRevision = entry.revision;
  if (entry.seq === 0) return undefined;
  if (entry.seq <= session.lastSeq) return getRetryOutcome(entry, body, session);
  if (entry.seq > session.lastSeq + 1 && entry.body?.kind !== 'closeSession')
    return rejection('SEQ_GAP');
  return isCode(entry.outcome, 'WINDOW_FULL') ? entry.outcome : undefined;
}

/**
 * Returns the outcome of a retried request: the first result, or RESULT_DROPPED, since the cluster
 * may drop results that the client has acknowledged.
 */
function getRetryOutcome(entry: AppliedEntry, body: string, session: ModelSession): Outcome {
  if (isCode(entry.outcome, 'RESULT_DROPPED')) return entry.outcome;
  const firstResult = session.results.get(entry.seq);
  if (firstResult === undefined) return rejection('RESULT_DROPPED');
  return firstResult.body === body ? firstResult.outcome : rejection('SEQ_REUSED');
}

export function isCode(outcome: Outcome, code: string): boolean {
  return outcome.type === 'refused' && outcome.code === code;
}

function toHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}
