/** Applies the commands of lock sessions, and the operation that writes and locks a key. */
import {
  findAuthenticatedIdentity,
  quotaKey,
  withinFairShare,
} from '../../../common/admission/fair-share.js';
import type { StoredAgent } from '../../../common/codec/host-row.js';
import { ANY_VERSION } from '../../../common/model/command.js';
import type {
  Outcome,
  RejectedOutcome,
  TransactResult,
} from '../../../common/model/command-outcome.js';
import { ALL_SERVICES, coversService } from '../../../common/model/hosts.js';
import { asSessionId, NO_SESSION } from '../../../common/model/id-types.js';
import {
  AGENT_CHECK_ID,
  type CloseLockSession,
  KV_ROOT,
  type OpenLockSession,
  type RenewLockSession,
  type SetKey,
} from '../../../common/model/key-locks.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { listRegistrable } from '../hosts/agent-permissions.js';
import { isAgentUp } from '../hosts/host-table.js';
import { endLockSession, findCheckError, restartTimeout } from '../key-locks/session-end.js';
import { LOCK_SESSIONS_MAX, LOCKS_PER_SESSION_MAX } from '../limits.js';
import { checkStorage } from '../quota-checks.js';
import { lockSessionSecretHash, SessionRecord } from '../sessions.js';
import { OVERHEAD_BYTES } from '../storage-usage.js';
import { applyCreate, applySet } from './node-writes.js';

export function authorizeLockSession(
  { uuid }: { readonly uuid: string },
  { state, root, envelope: { identities } }: ApplyContext,
): RejectedOutcome | undefined {
  if (!state.locks.mayOpen({ root, identities }))
    return rejected('DENIED', `a session needs the permission to write a key below ${KV_ROOT}`);
  const session = state.lockSessions.findLive(root, uuid);
  if (session === undefined || state.locks.mayUse(session, identities)) return undefined;
  return rejected(
    'DENIED',
    `session ${uuid} was created with another token: use that token, or one that may write all its keys`,
  );
}

export function applyOpenLockSession(
  { kind: _, timeoutMs, ...spec }: OpenLockSession,
  context: ApplyContext,
): Outcome {
  const { state, root, revision, envelope } = context;
  if (state.lockSessions.findLive(root, spec.uuid)) return rejected('NODE_EXISTS', spec.uuid);
  const agents = spec.endsWithAgent ? listTrustedAgents(spec.host, context) : [];
  const agentSession = agents.findLast(isAgentUp)?.session ?? NO_SESSION;
  const checkError =
    agents.length > 0 && agentSession === NO_SESSION
      ? `Check '${AGENT_CHECK_ID}' is in critical state`
      : spec.checks.map((check) => findCheckError(state, root, check)).find(Boolean);
  if (checkError !== undefined) return rejected('INVALID_ARGUMENT', checkError);
  const key = quotaKey(envelope.identities);
  const [used, usedByClient] = [
    state.lockSessions.size,
    state.sessions.lockCountByQuotaKey.get(key),
  ];
  if (!withinFairShare({ limit: LOCK_SESSIONS_MAX, used, usedByClient }, () => false))
    return rejected(
      'TOO_LARGE',
      `${used} of ${LOCK_SESSIONS_MAX} sessions are in use, ${usedByClient} by this client: destroy some, or use a shorter TTL`,
    );
  const rejection = checkStorage(context, 'lock', OVERHEAD_BYTES.lockSession + OVERHEAD_BYTES.row);
  if (rejection !== undefined) return rejection;
  const id = asSessionId(revision);
  state.addSession(
    new SessionRecord({
      id,
      secretHash: lockSessionSecretHash(id),
      timeoutMs,
      graceMs: 0,
      epoch: 1,
      detached: false,
      lastSeq: 0,
      lastRevision: revision,
      label: 'Consul session',
      openedTime: context.time,
      member: envelope.origin.member,
      namespace: envelope.namespace ?? '',
      quotaKey: key,
      // A revoked token must not end the session early, because its holder relies on the timeout.
      identities: [],
    }),
  );
  const owner = findAuthenticatedIdentity(envelope.identities) ?? '';
  state.lockSessions.set({
    table: 'lockSession',
    ...spec,
    id,
    root,
    owner,
    agentSession,
    hasEnded: false,
  });
  state.lockSessions.changeRevision = revision;
  context.addLockSessionChange({ type: 'opened', session: id, epoch: 1 });
  return DONE;
}

/**
 * Returns the agents of a host on which the sender's session may depend. An agent ends that session
 * by leaving, so it must be allowed to register the sender's services or, if there are none, all.
 */
function listTrustedAgents(host: string, context: ApplyContext): readonly StoredAgent[] {
  const {
    state,
    root,
    envelope: { identities },
  } = context;
  const row = state.hosts.get(root, host);
  if (row === undefined) return [];
  const [own, allowed] = [
    listRegistrable(state, { root, identities }),
    listRegistrable(state, row),
  ];
  const needed = own.length > 0 ? own : [ALL_SERVICES];
  return needed.every((service) => coversService(allowed, service)) ? row.agents : [];
}

export function applyRenewLockSession({ uuid }: RenewLockSession, context: ApplyContext): Outcome {
  const row = context.state.lockSessions.findLive(context.root, uuid);
  if (row === undefined) return rejected('SESSION_EXPIRED', uuid);
  restartTimeout(row, context);
  return DONE;
}

export function applyCloseLockSession({ uuid }: CloseLockSession, context: ApplyContext): Outcome {
  const row = context.state.lockSessions.findLive(context.root, uuid);
  if (row !== undefined) endLockSession(row, 'close', context);
  return DONE;
}

/** After a rejection, the caller must roll the transaction back. */
export function applySetKey(
  { path, data, flags, lock }: SetKey,
  context: ApplyContext,
): TransactResult | RejectedOutcome {
  const { keys, lockSessions, locks, nodes } = context.state;
  if (!path.startsWith(`${qualifyPath(context.root, KV_ROOT)}/`))
    return rejected('INVALID_ARGUMENT', `${path} is not below ${KV_ROOT}`);
  const blank = keys.toBlankRow(path);
  let row = lock ? { ...blank, lockIndex: lock.lockIndex } : (keys.get(path) ?? blank);
  if (lock !== undefined && lock.holder !== '') {
    if (locks.checkAcquire(path, lock.holder, context.time)) return rejected('GUARD_FAILED', path);
    row = { ...row, session: lockSessions.findLive(context.root, lock.holder)!.id };
    if (keys.pathsOf(row.session).size >= LOCKS_PER_SESSION_MAX)
      return rejected(
        'TOO_LARGE',
        `the session holds ${LOCKS_PER_SESSION_MAX} keys, which is the limit: use another session`,
      );
  }
  context.setKeyRow({ ...row, flags });
  if (nodes.get(path) !== undefined)
    return applySet({ kind: 'set', path, data, version: ANY_VERSION }, context);
  const options = { nodeKind: 'persistent', sequential: false, ttlMs: 0, acl: [] } as const;
  return applyCreate({ kind: 'create', path, data, ...options }, context);
}
