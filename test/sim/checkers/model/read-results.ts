/**
 * Compares the response to a read with what the model expects at that revision, based on the
 * version history of all nodes.
 */

import { PAGE_BYTES_MAX, PAGE_NODES_MAX } from '../../../../src/common/model/limits.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { comparePaths, lastPathSegment } from '../../../../src/common/model/path.js';
import type { Query, QueryResult } from '../../../../src/server/member/read-query-types.js';
import { nameListToArray } from '../../../support/builders/names.js';
import { listDifference, nodeDifference, statDifference } from './equal.js';
import type { Versions } from './versions.js';

const NO_DATA = new Uint8Array(0);

type NodesQuery = Query & { readonly type: 'list' | 'subtree' | 'instances' };

/**
 * Returns a description of how a read's response differs from the model. Returns undefined if it is
 * correct or the model does not cover the query.
 */
export function diffReadResult(
  query: Query,
  response: QueryResult,
  context: { readonly versions: Versions; readonly revision: number; readonly session: number },
): string | undefined {
  const { versions, revision, session } = context;
  switch (query.type) {
    case 'get':
      return diffNode(response, versions.at(query.path, revision));
    case 'stat':
      return diffStat(response, versions.at(query.path, revision));
    case 'names':
      return diffNames(response, versions.at(query.path, revision), () =>
        versions.childrenAt(query.path, revision),
      );
    case 'count': {
      const nodes = versions.subtreeAt(query.path, revision);
      return diffCount(response, nodes.length === 0 ? undefined : nodes.length - 1);
    }
    case 'list':
    case 'subtree':
    case 'instances':
      return diffNodes(query, response, { versions, revision });
    case 'owned': {
      const nodes = versions.subtreeAt('/', revision);
      const ownedNodes = nodes.filter(({ stat }) => stat.owner === session && session > 0);
      return diffOwnedPaths(
        response,
        ownedNodes.filter(({ path }) => path.startsWith(query.prefix)),
      );
    }
    case 'services':
      return diffServices(query, response, versions.childrenAt('/services', revision));
    default:
      return undefined;
  }
}

/**
 * Returns the root of the subtree whose changes can affect a query's result, or undefined if the
 * model does not cover the query.
 */
export function getQueryRoot(query: Query): string | undefined {
  if (query.type === 'instances') return `/services/${query.service}`;
  if (query.type === 'services') return '/services';
  const isKnown = query.type === 'get' || query.type === 'list' || query.type === 'subtree';
  return isKnown ? query.path : undefined;
}

function diffNode(response: QueryResult, expected: TreeNode | undefined): string | undefined {
  if (response.type !== 'node') return `${response.type} instead of a node`;
  if (response.node === undefined || expected === undefined) {
    if (response.node === expected) return undefined;
    return `${expected?.path ?? response.node?.path} is ${expected === undefined ? 'not ' : ''}there`;
  }
  return nodeDifference(response.node, expected);
}

function diffStat(response: QueryResult, expected: TreeNode | undefined): string | undefined {
  if (response.type !== 'stat') return `${response.type} instead of a stat`;
  if (response.stat !== undefined && expected !== undefined)
    return statDifference(response.stat, expected.stat);
  if (response.stat === expected) return undefined;
  return `a node is ${expected === undefined ? 'not ' : ''}there`;
}

function diffNames(
  response: QueryResult,
  parent: TreeNode | undefined,
  children: () => readonly TreeNode[],
): string | undefined {
  if (response.type !== 'names') return `${response.type} instead of names`;
  const { stat, names } = response;
  const difference = diffStat({ type: 'stat', stat }, parent);
  if (difference !== undefined || parent === undefined) return difference;
  const [actual, expected] = [
    nameListToArray(names).join(),
    children()
      .map(({ path }) => lastPathSegment(path))
      .join(),
  ];
  return actual === expected ? undefined : `names ${actual} instead of ${expected}`;
}

function diffCount(response: QueryResult, expected: number | undefined): string | undefined {
  if (response.type !== 'count') return `${response.type} instead of a count`;
  return response.count === expected ? undefined : `count ${response.count} instead of ${expected}`;
}

function diffOwnedPaths(response: QueryResult, expected: readonly TreeNode[]): string | undefined {
  if (response.type !== 'owned') return `${response.type} instead of paths`;
  const [actual, expectedPaths] = [response.paths, expected.map(({ path }) => path)].map((paths) =>
    [...paths].sort().join(),
  );
  return actual === expectedPaths ? undefined : `owns ${actual} instead of ${expectedPaths}`;
}

