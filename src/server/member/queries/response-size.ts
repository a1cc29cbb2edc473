/**
 * The memory of query results and events, for backpressure. It exceeds their size on the wire, so
 * the same number bounds both.
 */
import { servicePath } from '../../../common/codec/instance.js';
import { PAGE_BYTES_MAX } from '../../../common/model/limits.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import {
  estimateNodeBytes,
  estimateNodesBytes,
  NODE_BYTES,
} from '../../../common/model/node-size.js';
import type { Tree } from '../../state/state-machine.js';
import type { Delivery } from '../member-api.js';
import type { Query, QueryResult } from '../read-query-types.js';
import { estimateBytes } from '../watches/watch-dispatcher.js';
import { pageLimit } from './query-context.js';

/** The memory of a field or an array element, besides its content. */
const VALUE_BYTES = 16;
/** The assumed size of a child's name. Responses share a list of names until it changes. */
const NAME_BYTES = 64;

export function estimateResponseBytes(response: QueryResult): number {
  switch (response.type) {
    case 'node':
      return response.node === undefined ? NODE_BYTES : estimateNodeBytes(response.node);
    case 'stat':
      return NODE_BYTES;
    case 'nodes':
      return estimateNodesBytes(response.nodes ?? []) + estimateValueBytes(response.weights);
    case 'hosts':
      return sum(
        response.hosts,
        ({ name, agents, drain, nodes }) =>
          estimateValueBytes([name, agents, drain]) + estimateNodesBytes(nodes),
      );
    case 'names':
      return NODE_BYTES + response.names.bytes;
    case 'batch':
      return sum(response.results, estimateResponseBytes);
    default:
      return estimateValueBytes(response);
  }
}

/**
 * Predicts `estimateResponseBytes` for a query from the current state, without authorizing it. A
 * type of query that has no cheap prediction counts as a full page.
 */
export function predictResponseBytes(tree: Tree, query: Query, root: string): number {
  switch (query.type) {
    case 'stat':
    case 'count':
    case 'acl':
      return NODE_BYTES;
    case 'get':
      return NODE_BYTES + (tree.stat(qualifyPath(root, query.path))?.dataLength ?? 0);
    case 'names':
      return NODE_BYTES + NAME_BYTES * (tree.stat(qualifyPath(root, query.path))?.childCount ?? 0);
    case 'batch':
      return sum(query.queries, (pointRead) => predictResponseBytes(tree, pointRead, root));
    case 'list':
      return predictPageBytes(tree, qualifyPath(root, query.path), query);
    case 'instances': {
      const page = { limit: query.limit, withData: true, after: '' };
      return predictPageBytes(tree, qualifyPath(root, servicePath(query.service)), page);
    }
    default:
      return PAGE_BYTES_MAX;
  }
}

function predictPageBytes(
  tree: Tree,
  path: string,
  { limit, withData, after }: Omit<Extract<Query, { readonly type: 'list' }>, 'type' | 'path'>,
): number {
  const page = { limit: pageLimit(limit), bytesMax: PAGE_BYTES_MAX, withData, after };
  return estimateNodesBytes(tree.children(path, page)?.nodes ?? []);
}

export function estimateDeliveryBytes(deliveries: readonly Delivery[]): number {
  return sum(deliveries, (delivery) => {
    if (delivery.type === 'events') return estimateBytes(delivery.batch.events);
    if (delivery.type === 'snapshot') return estimateBytes(delivery.nodes);
    return delivery.type === 'queryResult' ? estimateResponseBytes(delivery.result) : 0;
  });
}

/** Measures any plain data, so that no type of result can be left out. */
function estimateValueBytes(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return VALUE_BYTES + value.length;
  if (typeof value !== 'object' || value === null) return VALUE_BYTES;
  if (Symbol.iterator in value)
    return VALUE_BYTES + sum(value as Iterable<unknown>, estimateValueBytes);
  let bytes = VALUE_BYTES;
  for (const name in value) bytes += estimateValueBytes((value as Record<string, unknown>)[name]);
  return bytes;
}

function sum<Item>(items: Iterable<Item>, measure: (item: Item) => number): number {
  let bytes = 0;
  for (const item of items) bytes += measure(item);
  return bytes;
}
