/**
 * Compares the response to a read with what the model expects at that revision, based on the
 * version history of all nodes.
 */

import { PAGE_BYTES_MAX, PAGE_NODES_MAX } from '../../../../src/model/limits.js';
import type { TreeNode } from '../../../../src/model/node.js';
import { comparePaths, lastPathSegment } from '../../../../src/model/path.js';
import type { Query, QueryResult } from '../../../../src/server/query.js';
import { nameListToArray } from '../../../support/names.js';
import { listDifference, nodeDifference, statDifference } from './equal.js';
import type { Versions } from './versions.js';

const NO_DATA = new Uint8Array(0);

type NodesQuery = Query & { readonly type: 'list' | 'subtree' | 'instances' };

/**
 * Returns a description of how a read's response differs from the model. Returns undefined if it is
 * correct or the model does not cover the query.
 */
export function answerDifference(
  query: Query,
  answer: QueryResult,
  of: { readonly versions: Versions; readonly revision: number; readonly session: number },
): string | undefined {
  const { versions, revision, session } = of;
  switch (query.type) {
    case 'get':
      return ofNode(answer, versions.at(query.path, revision));
    case 'stat':
      return ofStat(answer, versions.at(query.path, revision));
    case 'names':
      return ofNames(answer, versions.at(query.path, revision), () =>
        versions.childrenAt(query.path, revision),
      );
    case 'count': {
      const nodes = versions.subtreeAt(query.path, revision);
      return ofCount(answer, nodes.length === 0 ? undefined : nodes.length - 1);
    }
    case 'list':
    case 'subtree':
    case 'instances':
      return ofNodes(query, answer, { versions, revision });
    case 'owned': {
      const nodes = versions.subtreeAt('/', revision);
      const own = nodes.filter(({ stat }) => stat.owner === session && session > 0);
      return ofOwned(
        answer,
        own.filter(({ path }) => path.startsWith(query.prefix)),
      );
    }
    case 'services':
      return ofServices(query, answer, versions.childrenAt('/services', revision));
    default:
      return undefined;
  }
}

/**
 * Returns the root of the subtree whose changes can affect a query's result, or undefined if the
 * model does not cover the query.
 */
export function topOf(query: Query): string | undefined {
  if (query.type === 'instances') return `/services/${query.service}`;
  if (query.type === 'services') return '/services';
  const isKnown = query.type === 'get' || query.type === 'list' || query.type === 'subtree';
  return isKnown ? query.path : undefined;
}

function ofNode(answer: QueryResult, expected: TreeNode | undefined): string | undefined {
  if (answer.type !== 'node') return `${answer.type} instead of a node`;
  if (answer.node === undefined || expected === undefined) {
    if (answer.node === expected) return undefined;
    return `${expected?.path ?? answer.node?.path} is ${expected === undefined ? 'not ' : ''}there`;
  }
  return nodeDifference(answer.node, expected);
}

function ofStat(answer: QueryResult, expected: TreeNode | undefined): string | undefined {
  if (answer.type !== 'stat') return `${answer.type} instead of a stat`;
  if (answer.stat !== undefined && expected !== undefined)
    return statDifference(answer.stat, expected.stat);
  if (answer.stat === expected) return undefined;
  return `a node is ${expected === undefined ? 'not ' : ''}there`;
}

function ofNames(
  answer: QueryResult,
  parent: TreeNode | undefined,
  children: () => readonly TreeNode[],
): string | undefined {
  if (answer.type !== 'names') return `${answer.type} instead of names`;
  const { stat, names } = answer;
  const difference = ofStat({ type: 'stat', stat }, parent);
  if (difference !== undefined || parent === undefined) return difference;
  const [seen, expected] = [
    nameListToArray(names).join(),
    children()
      .map(({ path }) => lastPathSegment(path))
      .join(),
  ];
  return seen === expected ? undefined : `names ${seen} instead of ${expected}`;
}

function ofCount(answer: QueryResult, expected: number | undefined): string | undefined {
  if (answer.type !== 'count') return `${answer.type} instead of a count`;
  return answer.count === expected ? undefined : `count ${answer.count} instead of ${expected}`;
}

