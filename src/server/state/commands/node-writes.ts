/**
 * Applies node writes with ZooKeeper's semantics, and checks errors in the same order as ZooKeeper.
 */

import { isServicesRoot } from '../../../common/codec/instance.js';
import { NO_AUTHOR } from '../../../common/model/audit-records.js';
import {
  ANY_VERSION,
  type Create,
  type Delete,
  type DeleteTree,
  type PurgeHistory,
  type Reap,
  type SetAcl,
  type SetData,
} from '../../../common/model/command.js';
import type {
  CreatedOutcome,
  DeletedOutcome,
  DoneOutcome,
  RejectedOutcome,
  RemovedOutcome,
  SetDataOutcome,
} from '../../../common/model/command-outcome.js';
import { NO_INDEX, NO_SESSION } from '../../../common/model/id-types.js';
import { ADMIN, CREATE, DELETE, WRITE } from '../../../common/model/node.js';
import { comparePaths, parentPath } from '../../../common/model/path.js';
import { measureAcl, resolveAcl } from '../acl.js';
import { type ApplyContext, DONE, NO_INCARNATION, rejected } from '../apply-context.js';
import { DELETE_TREE_NODES_MAX, SUBTREE_WALK_NODES_MAX } from '../limits.js';
import { isCopy, type NodeRecord } from '../node-table.js';
import {
  checkCreateQuota,
  checkStorage,
  checkUpdateQuota,
  classifyUpdate,
} from '../quota-checks.js';
import { countSubtree } from '../quotas.js';
import { checkNotCopy } from '../regions/client-writes.js';
import { checkManagedData, isCriticalManaged } from './managed-instances.js';
import { prepareInstanceWrite } from './suspect-instances.js';

const SUFFIX_DIGITS = 10;

/** Creates a node, with the same rules and order of checks as ZooKeeper. */
export function applyCreate(body: Create, context: ApplyContext): CreatedOutcome | RejectedOutcome {
  const acl = resolveAcl(body.acl, context.envelope.identities);
  if ('type' in acl) return acl;
  const { nodes } = context.state;
  const parent = context.find(parentPath(body.path) ?? body.path);
  if (parent === undefined) return rejected('NO_PARENT', body.path);
  if (!context.hasPermission(CREATE, parent)) return rejected('DENIED', body.path);
  if (isCopy(parent)) return checkNotCopy(parent.path)!;
  const path = body.sequential ? body.path + formatSequenceSuffix(parent.createCount) : body.path;
  const existingNode = nodes.get(path);
  if (existingNode !== undefined && !replacesSuspect(body, existingNode, context))
    return rejected('NODE_EXISTS', path);
  // The leader must be able to delete a managed instance, as it does an ephemeral node.
  if (parent.kind === 'ephemeral' || context.state.extensions.get(parent.path)?.owner)
    return rejected('NO_CHILDREN_FOR_EPHEMERALS', path);
  const isEphemeral = body.nodeKind === 'ephemeral';
  if (isEphemeral && context.session === undefined) return rejected('NO_SESSION', path);
  if (isEphemeral && context.state.regions.isParentOfCopies(path))
    return rejected(
      'INVALID_ARGUMENT',
      `${path} holds the copies from another region, so it cannot be ephemeral`,
    );
  const rejection =
    existingNode === undefined
      ? checkCreateQuota(context, [path], body.data.length, body.nodeKind)
      : checkUpdateQuota(context, existingNode, body.data);
  if (rejection !== undefined) return rejection;
  if (existingNode !== undefined) context.delete(existingNode, 'takeover');
  const stat = context.create(parent, {
    path,
    data: body.data,
    kind: body.nodeKind,
    owner: isEphemeral ? context.session!.id : NO_SESSION,
    ttlMs: body.ttlMs,
    acl,
    incarnation: NO_INCARNATION,
    isSequential: body.sequential,
  });
  return { type: 'created', path, stat };
}

/**
 * Returns whether a create may replace the existing node because that node is a suspect (an
 * instance that timed out or was restored from a backup) or a critical managed instance. Otherwise
 * a ZooKeeper client, which registers by creating a node, would get NODE_EXISTS until it is removed.
 */
