/**
 * Applies the commands that open, attach, close and expire sessions. This code never reads a clock:
 * the leader's timers decide when to propose an expiry, and applying it checks that the session has
 * not been active since (guarantees, sections 5, 6).
 */

import { quotaKey } from '../../../common/admission/fair-share.js';
import { TOKEN_EXPIRED } from '../../../common/model/audit-records.js';
import { RESTORED_TIMEOUT_VERSION } from '../../../common/model/cluster-version.js';
import type {
  AttachSession,
  DetachSession,
  ExpireSession,
  OpenSession,
  ReviewSession,
  RevokeSession,
} from '../../../common/model/command.js';
import type {
  DoneOutcome,
  Outcome,
  RejectedOutcome,
  RemovedOutcome,
  SessionAttached,
} from '../../../common/model/command-outcome.js';
import { asSessionId } from '../../../common/model/id-types.js';
import { comparePaths } from '../../../common/model/path.js';
import { type ApplyContext, DONE, rejected, type SessionEndCause } from '../apply-context.js';
import { diagnoseAgentLoss } from '../hosts/agent-loss.js';
import { endLockSession } from '../key-locks/session-end.js';
import type { NodeRecord } from '../node-table.js';
import { checkStorage } from '../quota-checks.js';
import { findRevokedDelegator, findRevokedResources } from '../rbac/revocation.js';
import { constantTimeEqual, SessionRecord } from '../sessions.js';
import { isSentBy } from './managed-instances.js';
import { timeOutSession } from './suspect-instances.js';

/** Opens a session. A repeated open finds the existing session by its secret and attaches to it. */
export function applyOpen(body: OpenSession, context: ApplyContext): Outcome {
  const existingSession = context.state.sessions.findBySecret(body.secretHash);
  if (existingSession !== undefined) return reopenSession(existingSession, body, context);
  const session = new SessionRecord({
    id: asSessionId(context.revision),
    secretHash: new Uint8Array(body.secretHash),
    timeoutMs: body.timeoutMs,
    graceMs: body.graceMs,
    epoch: 1,
    detached: false,
    lastSeq: 0,
    lastRevision: context.revision,
    label: body.label,
    delegator: body.delegator,
    openedTime: context.time,
    member: context.envelope.origin.member,
    namespace: context.envelope.namespace ?? '',
    quotaKey: quotaKey(context.envelope.identities),
    identities: context.userIdentities ?? [],
  });
  const rejection = checkStorage(context, 'session', session.measure());
  if (rejection !== undefined) return rejection;
  context.state.addSession(session);
  context.sessionChange = { type: 'opened', session: session.id, epoch: 1 };
  return toAttachedOutcome(session);
}

/**
 * Attaches to an existing session and updates its timeout and grace period to the requested values.
 */
function reopenSession(
  existingSession: SessionRecord,
  { timeoutMs, graceMs }: OpenSession,
  context: ApplyContext,
): Outcome {
  if (!isInRequestNamespace(existingSession, context)) return rejected('WRONG_SECRET', '');
  context.state.tracker.touch(existingSession);
  existingSession.timeoutMs = timeoutMs;
  existingSession.graceMs = graceMs;
  return attach(existingSession, context);
}

export function applyAttach(body: AttachSession, context: ApplyContext): Outcome {
  const session = context.state.sessions.get(body.session);
  if (
    session === undefined ||
    session.placeholderKind !== undefined ||
    !isInRequestNamespace(session, context)
  )
    return rejected('SESSION_EXPIRED', '');
  if (!constantTimeEqual(session.secretHash, body.secretHash)) return rejected('WRONG_SECRET', '');
  return attach(session, context);
}

export function applyClose(context: ApplyContext): DoneOutcome | RejectedOutcome {
  if (context.session === undefined) return rejected('NO_SESSION', '');
  endSession(context.session, 'close', context);
  return DONE;
}

/**
 * Marks a session as disconnected, which starts its grace period. Does nothing if the client has
 * since reconnected, the command was proposed in another Raft term, or the session has no grace
 * period.
 */
export function applyDetach(body: DetachSession, context: ApplyContext): DoneOutcome {
  const session = context.state.sessions.get(body.session);
  if (session === undefined || body.term !== context.term) return DONE;
  if (session.epoch !== body.epoch || session.detached || session.graceMs === 0) return DONE;
  context.state.tracker.touch(session);
  session.detached = true;
  context.sessionChange = { type: 'detached', session: session.id, epoch: session.epoch };
  return DONE;
}

/**
 * Expires a session, unless it has attached again or sent a request since the leader proposed the
 * expiry.
 */
