/** The queries of `api/managed-instances.ts`. */
import type { CommandBody } from '../../../common/model/command.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import type { ManagedFilter } from '../../../common/model/instance-extension.js';
import { PAGE_NODES_MAX } from '../../../common/model/limits.js';
import { qualifyPath, toClientPath, toNamespaceName } from '../../../common/model/namespace.js';
import type { TreeNode } from '../../../common/model/node.js';
import { comparePaths, parentPath } from '../../../common/model/path.js';
import type { Sender, Tree } from '../../state/state-machine.js';
import type { QueryResult } from '../read-query-types.js';

export interface Client {
  readonly identities: readonly string[];
  /** Root path of the client's namespace. */
  readonly root: string;
}

/** Returns the sender of a dry run: the client, without a session. */
export function toDryRunSender(
  { kind }: Pick<CommandBody, 'kind'>,
  { identities, root }: Client,
): Sender {
  const namespace = toNamespaceName(root);
  return { kind, session: NO_SESSION, epoch: 0, seq: 0, ackedSeq: 0, identities, namespace };
}

/** Returns a page of the managed instances of the services that the client has a permission for. */
export function listManagedNodes(
  tree: Tree,
  { filter, after }: { readonly filter: ManagedFilter; readonly after: string },
  { identities, root }: Client,
): QueryResult {
  const nodes: TreeNode[] = [];
  for (const path of tree.extensions.findManaged(root, filter)) {
    if (after !== '' && comparePaths(path, qualifyPath(root, after)) <= 0) continue;
    if (!isVisible(tree, path, identities)) continue;
    if (nodes.length === PAGE_NODES_MAX) return { type: 'nodes', nodes, more: true };
    nodes.push({ ...tree.get(path)!, path: toClientPath(path) });
    if (filter.firstOnly) break;
  }
  return { type: 'nodes', nodes, more: false };
}

const VERBS = ['register', 'read', 'operate'] as const;

function isVisible(tree: Tree, path: string, identities: readonly string[]): boolean {
  const { rbac } = tree;
  const service = parentPath(path)!;
  return (
    (rbac.mode !== 'enforce' || VERBS.some((verb) => rbac.isAllowed(identities, verb, service))) &&
    tree.isAllowedByNodeAcl(service, identities) &&
    tree.isAllowedByNodeAcl(path, identities)
  );
}
