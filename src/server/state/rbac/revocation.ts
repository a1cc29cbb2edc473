/**
 * Finds the sessions and instances to remove after the access rules change: sessions whose owner
 * has no role left, and instances that their owner may no longer register. A session's owner is the
 * set of identities recorded when it last connected or registered an instance.
 */

import { OUTLASTS_EXPIRY_VERSION } from '../../../common/model/access-versions.js';
import type { ReviewSession } from '../../../common/model/command.js';
import type { ReviewInstance } from '../../../common/model/health-commands.js';
import { toNamespaceRoot } from '../../../common/model/namespace.js';
import { isTtlSessionName } from '../../../common/model/session.js';
import { isInstance, type NodeRecord } from '../node-table.js';
import type { SessionRecord } from '../sessions.js';
import type { TreeState } from '../state-tables.js';
import { isOwnHostEntry } from './own-host.js';
import type { RbacPolicy } from './policy.js';

export interface RevokedResources {
  /** True if the whole session is revoked, including all its nodes. */
  readonly isSessionRevoked: boolean;
  readonly nodes: readonly NodeRecord[];
}

const NOTHING_REVOKED: RevokedResources = { isSessionRevoked: false, nodes: [] };

const TOKEN_IDENTITY_PREFIX = 'token:';
/** A time at which no token has expired, so that a check sees only the effect of the rules. */
export const BEFORE_ANY_EXPIRY = 0;

/**
 * Returns the parts of a session that the policy no longer allows. `time` is in Unix milliseconds.
 */
export function findRevokedResources(
  session: SessionRecord,
  state: Pick<TreeState, 'hosts' | 'rbac' | 'version'>,
  time: number,
): RevokedResources {
  const policy = state.rbac;
  const { identities, namespace, ephemerals } = session;
  // A session without recorded identities has not created any nodes.
  if (policy.mode !== 'enforce' || identities.length === 0) return NOTHING_REVOKED;
  // Check the token here only for sessions that have no connection (placeholder and TTL sessions).
  // For all other sessions, the member closes the connection when the token becomes invalid.
  const isConnectionless =
    session.placeholderKind !== undefined || isTtlSessionName(session.secretHash);
  // A restored session may have resumed with a token's new secret after it was opened.
  const revision = session.placeholderKind === undefined ? session.id : session.lastRevision;
  const isUnauthenticated =
    isConnectionless && hasInvalidToken({ identities, revision }, policy, time);
  if (isUnauthenticated || !policy.hasAnyRole(identities, toNamespaceRoot(namespace)))
    return { isSessionRevoked: true, nodes: [...ephemerals] };
  const nodes: NodeRecord[] = [];
  for (const node of ephemerals) {
    if (!isInstance(node)) continue;
    const isAllowed =
      canKeepInstance(node.path, identities, policy) || isOwnHostEntry(state, identities, node);
    if (!isAllowed || findRevokedDelegator(session, node.path, state) !== undefined)
      nodes.push(node);
  }
  return nodes.length === 0 ? NOTHING_REVOKED : { isSessionRevoked: false, nodes };
}

/** Returns the identity of a session's delegator, if that may no longer keep the instance. */
export function findRevokedDelegator(
  { delegator }: SessionRecord,
  path: string,
  { rbac, version }: Pick<TreeState, 'rbac' | 'version'>,
): string | undefined {
  if (rbac.mode !== 'enforce' || version.current < OUTLASTS_EXPIRY_VERSION) return undefined;
  if (delegator === undefined) return undefined;
  const { identities } = delegator;
  const isValid = !hasInvalidToken(delegator, rbac, BEFORE_ANY_EXPIRY);
  return isValid && canKeepInstance(path, identities, rbac) ? undefined : identities.at(-1);
}

/**
 * Returns whether one of the identities, which were authenticated at `revision`, is a token that
 * has since been revoked or replaced without an overlap period, or has expired by `time`.
 */
export function hasInvalidToken(
  { identities, revision }: { readonly identities: readonly string[]; readonly revision: number },
  policy: RbacPolicy,
  time: number,
): boolean {
  const isRevoked = (identity: string): boolean => {
    if (!identity.startsWith(TOKEN_IDENTITY_PREFIX)) return false;
    const token = policy.token(identity.slice(TOKEN_IDENTITY_PREFIX.length));
    return token === undefined || revision < (token.resetRevision ?? 0);
  };
  return identities.some(isRevoked) || policy.hasExpiredToken(identities, time);
}

/**
 * Returns whether the owner may keep an instance. A `write` grant also suffices, because it allows
 * creating the node directly.
 */
export function canKeepInstance(
  path: string,
  identities: readonly string[],
  policy: RbacPolicy,
): boolean {
  return (
    policy.isAllowed(identities, 'register', path) || policy.isAllowed(identities, 'write', path)
  );
}

/**
 * Returns the time at which to check the token of the instance at `path`. Expiry only ends the right
 * to write, and a managed instance needs no writes to stay registered.
 */
export function getTokenCheckTime(
  path: string,
  { extensions, version }: TreeState,
  time: number,
): number {
  const isManaged = extensions.get(path)?.owner !== undefined;
  return isManaged && version.current >= OUTLASTS_EXPIRY_VERSION ? BEFORE_ANY_EXPIRY : time;
}

/** Returns whether the path holds a managed instance that the policy no longer allows. */
export function isRevokedInstance(
  path: string,
  state: TreeState,
  { policy, time }: { readonly policy: RbacPolicy; readonly time: number },
): boolean {
  const identities = state.extensions.get(path)?.owner?.identities;
  if (policy.mode !== 'enforce' || identities === undefined) return false;
  const revision = state.nodes.get(path)!.stat.incarnation;
  return (
    hasInvalidToken({ identities, revision }, policy, getTokenCheckTime(path, state, time)) ||
    !canKeepInstance(path, identities, policy)
  );
}

/**
 * Yields, for each session and each instance extension, the command that removes what the policy no
 * longer allows, or undefined if there is nothing to remove.
 */
export function* reviewOwners(state: TreeState, time: number): Iterable<OwnerReview> {
  const { sessions, extensions, rbac: policy } = state;
  for (const session of sessions.values()) yield reviewSession(session, state, time);
  for (const { row } of extensions.records()) {
    const { path } = row;
    const isRevoked = isRevokedInstance(path, state, { policy, time });
    yield isRevoked ? { kind: 'reviewInstance', path } : undefined;
  }
}

/** Returns the command that removes what the policy no longer allows of one session, if anything. */
export function reviewSession(session: SessionRecord, state: TreeState, time: number): OwnerReview {
  const { isSessionRevoked, nodes } = findRevokedResources(session, state, time);
  const hasRevocations = isSessionRevoked || nodes.length > 0;
  return hasRevocations ? { kind: 'reviewSession', session: session.id } : undefined;
}

export type OwnerReview = ReviewSession | ReviewInstance | undefined;