function replacesSuspect(
  { nodeKind }: Create,
  existingNode: NodeRecord,
  context: ApplyContext,
): boolean {
  const placeholderKind = context.state.ownerOf(existingNode)?.placeholderKind;
  if (placeholderKind === 'loss') return true;
  const isReplaceable =
    placeholderKind === 'restore' || isCriticalManaged(existingNode.path, context);
  return isReplaceable && nodeKind === 'ephemeral' && context.session !== undefined;
}

function formatSequenceSuffix(createCount: number): string {
  return createCount.toString().padStart(SUFFIX_DIGITS, '0');
}

/** Replaces a node's data if its version matches the expected version. */
export function applySet(body: SetData, context: ApplyContext): SetDataOutcome | RejectedOutcome {
  const node = context.find(body.path);
  if (node === undefined) return rejected('NO_NODE', body.path);
  if (!context.hasPermission(WRITE, node)) return rejected('DENIED', body.path);
  if (body.version !== ANY_VERSION && body.version !== node.version) {
    return rejected('BAD_VERSION', body.path);
  }
  const rejection =
    context.checkSuspectWrite(node) ??
    checkManagedData(body.path, body.data, context) ??
    checkUpdateQuota(context, node, body.data);
  if (rejection !== undefined) return rejection;
  const extension = context.state.extensions.get(node.path);
  const data = prepareInstanceWrite(node, { data: body.data, extension }, context);
  return { type: 'set', stat: context.visibleStat(node, context.setData(node, data)) };
}

/**
 * Deletes a childless node other than the root. Permission is checked first, so that an
 * unauthorized client cannot learn whether the node exists.
 */
export function applyDelete(body: Delete, context: ApplyContext): DeletedOutcome | RejectedOutcome {
  const { path, version } = body;
  const parentNodePath = parentPath(path);
  if (parentNodePath === undefined)
    return rejected('INVALID_ARGUMENT', 'the root cannot be deleted');
  const parent = context.find(parentNodePath);
  if (parent !== undefined && !context.hasPermission(DELETE, parent))
    return rejected('DENIED', path);
  const node = context.find(path);
  if (node === undefined) return rejected('NO_NODE', path);
  if (version !== ANY_VERSION && version !== node.version) return rejected('BAD_VERSION', path);
  if (node.childCount > 0) {
    // ZooKeeper clients cannot see timed-out instances. If those are the node's only children, it
    // looks empty to the client, so delete them along with it.
    const hiddenChildren = context.envelope.hidesSuspects
      ? context.state.hidden.childrenOf(path)
      : [];
    if (node.childCount > hiddenChildren.length) return rejected('NOT_EMPTY', path);
    hiddenChildren.sort((a, b) => comparePaths(a.path, b.path));
    for (const child of hiddenChildren) context.delete(child, 'client');
  }
  context.delete(node, 'client');
  return { type: 'deleted' };
}

/**
 * Deletes a subtree atomically at one revision. Descendants are deleted before their ancestors, in
 * reverse depth-first order, just as a client would have to delete them one by one.
 */
export function applyDeleteTree(
  { path, by }: DeleteTree,
  context: ApplyContext,
): RemovedOutcome | RejectedOutcome {
  const subtreeRoot = context.state.nodes.get(path);
  if (subtreeRoot === undefined) return rejected('NO_NODE', path);
  if (subtreeRoot.parent === undefined)
    return rejected('INVALID_ARGUMENT', 'the root cannot be deleted');
  const rejection = checkSubtreeSize(subtreeRoot);
  if (rejection !== undefined) return rejection;
  const nodes = listSubtree(subtreeRoot);
  const deniedNode = nodes.find((node) => !context.hasPermission(DELETE, node.parent!));
  if (deniedNode !== undefined) return rejected('DENIED', deniedNode.path);
  const copy = nodes.find(isCopy);
  if (copy !== undefined) return checkNotCopy(copy.path)!;
  context.author = by ?? NO_AUTHOR;
  for (let i = nodes.length - 1; i >= 0; i--) context.delete(nodes[i]!, 'client');
  return { type: 'removed', nodes: nodes.length };
}

