/** Reads the value history for a client, which sees an old value only if it could read it then. */
import type { DeletedNode, NodeVersion } from '../../common/model/audit-records.js';
import { NO_INDEX, type Revision } from '../../common/model/id-types.js';
import { isKeyPath, NO_KEY_METADATA } from '../../common/model/key-locks.js';
import { PAGE_BYTES_MAX } from '../../common/model/limits.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import { READ } from '../../common/model/node.js';
import { comparePaths, isWithin, pathByteLength } from '../../common/model/path.js';
import { getVisibleAcl, isAllowedByEntries } from './acl.js';
import type { TreeState } from './state-tables.js';
import { decodeNodeVersion } from './value-history.js';

/**
 * Returns the current value at a path, regardless of its ACL, followed by its old values, newest
 * first. The list stops before the first old value whose ACL did not allow the client to read it.
 */
export function listVisibleValues(
  { nodes, keys, rbac, valueHistory }: TreeState,
  path: string,
  identities: readonly string[],
): NodeVersion[] {
  const node = nodes.get(path);
  const flags = isKeyPath(path) && { flags: (keys.get(path) ?? NO_KEY_METADATA).flags };
  const values = [
    ...(node === undefined ? [] : [{ ...decodeNodeVersion(node), ...flags }]),
    ...valueHistory.listValues(path),
  ];
  if (rbac.isAdmin(identities, path)) return values;
  const firstHiddenIndex = values.findIndex(
    ({ acl, end }) => end && !isAllowedByEntries(acl, READ, identities),
  );
  return values
    .slice(0, firstHiddenIndex < 0 ? undefined : firstHiddenIndex)
    .map((value) => ({ ...value, acl: getVisibleAcl(value.acl, identities) ?? [] }));
}

export interface DeletedNodesRequest {
  readonly path: string;
  /** If not 0, only the nodes that this revision has deleted. */
  readonly deleteRevision: Revision;
  /** The last path of the previous page, or empty. */
  readonly after: string;
  readonly limit: number;
  readonly identities: readonly string[];
}

/**
 * Lists the paths of a subtree that have no node, but the value with which one was deleted, in path
 * order. A path that was deleted several times is listed with its last such value.
 */
export function listDeletedNodes(
  state: TreeState,
  { path, deleteRevision, after, limit, identities }: DeletedNodesRequest,
): { readonly nodes: DeletedNode[]; readonly more: boolean } {
  const { nodes: existingNodes, rbac, valueHistory } = state;
  const root = extractNamespaceRoot(path);
  const revisionsByPath = new Map<string, Revision>();
  for (const record of valueHistory.listLatest(path, deleteRevision)) {
    if (deleteRevision !== NO_INDEX && record.revision < deleteRevision) break;
    const isMatch =
      record.isDeleted &&
      isWithin(record.path, path) &&
      extractNamespaceRoot(record.path) === root &&
      (after === '' || comparePaths(record.path, after) > 0);
    if (isMatch && existingNodes.get(record.path) === undefined)
      revisionsByPath.getOrInsert(record.path, record.revision);
  }
  const nodes: DeletedNode[] = [];
  let bytes = 0;
  for (const nodePath of [...revisionsByPath.keys()].sort(comparePaths)) {
    if (rbac.mode === 'enforce' && !rbac.isAllowed(identities, 'read', nodePath)) continue;
    const value = listVisibleValues(state, nodePath, identities).find(
      ({ end }) => end!.isDeleted && end!.revision === revisionsByPath.get(nodePath),
    );
    if (value === undefined) continue;
    if (nodes.length >= limit || bytes > PAGE_BYTES_MAX) return { nodes, more: true };
    const { revision, data, end } = value;
    nodes.push({ path: nodePath, revision, dataLength: data.length, end: end! });
    bytes += pathByteLength(nodePath + end!.actor + end!.reason);
  }
  return { nodes, more: false };
}
