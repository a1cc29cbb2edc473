/**
 * Applies the commands that create and remove namespaces. They are issued from the default
 * namespace.
 */
import { SERVICES_ROOT } from '../../codec/instance.js';
import type { CreateNamespace, RemoveNamespace } from '../../model/command.js';
import { NAMESPACES_MAX } from '../../model/limits.js';
import { fullPath, rootAbove, rootOf } from '../../model/namespace.js';
import type { Outcome, Refused } from '../../model/outcome.js';
import { DONE, refused, type Work } from '../apply-context.js';
import type { NodeRecord } from '../nodes.js';
import { nodesIn, tooManyIn } from './nodes.js';

export function applyCreateNamespace(body: CreateNamespace, work: Work): Outcome {
  const { name } = body;
  const { nodes } = work.state;
  const root = rootOf(name);
  if (nodes.get(root) !== undefined) return refused('NODE_EXISTS', `namespace ${name}`);
  if (nodes.rootCount >= NAMESPACES_MAX)
    return refused('TOO_LARGE', `the limit of ${NAMESPACES_MAX} namespaces is reached: remove one first`);
  work.createRoot(root);
  work.audit('namespace', `${name} created`, body);
  return DONE;
}

export function applyRemoveNamespace(body: RemoveNamespace, work: Work): Outcome {
  const { name } = body;
  const { nodes, rights, quotas, overrides, past } = work.state;
  const root = nodes.get(rootOf(name));
  if (root === undefined) return refused('NO_NODE', `namespace ${name}`);
  const refusal = inUse(body, root, work);
  if (refusal !== undefined) return refusal;
  for (const node of nodesIn(root).slice(1).reverse()) work.delete(node, 'operator');
  rights.removeAll(root.path);
  quotas.removeWithin(root.path);
  overrides.removeWithin(root.path);
  work.state.suspects.removeWhere(({ path }) => rootAbove(path) === root.path);
  past.removeNamespace(root.path);
  work.removeRoot(root);
  work.audit('namespace', `${name} removed`, body);
  return DONE;
}

/**
 * Rejects removing a namespace that is in use. Clients with a session depend on it even if they own
 * no nodes.
 */
function inUse(
  { name, recursive }: RemoveNamespace,
  root: NodeRecord,
  work: Work,
): Refused | undefined {
  const { nodes, sessions } = work.state;
  const clients = sessions.countIn(name);
  if (clients > 0)
    return refused(
      'NOT_EMPTY',
      `namespace ${name} has ${clients} sessions: stop its clients first`,
    );
  if (recursive) return tooManyIn(root);
  // Do not count an empty `/services` node: members create it automatically and never delete it.
  const services = nodes.get(fullPath(root.path, SERVICES_ROOT));
  const left = nodes.countIn(root.path) - (services?.childCount === 0 ? 2 : 1);
  if (left === 0) return undefined;
  return refused(
    'NOT_EMPTY',
    `namespace ${name} contains ${left} nodes: delete them first, or remove it recursively`,
  );
}
