/**
 * Applies node writes with ZooKeeper's semantics, and checks errors in the same order as ZooKeeper.
 */

import { isServicesRoot } from '../../codec/instance.js';
import { NOBODY } from '../../model/audit-records.js';
import {
  ANY_VERSION,
  type Create,
  type Delete,
  type DeleteTree,
  type Forget,
  type Reap,
  type SetAcl,
  type SetData,
} from '../../model/command.js';
import { NO_INDEX, NO_SESSION } from '../../model/ids.js';
import { DELETE_TREE_NODES_MAX, SUBTREE_WALK_NODES_MAX } from '../../model/limits.js';
import { ADMIN, CREATE, DELETE, WRITE } from '../../model/node.js';
import type { Created, DataSet, Deleted, Done, Refused, Removed } from '../../model/outcome.js';
import { comparePaths, parentPath } from '../../model/path.js';
import { resolveAcl } from '../acl.js';
import { DONE, NO_INCARNATION, refused, type Work } from '../apply-context.js';
import type { NodeRecord } from '../nodes.js';
import { countSubtree } from '../quotas.js';

const SUFFIX_DIGITS = 10;

/** Creates a node, with the same rules and order of checks as ZooKeeper. */
export function applyCreate(body: Create, work: Work): Created | Refused {
  const acl = resolveAcl(body.acl, work.envelope.identities);
  if ('type' in acl) return acl;
  const { nodes } = work.state;
  const parent = work.find(parentPath(body.path) ?? body.path);
  if (parent === undefined) return refused('NO_PARENT', body.path);
  if (!work.may(CREATE, parent)) return refused('DENIED', body.path);
  const path = body.sequential ? body.path + suffix(parent.createCount) : body.path;
  const held = nodes.get(path);
  if (held !== undefined && !isClaim(body, held, work)) return refused('NODE_EXISTS', path);
  if (parent.kind === 'ephemeral') return refused('NO_CHILDREN_FOR_EPHEMERALS', path);
  const isEphemeral = body.nodeKind === 'ephemeral';
  if (isEphemeral && work.session === undefined) return refused('NO_SESSION', path);
  const refusal =
    held === undefined
      ? newProblem(path, body, work)
      : work.overQuota(path, body.data.length - held.dataLength);
  if (refusal !== undefined) return refusal;
  if (held !== undefined) work.delete(held, 'takeover');
  const stat = work.create(parent, {
    path,
    data: body.data,
    kind: body.nodeKind,
    owner: isEphemeral ? work.session!.id : NO_SESSION,
    ttlMs: body.ttlMs,
    acl,
    incarnation: NO_INCARNATION,
    isNumbered: body.sequential,
  });
  return { type: 'created', path, stat };
}

function newProblem(path: string, { data }: Create, work: Work): Refused | undefined {
  return work.hasQuotas ? work.overQuotaBy([path], data.length) : undefined;
}

/**
 * Returns whether the create replaces a suspect. ZooKeeper clients register by creating a node.
 * They cannot see a suspect that timed out, and would otherwise wait for a restored one to
 * disappear.
 */
function isClaim({ nodeKind }: Create, held: NodeRecord, { state, session }: Work): boolean {
  const keeping = state.ownerOf(held)?.keeping;
  if (keeping !== 'restore') return keeping === 'loss';
  return nodeKind === 'ephemeral' && session !== undefined;
}

function suffix(createCount: number): string {
  return createCount.toString().padStart(SUFFIX_DIGITS, '0');
}

/** Replaces a node's data if its version matches the expected version. */
export function applySet(body: SetData, work: Work): DataSet | Refused {
  const node = work.find(body.path);
  if (node === undefined) return refused('NO_NODE', body.path);
  if (!work.may(WRITE, node)) return refused('DENIED', body.path);
  if (body.version !== ANY_VERSION && body.version !== node.version) {
    return refused('BAD_VERSION', body.path);
  }
  const refusal =
    work.suspectRefusal(node) ?? work.overQuota(body.path, body.data.length - node.dataLength);
  if (refusal !== undefined) return refusal;
  return { type: 'set', stat: work.visibleStat(node, work.setData(node, body.data)) };
}

/**
 * Deletes a childless node other than the root. Permission is checked first, so that an
 * unauthorized client cannot learn whether the node exists.
 */
export function applyDelete(body: Delete, work: Work): Deleted | Refused {
  const { path, version } = body;
  const above = parentPath(path);
  if (above === undefined) return refused('INVALID_ARGUMENT', 'the root cannot be deleted');
  const parent = work.find(above);
  if (parent !== undefined && !work.may(DELETE, parent)) return refused('DENIED', path);
  const node = work.find(path);
  if (node === undefined) return refused('NO_NODE', path);
  if (version !== ANY_VERSION && version !== node.version) return refused('BAD_VERSION', path);
  if (node.childCount > 0) {
    // A service that looks empty to the sender is deleted together with its suspects.
    const hidden = work.envelope.hidesSuspects ? work.state.hidden.childrenOf(path) : [];
    if (node.childCount > hidden.length) return refused('NOT_EMPTY', path);
    hidden.sort((a, b) => comparePaths(a.path, b.path));
    for (const child of hidden) work.delete(child, 'client');
  }
  work.delete(node, 'client');
  return { type: 'deleted' };
}

