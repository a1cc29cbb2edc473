/** The size of query results and events. */
import { estimateHealthBytes } from '../../../common/model/health-check.js';
import type { Delivery } from '../member-api.js';
import type { QueryResult } from '../read-query-types.js';
import { estimateBytes } from '../watches/watch-dispatcher.js';

/**
 * Estimates the wire size of a response, for the per-connection send limits. Only responses that
 * carry node data or many names are counted.
 */
export function estimateResponseBytes(response: QueryResult): number {
  switch (response.type) {
    case 'node':
      return response.node?.data.length ?? 0;
    case 'nodes':
      return sum(
        response.nodes ?? [],
        ({ path, data, extension }) =>
          path.length + data.length + estimateHealthBytes(extension?.health),
      );
    case 'names':
      return response.names.bytes;
    case 'owned':
      return sum(response.paths, ({ length }) => length);
    case 'batch':
      return sum(response.results, estimateResponseBytes);
    default:
      return 0;
  }
}

export function estimateDeliveryBytes(deliveries: readonly Delivery[]): number {
  return sum(deliveries, (delivery) => {
    if (delivery.type === 'events') return estimateBytes(delivery.batch.events);
    if (delivery.type === 'snapshot') return estimateBytes(delivery.nodes);
    return delivery.type === 'queryResult' ? estimateResponseBytes(delivery.result) : 0;
  });
}

function sum<Item>(items: readonly Item[], measure: (item: Item) => number): number {
  let bytes = 0;
  for (const item of items) bytes += measure(item);
  return bytes;
}
