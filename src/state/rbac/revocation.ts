/**
 * What somebody may no longer have, by the rules as they are: a session whose owner has no role left, or instances that he may
 * not register any more. Whose it is follows from what he had proven when he last attached or registered, not from who
 * speaks for the session now.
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
  /** With all that it has. */
  readonly isSession: boolean;
  readonly nodes: readonly NodeRecord[];
}

const NOTHING: Lost = { isSession: false, nodes: [] };

const TOKEN = 'token:';
/** The time of a preview, which shows what a rule changes and not what expires. */
const BEFORE_ANY_EXPIRY = 0;

/** `time`: milliseconds since 1970. */
export function lostBy(session: SessionRecord, rights: Rights, time: number): Lost {
  const { identities, namespace, ephemerals } = session;
  // Nobody has said who he is: then nobody has made anything in it.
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
 * Whether one of the identities, which were authenticated at `revision`, is a token that has since
 * been revoked or replaced without a transition period, or has expired by `time`.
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

/** Whoever may write there could have made it, too. */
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

/** Instances of a service that would leave, of those that it has. */
export interface ServiceLoss {
  /** One of another namespace than the default has that in front: "staging/web". */
  readonly service: string;
  readonly instances: number;
  readonly leaving: number;
}

/** What a change of the rules would take off the roll, told before it is made. */
export function previewRule(state: TreeState, root: string, change: RuleChange): ServiceLoss[] {
  const after = rightsAfter(state, root, change);
  const leaving = new Map<NodeRecord, number>();
  for (const session of state.sessions.values()) {
    // Rules of one namespace say nothing of others, and its admin may ask as often as he likes.
    if (root !== ROOT && rootOf(session.namespace) !== root) continue;
    const { nodes } = lostBy(session, after, BEFORE_ANY_EXPIRY);
    if (nodes.length === 0) continue;
    // They leave already, whatever becomes of this change.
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
  // It would be refused, and change nothing.
  if ('type' in meant) return state.rights;
  return state.rights.changed(root, meant.rule.kind, meant.name, meant.rule);
}

function shownService({ path }: NodeRecord): string {
  const root = rootAbove(path);
  return root === ROOT ? nameOf(path) : `${namespaceOf(root)}/${nameOf(path)}`;
}