/**
 * Deletes a subtree atomically at one revision. Descendants are deleted before their ancestors, in
 * reverse depth-first order, just as a client would have to delete them one by one.
 */
export function applyDeleteTree({ path, by }: DeleteTree, work: Work): Removed | Refused {
  const top = work.state.nodes.get(path);
  if (top === undefined) return refused('NO_NODE', path);
  if (top.parent === undefined) return refused('INVALID_ARGUMENT', 'the root cannot be deleted');
  const refusal = tooManyIn(top);
  if (refusal !== undefined) return refusal;
  const nodes = nodesIn(top);
  const denied = nodes.find((node) => !work.may(DELETE, node.parent!));
  if (denied !== undefined) return refused('DENIED', denied.path);
  work.hand = by ?? NOBODY;
  for (let i = nodes.length - 1; i >= 0; i--) work.delete(nodes[i]!, 'client');
  return { type: 'removed', nodes: nodes.length };
}

export function tooManyIn(top: NodeRecord): Refused | undefined {
  const nodes = countSubtree(top)?.nodes;
  if (nodes !== undefined && nodes <= DELETE_TREE_NODES_MAX) return undefined;
  const holds = nodes === undefined ? `more than ${SUBTREE_WALK_NODES_MAX}` : `${nodes}`;
  const limit = `at most ${DELETE_TREE_NODES_MAX} can be deleted at once`;
  return refused('TOO_LARGE', `${top.path} contains ${holds} nodes, ${limit}: delete its subtrees first`);
}

/** Lists a subtree depth-first, with parents before children and siblings in name order. */
export function nodesIn(top: NodeRecord): NodeRecord[] {
  const nodes: NodeRecord[] = [];
  const pending = [top];
  for (let node = pending.pop(); node !== undefined; node = pending.pop()) {
    nodes.push(node);
    const children: NodeRecord[] = [];
    node.children?.appendTo(children);
    for (let i = children.length - 1; i >= 0; i--) pending.push(children[i]!);
  }
  return nodes;
}

/**
 * Replaces a node's ACL. As in ZooKeeper, the expected version is the ACL version, and no event is
 * emitted.
 */
export function applySetAcl(body: SetAcl, work: Work): DataSet | Refused {
  const { path, version } = body;
  const acl = resolveAcl(body.acl, work.envelope.identities);
  if ('type' in acl) return acl;
  const node = work.find(path);
  if (node === undefined) return refused('NO_NODE', path);
  if (!work.may(ADMIN, node)) return refused('DENIED', path);
  if (version !== ANY_VERSION && version !== node.stat.aclVersion)
    return refused('BAD_VERSION', path);
  const stat = work.setAcl(node, work.state.access.intern(acl));
  return { type: 'set', stat: work.visibleStat(node, stat) };
}

export function applyForget(body: Forget, work: Work): Removed | Refused {
  const { path, value } = body;
  const { nodes, past } = work.state;
  const node = nodes.get(path);
  const found = past.of(path).filter(({ wroteAt }) => value === NO_INDEX || wroteAt === value);
  const isAllowed =
    (node === undefined || work.may(WRITE, node)) &&
    found.every((record) => work.mayBy(record.acl, WRITE, path));
  if (!isAllowed) return refused('DENIED', path);
  if (found.length === 0)
    return refused(
      'NO_NODE',
      value === NO_INDEX ? `the value history of ${path}` : `revision ${value} in the value history of ${path}`,
    );
  for (const record of found) past.remove(record);
  work.audit('forget', path, body);
  return { type: 'removed', nodes: found.length };
}

export function applyReap(body: Reap, work: Work): Deleted | Done {
  const node = work.state.nodes.get(body.path);
  const stat = node?.stat;
  const isSame =
    stat?.createRevision === body.createRevision &&
    stat.modifyRevision === body.modifyRevision &&
    stat.createCount === body.createCount;
  if (node === undefined || !isSame || !isReapable(node)) return DONE;
  work.delete(node, 'reap');
  return { type: 'deleted' };
}

/**
 * Returns whether a node may be reaped: it is childless, and is a TTL node or a container that has
 * been used. As in ZooKeeper, a container counts as used once it has had a child. A service node
 * counts as used from its first instance or settings, and is never reaped while it has settings.
 */
export function isReapable(node: NodeRecord): boolean {
  if (node.childCount > 0) return false;
  if (node.kind !== 'container') return node.kind === 'ttl';
  if (!isServicesRoot(node.parent?.path)) return node.createCount > 0;
  return node.dataLength === 0 && (node.createCount > 0 || node.version > 0);
}