function diffNodes(
  query: NodesQuery,
  response: QueryResult,
  { versions, revision }: { readonly versions: Versions; readonly revision: number },
): string | undefined {
  if (response.type !== 'nodes') return `${response.type} instead of nodes`;
  const rootPath = getQueryRoot(query)!;
  const exists = versions.at(rootPath, revision) !== undefined;
  if (response.nodes === undefined || !exists) {
    const isEmpty = query.type === 'instances' ? response.nodes?.length === 0 : !response.nodes;
    return isEmpty && !exists ? undefined : `${rootPath} is ${exists ? '' : 'not '}there`;
  }
  const expectedNodes = filterAfterCursor(
    query,
    listExpectedNodes(query, rootPath, { versions, revision }),
  );
  const withData = query.type === 'instances' || query.withData;
  const expected = withData
    ? expectedNodes
    : expectedNodes.map((node) => ({ ...node, data: NO_DATA }));
  return diffPage(query.limit, response, expected);
}

function listExpectedNodes(
  query: NodesQuery,
  rootPath: string,
  { versions, revision }: { readonly versions: Versions; readonly revision: number },
): TreeNode[] {
  if (query.type === 'subtree') return versions.subtreeAt(rootPath, revision);
  const children = versions.childrenAt(rootPath, revision);
  return query.type === 'list' ? children : children.sort(byCreation);
}

export function byCreation({ stat: a }: TreeNode, { stat: b }: TreeNode): number {
  return a.createRevision - b.createRevision || a.ordinal - b.ordinal;
}

function filterAfterCursor(query: NodesQuery, nodes: readonly TreeNode[]): readonly TreeNode[] {
  if (query.type === 'instances') {
    const { after } = query;
    if (after === undefined) return nodes;
    const compareToCursor = ({ stat }: TreeNode) =>
      stat.createRevision - after.createRevision || stat.ordinal - after.ordinal;
    return nodes.filter((node) => compareToCursor(node) > 0);
  }
  const { after } = query;
  if (after === '') return nodes;
  if (query.type === 'list') return nodes.filter(({ path }) => lastPathSegment(path) > after);
  return nodes.filter(({ path }) => comparePaths(path, after) > 0);
}

/**
 * Compares a page of results with the expected nodes. A page must end at its item limit, its byte
 * limit or the last node, and `more` must be set accordingly.
 */
function diffPage(
  limit: number,
  { nodes, more }: { readonly nodes?: readonly TreeNode[] | undefined; readonly more: boolean },
  expected: readonly TreeNode[],
): string | undefined {
  const actualItems = nodes!;
  const difference = listDifference(actualItems, expected.slice(0, actualItems.length));
  if (difference !== undefined) return difference;
  const hasMore = actualItems.length < expected.length;
  if (hasMore !== more) return `${actualItems.length} of ${expected.length}, and more: ${more}`;
  if (!hasMore || actualItems.length >= pageLimit(limit)) return undefined;
  const bytes = [...actualItems, expected[actualItems.length]!].reduce(
    (sum, node) => sum + getNodeSize(node),
    0,
  );
  return bytes > PAGE_BYTES_MAX ? undefined : `only ${actualItems.length} of ${expected.length}`;
}

function pageLimit(limit: number): number {
  return limit > 0 && limit < PAGE_NODES_MAX ? limit : PAGE_NODES_MAX;
}

function getNodeSize({ path, data }: TreeNode): number {
  return path.length + data.length;
}

function diffServices(
  query: Query & { readonly type: 'services' },
  response: QueryResult,
  children: readonly TreeNode[],
): string | undefined {
  if (response.type !== 'services') return `${response.type} instead of services`;
  const remainingServices = children.filter(({ path }) => lastPathSegment(path) > query.after);
  const expected = remainingServices.map(
    ({ path, stat }) => `${lastPathSegment(path)}: ${stat.childCount}`,
  );
  const actualItems = response.services.map(({ name, instances }) => `${name}: ${instances}`);
  const isWrong = actualItems.some((line, i) => line !== expected[i]);
  const isShort = actualItems.length < expected.length && !response.more;
  if (!isWrong && !isShort && actualItems.length <= expected.length) return undefined;
  return `services ${actualItems.join()} instead of ${expected.join()}`;
}