export function checkSubtreeSize(subtreeRoot: NodeRecord): RejectedOutcome | undefined {
  const nodes = countSubtree(subtreeRoot)?.nodes;
  if (nodes !== undefined && nodes <= DELETE_TREE_NODES_MAX) return undefined;
  const countText = nodes === undefined ? `more than ${SUBTREE_WALK_NODES_MAX}` : `${nodes}`;
  const limit = `at most ${DELETE_TREE_NODES_MAX} can be deleted at once`;
  return rejected(
    'TOO_LARGE',
    `${subtreeRoot.path} contains ${countText} nodes, ${limit}: delete its subtrees first`,
  );
}

/** Lists a subtree depth-first, with parents before children and siblings in name order. */
export function listSubtree(subtreeRoot: NodeRecord): NodeRecord[] {
  const nodes: NodeRecord[] = [];
  const pendingNodes = [subtreeRoot];
  for (let node = pendingNodes.pop(); node !== undefined; node = pendingNodes.pop()) {
    nodes.push(node);
    const children: NodeRecord[] = [];
    node.children?.appendTo(children);
    for (let i = children.length - 1; i >= 0; i--) pendingNodes.push(children[i]!);
  }
  return nodes;
}

/**
 * Replaces a node's ACL. As in ZooKeeper, the expected version is the ACL version, and no event is
 * emitted.
 */
export function applySetAcl(body: SetAcl, context: ApplyContext): SetDataOutcome | RejectedOutcome {
  const { path, version } = body;
  const acl = resolveAcl(body.acl, context.envelope.identities);
  if ('type' in acl) return acl;
  const node = context.find(path);
  if (node === undefined) return rejected('NO_NODE', path);
  if (!context.hasPermission(ADMIN, node)) return rejected('DENIED', path);
  if (version !== ANY_VERSION && version !== node.stat.aclVersion)
    return rejected('BAD_VERSION', path);
  // An ACL that other nodes share stays, so replacing it frees nothing.
  const freedBytes = node.access.refCount > 1 ? 0 : measureAcl(node.access.entries);
  const rejection = checkStorage(context, classifyUpdate(node), measureAcl(acl) - freedBytes);
  if (rejection !== undefined) return rejection;
  const stat = context.setAcl(node, context.state.access.intern(acl));
  return { type: 'set', stat: context.visibleStat(node, stat) };
}

export function applyPurgeHistory(
  body: PurgeHistory,
  context: ApplyContext,
): RemovedOutcome | RejectedOutcome {
  const { path, value } = body;
  const { nodes, valueHistory } = context.state;
  const node = nodes.get(path);
  const versions = valueHistory
    .listForPath(path)
    .filter(({ writeRevision }) => value === NO_INDEX || writeRevision === value);
  const isAllowed =
    (node === undefined || context.hasPermission(WRITE, node)) &&
    versions.every((record) => context.hasPermissionInAcl(record.acl, WRITE, path));
  if (!isAllowed) return rejected('DENIED', path);
  if (versions.length === 0)
    return rejected(
      'NO_NODE',
      value === NO_INDEX
        ? `the value history of ${path}`
        : `revision ${value} in the value history of ${path}`,
    );
  for (const record of versions) valueHistory.remove(record);
  context.audit('forget', path, body);
  return { type: 'removed', nodes: versions.length };
}

export function applyReap(body: Reap, context: ApplyContext): DeletedOutcome | DoneOutcome {
  const node = context.state.nodes.get(body.path);
  const stat = node?.stat;
  const isUnchanged =
    stat?.createRevision === body.createRevision &&
    stat.modifyRevision === body.modifyRevision &&
    stat.createCount === body.createCount;
  if (node === undefined || !isUnchanged || !isReapable(node)) return DONE;
  context.delete(node, 'reap');
  return { type: 'deleted' };
}

/**
 * Returns whether a node may be deleted automatically (reaped). It must have no children, and be
 * either a TTL node or a container node that has had a child, as in ZooKeeper. A service node
 * qualifies if it has ever had an instance or settings, and has no settings now.
 */
export function isReapable(node: NodeRecord): boolean {
  if (node.childCount > 0) return false;
  if (node.kind !== 'container') return node.kind === 'ttl';
  if (!isServicesRoot(node.parent?.path)) return node.createCount > 0;
  return node.dataLength === 0 && (node.createCount > 0 || node.version > 0);
}
