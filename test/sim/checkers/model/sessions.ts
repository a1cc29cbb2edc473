/**
 * Reference model of the session lifecycle, including the check that a request is the next in its
 * session's sequence.
 */

import type {
  AttachSession,
  DetachSession,
  ExpireSession,
  OpenSession,
} from '../../../../src/model/command.js';
import type { Cause } from '../../../../src/model/event.js';
import { asSessionId } from '../../../../src/model/ids.js';
import type { Outcome } from '../../../../src/model/outcome.js';
import { comparePaths } from '../../../../src/model/path.js';
import type { AppliedEntry } from '../history.js';
import * as suspects from './suspects.js';
import { type ModelSession, refused, type Work } from './work.js';

const DONE: Outcome = { type: 'done' };

type Sessions = Map<number, ModelSession>;

export function open(body: OpenSession, work: Work, sessions: Sessions): Outcome {
  const secret = hex(body.secretHash);
  const { timeoutMs, graceMs } = body;
  for (const [id, known] of sessions) {
    if (known.secret !== secret) continue;
    Object.assign(known, { timeoutMs, graceMs });
    return attached(id, known, work.at.revision);
  }
  const blank = { epoch: 0, isDetached: false, lastSeq: 0, lastRevision: 0 };
  const made: ModelSession = { secret, timeoutMs, graceMs, ...blank, results: new Map() };
  sessions.set(work.at.revision, made);
  return attached(work.at.revision, made, work.at.revision);
}

export function attach(body: AttachSession, work: Work, sessions: Sessions): Outcome {
  const known = sessions.get(body.session);
  if (known === undefined || known.isKeeper) return refused('SESSION_EXPIRED');
  if (known.secret !== hex(body.secretHash)) return refused('WRONG_SECRET');
  return attached(body.session, known, work.at.revision);
}

function attached(id: number, session: ModelSession, revision: number): Outcome {
  session.epoch++;
  session.isDetached = false;
  session.lastRevision = revision;
  const { epoch, timeoutMs, graceMs, lastSeq } = session;
  return { type: 'attached', session: asSessionId(id), epoch, timeoutMs, graceMs, lastSeq };
}

export function detach(body: DetachSession, work: Work, sessions: Sessions): Outcome {
  const known = sessions.get(body.session);
  const isMeant = known !== undefined && known.epoch === body.epoch && body.term === work.at.term;
  if (isMeant && known.graceMs > 0) known.isDetached = true;
  return DONE;
}

export function expire(body: ExpireSession, work: Work, sessions: Sessions): Outcome {
  const known = sessions.get(body.session);
  if (known === undefined || known.epoch !== body.epoch || body.term !== work.at.term) return DONE;
  if (known.lastRevision > body.lastRevision) return DONE;
  if (body.cause === 'grace' && !known.isDetached) return DONE;
  const cause = known.isKeeper && body.cause === 'expiry' ? 'loss' : body.cause;
  const hasTimedOut = body.suspects !== 'none' && !known.isKeeper;
  const begun = hasTimedOut ? beginSuspects(body.session, work) : [];
  const listed = body.suspects === 'listed' ? begun : [];
  end(body.session, cause, work, new Set(listed.map(({ node }) => node.path)));
  if (listed.length === 0) return DONE;
  const placeholder = suspects.addPlaceholder(work);
  for (const { node, data } of listed) work.pass(node, data, placeholder);
  return DONE;
}

/**
 * Turns the instances of a timed-out session into suspects. Returns their nodes, each with the data
 * it has as a listed suspect.
 */
function beginSuspects(session: number, work: Work) {
  const paths = [...(work.state.ephemerals.get(session) ?? [])].sort(comparePaths);
  return paths.flatMap((path) => {
    const node = work.get(path)!;
    const data = suspects.begin(node, 'session', work);
    return data === undefined ? [] : [{ node, data }];
  });
}

const NONE: ReadonlySet<string> = new Set();

/** Ends a session and deletes its ephemeral nodes. Returns the number of deleted nodes. */
export function end(session: number, cause: Cause, work: Work, kept = NONE): number {
  const paths = [...(work.state.ephemerals.get(session) ?? [])]
    .filter((path) => !kept.has(path))
    .sort(comparePaths);
  for (const path of paths) work.delete(work.get(path)!, cause);
  work.state.sessions?.delete(session);
  return paths.length;
}

/**
 * Returns the outcome of an entry that must not be evaluated (rejected or duplicate), or undefined
 * if the entry is the next request of its session.
 */
export function turnedAway(
  entry: AppliedEntry,
  body: string,
  sessions: Sessions,
): Outcome | undefined {
  if (entry.session === 0) return undefined;
  const session = sessions.get(entry.session);
  if (session === undefined) return refused('SESSION_EXPIRED');
  if (session.epoch !== entry.epoch) return refused('MOVED');
  session.lastRevision = entry.revision;
  if (entry.seq === 0) return undefined;
  if (entry.seq <= session.lastSeq) return repeated(entry, body, session);
  if (entry.seq > session.lastSeq + 1) return refused('SEQ_GAP');
  return isCode(entry.outcome, 'WINDOW_FULL') ? entry.outcome : undefined;
}

/**
 * Returns the outcome of a retried request: the first result, or RESULT_DROPPED, since the cluster
 * may drop results that the client has acknowledged.
 */
function repeated(entry: AppliedEntry, body: string, session: ModelSession): Outcome {
  if (isCode(entry.outcome, 'RESULT_DROPPED')) return entry.outcome;
  const first = session.results.get(entry.seq);
  if (first === undefined) return refused('RESULT_DROPPED');
  return first.body === body ? first.outcome : refused('SEQ_REUSED');
}

export function isCode(outcome: Outcome, code: string): boolean {
  return outcome.type === 'refused' && outcome.code === code;
}

function hex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}