function ofOwned(answer: QueryResult, expected: readonly TreeNode[]): string | undefined {
  if (answer.type !== 'owned') return `${answer.type} instead of paths`;
  const [seen, own] = [answer.paths, expected.map(({ path }) => path)].map((one) =>
    [...one].sort().join(),
  );
  return seen === own ? undefined : `owns ${seen} instead of ${own}`;
}

function ofNodes(
  query: NodesQuery,
  answer: QueryResult,
  { versions, revision }: { readonly versions: Versions; readonly revision: number },
): string | undefined {
  if (answer.type !== 'nodes') return `${answer.type} instead of nodes`;
  const top = topOf(query)!;
  const isThere = versions.at(top, revision) !== undefined;
  if (answer.nodes === undefined || !isThere) {
    const isEmpty = query.type === 'instances' ? answer.nodes?.length === 0 : !answer.nodes;
    return isEmpty && !isThere ? undefined : `${top} is ${isThere ? '' : 'not '}there`;
  }
  const all = behind(query, allOf(query, top, { versions, revision }));
  const withData = query.type === 'instances' || query.withData;
  const expected = withData ? all : all.map((node) => ({ ...node, data: NO_DATA }));
  return pageDifference(query.limit, answer, expected);
}

function allOf(
  query: NodesQuery,
  top: string,
  { versions, revision }: { readonly versions: Versions; readonly revision: number },
): TreeNode[] {
  if (query.type === 'subtree') return versions.subtreeAt(top, revision);
  const children = versions.childrenAt(top, revision);
  return query.type === 'list' ? children : children.sort(byCreation);
}

export function byCreation({ stat: a }: TreeNode, { stat: b }: TreeNode): number {
  return a.createRevision - b.createRevision || a.ordinal - b.ordinal;
}

function behind(query: NodesQuery, nodes: readonly TreeNode[]): readonly TreeNode[] {
  if (query.type === 'instances') {
    const { after } = query;
    if (after === undefined) return nodes;
    const isBehind = ({ stat }: TreeNode) =>
      stat.createRevision - after.createRevision || stat.ordinal - after.ordinal;
    return nodes.filter((node) => isBehind(node) > 0);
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
function pageDifference(
  limit: number,
  { nodes, more }: { readonly nodes?: readonly TreeNode[] | undefined; readonly more: boolean },
  expected: readonly TreeNode[],
): string | undefined {
  const shown = nodes!;
  const difference = listDifference(shown, expected.slice(0, shown.length));
  if (difference !== undefined) return difference;
  const isMore = shown.length < expected.length;
  if (isMore !== more) return `${shown.length} of ${expected.length}, and more: ${more}`;
  if (!isMore || shown.length >= pageLimit(limit)) return undefined;
  const bytes = [...shown, expected[shown.length]!].reduce((sum, node) => sum + sizeOf(node), 0);
  return bytes > PAGE_BYTES_MAX ? undefined : `only ${shown.length} of ${expected.length}`;
}

function pageLimit(limit: number): number {
  return limit > 0 && limit < PAGE_NODES_MAX ? limit : PAGE_NODES_MAX;
}

function sizeOf({ path, data }: TreeNode): number {
  return path.length + data.length;
}

function ofServices(
  query: Query & { readonly type: 'services' },
  answer: QueryResult,
  children: readonly TreeNode[],
): string | undefined {
  if (answer.type !== 'services') return `${answer.type} instead of services`;
  const there = children.filter(({ path }) => lastPathSegment(path) > query.after);
  const expected = there.map(({ path, stat }) => `${lastPathSegment(path)}: ${stat.childCount}`);
  const shown = answer.services.map(({ name, instances }) => `${name}: ${instances}`);
  const isWrong = shown.some((line, i) => line !== expected[i]);
  const isShort = shown.length < expected.length && !answer.more;
  if (!isWrong && !isShort && shown.length <= expected.length) return undefined;
  return `services ${shown.join()} instead of ${expected.join()}`;
}
