/**
 * Applies the commands that create and remove namespaces. They are issued from the default
 * namespace.
 */
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import type { CreateNamespace, RemoveNamespace } from '../../../common/model/command.js';
import type { Outcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import {
  extractNamespaceRoot,
  qualifyPath,
  toNamespaceRoot,
} from '../../../common/model/namespace.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { NAMESPACES_MAX } from '../limits.js';
import type { NodeRecord } from '../node-table.js';
import { checkSubtreeSize, listSubtree } from './node-writes.js';

export function applyCreateNamespace(body: CreateNamespace, context: ApplyContext): Outcome {
  const { name } = body;
  const { nodes } = context.state;
  const root = toNamespaceRoot(name);
  if (nodes.get(root) !== undefined) return rejected('NODE_EXISTS', `namespace ${name}`);
  if (nodes.rootCount >= NAMESPACES_MAX)
    return rejected(
      'TOO_LARGE',
      `the limit of ${NAMESPACES_MAX} namespaces is reached: remove one first`,
    );
  context.createRoot(root);
  context.audit('namespace', `${name} created`, body);
  return DONE;
}

export function applyRemoveNamespace(body: RemoveNamespace, context: ApplyContext): Outcome {
  const { name } = body;
  const { nodes, rbac, quotas, overrides, valueHistory } = context.state;
  const root = nodes.get(toNamespaceRoot(name));
  if (root === undefined) return rejected('NO_NODE', `namespace ${name}`);
  const rejection = checkNamespaceUnused(body, root, context);
  if (rejection !== undefined) return rejection;
  for (const node of listSubtree(root).slice(1).reverse()) context.delete(node, 'operator');
  rbac.removeAll(root.path);
  quotas.removeWithin(root.path);
  overrides.removeWithin(root.path);
  context.state.hostMaintenance.removeWithin(root.path);
  context.state.hosts.removeWithin(root.path);
  context.state.hostIndex.removeWithin(root.path);
  context.state.suspects.removeWhere(({ path }) => extractNamespaceRoot(path) === root.path);
  context.state.primaries.removeWithin(root.path);
  context.state.formerPrimaries.removeWithin(root.path);
  context.state.tagHistory.removeWithin(root.path);
  valueHistory.removeNamespace(root.path);
  context.removeRoot(root);
  context.audit('namespace', `${name} removed`, body);
  return DONE;
}

/**
 * Rejects removing a namespace that is in use. Clients with a session depend on it even if they own
 * no nodes.
 */
function checkNamespaceUnused(
  { name, recursive }: RemoveNamespace,
  root: NodeRecord,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { nodes, sessions } = context.state;
  const sessionCount = sessions.countIn(name);
  if (sessionCount > 0)
    return rejected(
      'NOT_EMPTY',
      `namespace ${name} has ${sessionCount} sessions: stop its clients first`,
    );
  if (context.state.regions.links.has(root.path))
    return rejected('NOT_EMPTY', `namespace ${name} has links to other regions: remove them first`);
  if (recursive) return checkSubtreeSize(root);
  // Do not count an empty `/services` node: members create it automatically and never delete it.
  const services = nodes.get(qualifyPath(root.path, SERVICES_ROOT));
  const nodeCount = nodes.countIn(root.path) - (services?.childCount === 0 ? 2 : 1);
  if (nodeCount === 0) return undefined;
  return rejected(
    'NOT_EMPTY',
    `namespace ${name} contains ${nodeCount} nodes: delete them first, or remove it recursively`,
  );
}
