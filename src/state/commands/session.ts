/**
 * Applies the session lifecycle commands. This code never reads a clock: the leader decides when to
 * propose a command, and applying it checks that the decision is still valid (contract 5, 6).
 */

import { holderOf } from '../../admission/fair-share.js';
import { TOKEN_EXPIRED } from '../../model/audit-records.js';
import type {
  AttachSession,
  DetachSession,
  ExpireSession,
  OpenSession,
  ReviewSession,
  RevokeSession,
} from '../../model/command.js';
import { asSessionId } from '../../model/ids.js';
import type { Done, Outcome, Refused, Removed, SessionAttached } from '../../model/outcome.js';
import { comparePaths } from '../../model/path.js';
import { DONE, type EndCause, refused, type Work } from '../apply-context.js';
import type { NodeRecord } from '../nodes.js';
import { lostBy } from '../rbac/revocation.js';
import { isEqual, SessionRecord } from '../sessions.js';
import { timeOutSession } from './suspects.js';

/** Opens a session. A repeated open finds the existing session by its secret and attaches to it. */
export function applyOpen(body: OpenSession, work: Work): Outcome {
  const known = work.state.sessions.withSecret(body.secretHash);
  if (known !== undefined) return openAgain(known, body, work);
  const session = new SessionRecord({
    id: asSessionId(work.revision),
    secretHash: new Uint8Array(body.secretHash),
    timeoutMs: body.timeoutMs,
    graceMs: body.graceMs,
    epoch: 1,
    detached: false,
    lastSeq: 0,
    lastRevision: work.revision,
    label: body.label,
    openedTime: work.time,
    member: work.envelope.origin.member,
    namespace: work.envelope.namespace ?? '',
    holder: holderOf(work.envelope.identities),
    identities: work.userIdentities ?? [],
  });
  work.state.addSession(session);
  work.change = { type: 'opened', session: session.id, epoch: 1 };
  return attached(session);
}

/**
 * Attaches to an existing session and updates its timeout and grace period to the requested values.
 */
function openAgain(known: SessionRecord, { timeoutMs, graceMs }: OpenSession, work: Work): Outcome {
  if (!isHere(known, work)) return refused('WRONG_SECRET', '');
  work.state.tracker.touch(known);
  known.timeoutMs = timeoutMs;
  known.graceMs = graceMs;
  return attach(known, work);
}

export function applyAttach(body: AttachSession, work: Work): Outcome {
  const session = work.state.sessions.get(body.session);
  if (session === undefined || session.keeping !== undefined || !isHere(session, work))
    return refused('SESSION_EXPIRED', '');
  if (!isEqual(session.secretHash, body.secretHash)) return refused('WRONG_SECRET', '');
  return attach(session, work);
}

export function applyClose(work: Work): Done | Refused {
  if (work.session === undefined) return refused('NO_SESSION', '');
  endSession(work.session, 'close', work);
  return DONE;
}

/**
 * Marks a session as disconnected. Ignores a report for an older attachment, from another term, or
 * for a session without a grace period.
 */
export function applyDetach(body: DetachSession, work: Work): Done {
  const session = work.state.sessions.get(body.session);
  if (session === undefined || body.term !== work.term) return DONE;
  if (session.epoch !== body.epoch || session.detached || session.graceMs === 0) return DONE;
  work.state.tracker.touch(session);
  session.detached = true;
  work.change = { type: 'detached', session: session.id, epoch: session.epoch };
  return DONE;
}

/**
 * Expires a session, unless it has attached again or sent a request since the leader proposed the
 * expiry.
 */
export function applyExpire(body: ExpireSession, work: Work): Done {
  const session = work.state.sessions.get(body.session);
  if (session === undefined || body.term !== work.term) return DONE;
  if (session.epoch !== body.epoch || session.lastRevision > body.lastRevision) return DONE;
  if (body.cause === 'grace' && !session.detached) return DONE;
  if (body.suspects === 'none' || session.keeping !== undefined)
    endSession(session, body.cause, work);
  else timeOutSession(session, body, work);
  return DONE;
}

/**
 * Revokes a session at an operator's request. Its nodes are deleted as on close, and the action is
 * audited.
 */
export function applyRevoke(body: RevokeSession, work: Work): Removed | Refused {
  const session = work.state.sessions.get(body.session);
  if (session === undefined || !isHere(session, work))
    return refused('SESSION_EXPIRED', `${body.session}`);
  work.audit('revoke', `${body.session}`, body);
  return { type: 'removed', nodes: endSession(session, 'revoke', work) };
}

/**
 * Applies a leader-only review. It removes the session, or those of its registrations, that the
 * access rules no longer allow its owner, regardless of which client is attached.
 */
export function applyReview({ session: id }: ReviewSession, work: Work): Done {
  const session = work.state.sessions.get(id);
  if (session === undefined) return DONE;
  const { rights } = work.state;
  const { isSession, nodes } = lostBy(session, rights, work.time);
  const reason = rights.hasExpiredToken(session.identities, work.time)
    ? TOKEN_EXPIRED
    : `${session.identities.at(-1)} may no longer register it`;
  work.hand = { actor: '', reason };
  if (isSession) endSession(session, 'denied', work);
  else for (const node of inOrder(nodes)) work.delete(node, 'denied');
  return DONE;
}

function inOrder(nodes: Iterable<NodeRecord>): readonly NodeRecord[] {
  return [...nodes].sort((a, b) => comparePaths(a.path, b.path));
}

/**
 * Returns whether the session belongs to the request's namespace. Sessions are invisible to other
 * namespaces.
 */
function isHere({ namespace }: SessionRecord, { envelope }: Work): boolean {
  return namespace === (envelope.namespace ?? '');
}

function attach(session: SessionRecord, work: Work): SessionAttached {
  work.state.tracker.touch(session);
  session.epoch++;
  session.detached = false;
  session.lastRevision = work.revision;
  session.member = work.envelope.origin.member;
  session.identities = work.userIdentities ?? session.identities;
  work.change = { type: 'attached', session: session.id, epoch: session.epoch };
  return attached(session);
}

function attached(session: SessionRecord): SessionAttached {
  const { id, epoch, timeoutMs, graceMs, lastSeq } = session;
  return { type: 'attached', session: id, epoch, timeoutMs, graceMs, lastSeq };
}

/**
 * Ends a session and deletes all its ephemeral nodes at this one revision, in path order (contract
 * S12).
 */
function endSession(session: SessionRecord, cause: EndCause, work: Work): number {
  const nodes = inOrder(session.ephemerals);
  const why = cause === 'expiry' ? (session.keeping ?? cause) : cause;
  for (const node of nodes) work.delete(node, why);
  work.state.removeSession(session);
  work.change = { type: 'ended', session: session.id, cause };
  return nodes.length;
}