export function applyExpire(body: ExpireSession, context: ApplyContext): DoneOutcome {
  const session = context.state.sessions.get(body.session);
  if (session === undefined || body.term !== context.term) return DONE;
  if (session.epoch !== body.epoch || session.lastRevision > body.lastRevision) return DONE;
  if (body.cause === 'grace' && !session.detached) return DONE;
  if (body.suspects === 'none' || !canLeaveSuspects(session, context))
    endSession(session, body.cause, context);
  else timeOutSession(session, body, context);
  return DONE;
}

function canLeaveSuspects(session: SessionRecord, { state }: ApplyContext): boolean {
  if (session.placeholderKind === 'restore')
    return state.version.current >= RESTORED_TIMEOUT_VERSION;
  return session.placeholderKind === undefined && !session.isLockSession;
}

/**
 * Revokes a session at an operator's request. Its nodes are deleted as on close, and the action is
 * audited.
 */
export function applyRevoke(
  body: RevokeSession,
  context: ApplyContext,
): RemovedOutcome | RejectedOutcome {
  const session = context.state.sessions.get(body.session);
  if (session === undefined || !isInRequestNamespace(session, context))
    return rejected('SESSION_EXPIRED', `${body.session}`);
  const { nodesRevision = Number.POSITIVE_INFINITY } = body;
  for (const { stat } of session.ephemerals)
    if (Math.max(stat.createRevision, stat.incarnation) > nodesRevision)
      return rejected('BAD_VERSION', "the session's nodes have changed: review them again");
  context.audit('revoke', `${body.session}`, body);
  return { type: 'removed', nodes: endSession(session, 'revoke', context) };
}

/**
 * Rechecks a session against the current access rules, at the leader's request. Ends the session,
 * or removes some of its instances, if its recorded identities have lost the required permissions.
 */
export function applyReview({ session: id }: ReviewSession, context: ApplyContext): DoneOutcome {
  const session = context.state.sessions.get(id);
  if (session === undefined) return DONE;
  const { rbac } = context.state;
  const { isSessionRevoked, nodes } = findRevokedResources(session, context.state, context.time);
  const delegator = nodes[0] && findRevokedDelegator(session, nodes[0].path, context.state);
  const reason = rbac.hasExpiredToken(session.identities, context.time)
    ? TOKEN_EXPIRED
    : `${delegator ?? session.identities.at(-1)} may no longer register it`;
  context.author = { actor: '', reason };
  if (isSessionRevoked) endSession(session, 'denied', context);
  else for (const node of sortByPath(nodes)) context.delete(node, 'denied');
  return DONE;
}

function sortByPath(nodes: Iterable<NodeRecord>): readonly NodeRecord[] {
  return [...nodes].sort((a, b) => comparePaths(a.path, b.path));
}

/**
 * Returns whether the session belongs to the request's namespace. Sessions are invisible to other
 * namespaces.
 */
function isInRequestNamespace({ namespace }: SessionRecord, { envelope }: ApplyContext): boolean {
  return namespace === (envelope.namespace ?? '');
}

function attach(session: SessionRecord, context: ApplyContext): SessionAttached {
  context.state.tracker.touch(session);
  session.epoch++;
  session.detached = false;
  session.lastRevision = context.revision;
  session.member = context.envelope.origin.member;
  session.identities = context.userIdentities ?? session.identities;
  // An agent announces its host once per session, and may since have rotated its credential.
  const host = context.state.hosts.findBySession(session.id);
  if (host !== undefined && context.userIdentities !== undefined && !isSentBy(host, context))
    context.state.hosts.set({ ...host, identities: context.userIdentities });
  context.sessionChange = { type: 'attached', session: session.id, epoch: session.epoch };
  return toAttachedOutcome(session);
}

function toAttachedOutcome(session: SessionRecord): SessionAttached {
  const { id, epoch, timeoutMs, graceMs, lastSeq } = session;
  return { type: 'attached', session: id, epoch, timeoutMs, graceMs, lastSeq };
}

/**
 * Ends a session and deletes all its ephemeral nodes at this one revision, in path order (guarantee
 * S12).
 */
function endSession(session: SessionRecord, cause: SessionEndCause, context: ApplyContext): number {
  const lockSession = context.state.lockSessions.get(session.id);
  if (lockSession !== undefined) return endLockSession(lockSession, cause, context);
  const nodes = sortByPath(session.ephemerals);
  const deleteCause = cause === 'expiry' ? (session.placeholderKind ?? cause) : cause;
  for (const node of nodes) context.delete(node, deleteCause);
  context.state.removeSession(session, context.time, diagnoseAgentLoss(session, cause, context));
  context.sessionChange = { type: 'ended', session: session.id, cause };
  return nodes.length;
}
