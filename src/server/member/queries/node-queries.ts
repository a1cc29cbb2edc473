/** Reads and counts of single nodes, without the instances that the client must not see. */

import { isInServicesTree, isInstancePath } from '../../../common/codec/instance.js';
import { UNPAGED_RESPONSE_BYTES_MAX } from '../../../common/model/limits.js';
import { NO_NAMES, type NodeStat } from '../../../common/model/node.js';
import { isOmittedFor } from '../../../common/model/omission.js';
import { parentPath } from '../../../common/model/path.js';
import type { Tree } from '../../state/state-machine.js';
import type { Registrant } from '../../state/state-tables.js';
import type { PointRead, QueryResult } from '../read-query-types.js';
import { redactStat } from '../watches/acl-filter.js';
import { deniedResponse, type PointReadContext, withRelativePath } from './query-context.js';
import { estimateResponseBytes } from './response-size.js';

export function shouldHideSuspects(tree: Tree, { hidesSuspects }: PointReadContext): boolean {
  return hidesSuspects === true && tree.hidden.mayExist;
}

export function isHiddenFrom(context: PointReadContext, tree: Tree, path: string): boolean {
  return shouldHideSuspects(tree, context) && tree.hidden.has(path);
}

export function countVisible(tree: Tree, path: string, context: PointReadContext) {
  if (isHiddenFrom(context, tree, path)) return undefined;
  const count = tree.countBelow(path, context);
  if (typeof count !== 'number' || !shouldHideSuspects(tree, context)) return count;
  return (
    count -
    tree.hidden.countBelow(path, (nodePath) =>
      tree.isAllowedByNodeAcl(nodePath, context.identities),
    )
  );
}

const NOT_FOUND_RESPONSES: Readonly<Record<PointRead['type'], QueryResult>> = {
  get: { type: 'node', node: undefined },
  stat: { type: 'stat', stat: undefined },
  names: { type: 'names', stat: undefined, names: NO_NAMES },
};

export function readPoint(tree: Tree, query: PointRead, context: PointReadContext): QueryResult {
  const { identities, session, authorizer } = context;
  const { path } = query;
  const isAllowedAsRegistrant = canReadAsRegistrant(tree, query, { identities, session });
  const denial = isAllowedAsRegistrant
    ? undefined
    : authorizer.checkAccess(identities, 'read', path);
  if (denial !== undefined) return deniedResponse(denial, context);
  if (isHiddenFrom(context, tree, path)) return NOT_FOUND_RESPONSES[query.type];
  if (!isAllowedByAcl(tree, query, identities)) return deniedResponse(path, context);
  const result = readNode(tree, query, context);
  const isRedacted =
    isAllowedAsRegistrant &&
    tree.rbac.mode === 'enforce' &&
    !tree.rbac.isAllowed(identities, 'read', path);
  if (isRedacted && result.type === 'stat')
    return { type: 'stat', stat: result.stat && redactStat(session, result.stat) };
  if (context.omitted === undefined || !isInServicesTree(path)) return result;
  return applyOmissions(result, path, context);
}

type PointResult = Extract<QueryResult, { readonly type: 'node' | 'stat' | 'names' }>;

function readNode(tree: Tree, { type, path }: PointRead, context: PointReadContext): PointResult {
  const hiddenNodes = shouldHideSuspects(tree, context) ? tree.hidden : undefined;
  if (type === 'get') {
    const node = tree.get(path);
    const visibleNode =
      node && hiddenNodes ? { ...node, stat: hiddenNodes.visibleStat(path, node.stat) } : node;
    return { type: 'node', node: visibleNode && withRelativePath(visibleNode) };
  }
  const storedStat = tree.stat(path);
  const stat = storedStat && hiddenNodes ? hiddenNodes.visibleStat(path, storedStat) : storedStat;
  if (type === 'stat') return { type, stat };
  return { type, stat, names: hiddenNodes?.visibleNames(path) ?? tree.names(path) };
}

/** Adjusts the result for the node of a service, or for an instance that its lists omit. */
function applyOmissions(
  result: PointResult,
  path: string,
  { omitted, session }: PointReadContext,
): QueryResult {
  const stat = result.type === 'node' ? result.node?.stat : result.stat;
  if (stat === undefined) return result;
  const service = omitted!.getService(path);
  if (service === undefined) {
    const omission = omitted!.getOmission(path);
    return isOmittedFor(omission, session) ? { ...result, isOmitted: true } : result;
  }
  const adjusted = withStat(result, service.adjustStat(stat, session));
  if (adjusted.type !== 'names') return adjusted;
  const names = service.filterNames(adjusted.names, session);
  return names === adjusted.names ? adjusted : { ...adjusted, names, allNames: adjusted.names };
}

function withStat(result: PointResult, stat: NodeStat): PointResult {
  return result.type === 'node'
    ? { ...result, node: { ...result.node!, stat } }
    : { ...result, stat };
}

export function readPoints(
  tree: Tree,
  queries: readonly PointRead[],
  context: PointReadContext,
): QueryResult {
  const results: QueryResult[] = [];
  let bytes = 0;
  for (const query of queries) {
    const response = readPoint(tree, query, context);
    bytes += estimateResponseBytes(response);
    if (bytes > UNPAGED_RESPONSE_BYTES_MAX) return { type: 'batch', results: [], isTooLarge: true };
    results.push(response);
  }
  return { type: 'batch', results, isTooLarge: false };
}

/**
 * A client with the `register` permission may read its own instance without `read`, and may check
 * whether the parent nodes exist. ZooKeeper clients do this check before they create the node.
 */
function canReadAsRegistrant(tree: Tree, { type, path }: PointRead, context: Registrant): boolean {
  if (tree.rbac.mode === 'open' || type === 'names') return false;
  if (tree.isOwnInstance(path, context)) return true;
  if (type !== 'stat') return false;
  return isInstancePath(path)
    ? tree.rbac.isAllowed(context.identities, 'register', path)
    : tree.rbac.mayRegisterBelow(context.identities, path);
}

/**
 * Checks the ACLs for a point read. A client that may list the parent may also read the node's
 * stat.
 */
function isAllowedByAcl(
  tree: Tree,
  { type, path }: PointRead,
  identities: readonly string[],
): boolean {
  if (tree.isAllowedByNodeAcl(path, identities)) return true;
  const parent = parentPath(path);
  return type === 'stat' && parent !== undefined && tree.isAllowedByNodeAcl(parent, identities);
}
