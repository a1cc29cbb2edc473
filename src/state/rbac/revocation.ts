/**
 * Determines what the current access rules revoke: sessions whose owner has no role left, and
 * instances that the owner may no longer register. The owner is identified by the identities with
 * which the session last attached or registered, not by the client that is attached now.
 */

import type { RemoveRule, SetRule } from '../../model/command.js';
import type { SessionId } from '../../model/ids.js';
import { namespaceOf, rootAbove, rootOf } from '../../model/namespace.js';
import { nameOf, ROOT } from '../../model/path.js';
import { isTtlSessionName } from '../../model/session.js';
import { removalMeant, ruleMeant } from '../commands/rule.js';
import { isInstance, type NodeRecord } from '../nodes.js';
import type { SessionRecord } from '../sessions.js';
import type { TreeState } from '../tables.js';
import type { Rights } from './policy.js';

export interface Lost {
  /** True if the whole session is revoked, including all its nodes. */
  readonly isSession: boolean;
  readonly nodes: readonly NodeRecord[];
}

const NOTHING: Lost = { isSession: false, nodes: [] };

const TOKEN = 'token:';
/**
 * The time used for previews, so that they show only the effect of the rule change and not of token
 * expiry.
 */
const BEFORE_ANY_EXPIRY = 0;

/**
 * Returns the parts of a session that the policy no longer allows. `time` is in Unix milliseconds.
 */
export function lostBy(session: SessionRecord, rights: Rights, time: number): Lost {
  const { identities, namespace, ephemerals } = session;
  // A session without recorded identities has not created any nodes.
  if (rights.mode !== 'enforce' || identities.length === 0) return NOTHING;
  // Other sessions have a connection, which is closed when its token is no longer valid.
  const isConnectionless = session.keeping !== undefined || isTtlSessionName(session.secretHash);
  const isUnauthenticated =
    isConnectionless && hasInvalidToken({ identities, revision: session.id }, rights, time);
  if (isUnauthenticated || !rights.isKnown(identities, rootOf(namespace)))
    return { isSession: true, nodes: [...ephemerals] };
  const nodes: NodeRecord[] = [];
  for (const node of ephemerals)
    if (isInstance(node) && !mayKeep(node.path, identities, rights)) nodes.push(node);
  return nodes.length === 0 ? NOTHING : { isSession: false, nodes };
}

/**
 * Returns whether one of the identities, which were authenticated at `revision`, is a token that
 * has since been revoked or replaced without an overlap period, or has expired by `time`.
 */
export function hasInvalidToken(
  { identities, revision }: { readonly identities: readonly string[]; readonly revision: number },
  rights: Rights,
  time: number,
): boolean {
  const isRevoked = (identity: string): boolean => {
    if (!identity.startsWith(TOKEN)) return false;
    const token = rights.token(identity.slice(TOKEN.length));
    return token === undefined || revision < (token.resetRevision ?? 0);
  };
  return identities.some(isRevoked) || rights.hasExpiredToken(identities, time);
}

/**
 * Returns whether the owner may keep an instance. A `write` grant also suffices, because it allows
 * creating the node directly.
 */
export function mayKeep(path: string, identities: readonly string[], rights: Rights): boolean {
  return rights.may(identities, 'register', path) || rights.may(identities, 'write', path);
}

export interface Review {
  readonly session: SessionId;
  readonly hasLost: boolean;
}

export function* reviewsOf({ sessions, rights }: TreeState, time: number): Iterable<Review> {
  for (const session of sessions.values()) {
    const { isSession, nodes } = lostBy(session, rights, time);
    yield { session: session.id, hasLost: isSession || nodes.length > 0 };
  }
}

export type RuleChange = SetRule | RemoveRule;

/** The number of instances of a service that a rule change would deregister, out of its total. */
export interface ServiceLoss {
  /**
   * The service name. Outside the default namespace it is prefixed with its namespace, as in
   * "staging/web".
   */
  readonly service: string;
  readonly instances: number;
  readonly leaving: number;
}

/** Previews which instances a rule change would deregister, without applying it. */
export function previewRule(state: TreeState, root: string, change: RuleChange): ServiceLoss[] {
  const after = rightsAfter(state, root, change);
  const leaving = new Map<NodeRecord, number>();
  for (const session of state.sessions.values()) {
    // Skip other namespaces: a namespace's rules do not affect them, and its admin can request
    // previews without limit.
    if (root !== ROOT && rootOf(session.namespace) !== root) continue;
    const { nodes } = lostBy(session, after, BEFORE_ANY_EXPIRY);
    if (nodes.length === 0) continue;
    // Exclude instances that are revoked regardless of this change.
    const gone = new Set(lostBy(session, state.rights, BEFORE_ANY_EXPIRY).nodes);
    for (const node of nodes)
      if (isInstance(node) && !gone.has(node))
        leaving.set(node.parent!, (leaving.get(node.parent!) ?? 0) + 1);
  }
  return [...leaving]
    .map(([service, count]) => {
      return { service: shownService(service), instances: service.childCount, leaving: count };
    })
    .sort((a, b) => (a.service < b.service ? -1 : 1));
}

function rightsAfter(state: TreeState, root: string, change: RuleChange): Rights {
  if (change.kind === 'removeRule') {
    const { what, name } = removalMeant(change, root);
    return state.rights.changed(root, what, name);
  }
  const meant = ruleMeant(change, { root, state });
  // The change would be rejected and have no effect.
  if ('type' in meant) return state.rights;
  return state.rights.changed(root, meant.rule.kind, meant.name, meant.rule);
}

function shownService({ path }: NodeRecord): string {
  const root = rootAbove(path);
  return root === ROOT ? nameOf(path) : `${namespaceOf(root)}/${nameOf(path)}`;
}
