/** Queries that summarize services, and the lazy indexes that catalog queries use. */

import { SUMMARY_TEXT_BYTES_MAX } from '../../../common/catalog/rollout.js';
import { servicePath } from '../../../common/codec/instance.js';
import { PAGE_BYTES_MAX } from '../../../common/model/limits.js';
import { qualifyName, toClientName } from '../../../common/model/namespace.js';
import type { Tree } from '../../state/state-machine.js';
import type { InstanceCounts } from '../indexes/instance-counts.js';
import {
  INSTANCES_COUNTED_AT_ONCE_MAX,
  INSTANCES_COUNTED_PER_PAGE_MAX,
  PAGE_SUMMARIES_MAX,
} from '../limits.js';
import type { Query, QueryResult, StateCounts } from '../read-query-types.js';
import { pageLimit, type QueryContext, type QueryOfType } from './query-context.js';

type Client = Pick<QueryContext, 'identities' | 'root'>;

/**
 * Runs one step of building the lazy indexes that a query uses, and returns true if more may be
 * needed. The query would build them itself, but would hold the event loop meanwhile.
 */
export function advanceIndexes(
  tree: Tree,
  counts: InstanceCounts,
  query: Query,
  client: Client,
): boolean {
  let budget = INSTANCES_COUNTED_AT_ONCE_MAX;
  if (
    (query.type === 'hosts' && !query.recordsOnly) ||
    (query.type === 'previewDrain' && query.host !== '')
  )
    return tree.advanceHostIndex(client.root, budget);
  if (query.type !== 'service' && query.type !== 'services') return false;
  const services =
    query.type === 'service'
      ? [{ name: query.service }]
      : readServices(tree, query, client).services;
  for (const { name } of services) {
    budget -= counts.advanceCount(qualifyName(client.root, name), budget);
    if (budget === 0) return true;
  }
  return false;
}

function readServices(tree: Tree, query: QueryOfType<'services'>, { identities, root }: Client) {
  const isVisible = (name: string) =>
    tree.canRead(servicePath(qualifyName(root, name)), identities);
  const limit = pageLimit(query.limit, PAGE_SUMMARIES_MAX);
  return tree.services({ root, after: query.after, limit, isVisible });
}

export function listServices(
  tree: Tree,
  query: QueryOfType<'services'>,
  context: QueryContext,
): QueryResult {
  const { root, counts, healthOf, versions } = context;
  const { services, more } = readServices(tree, query, context);
  // A read that precedes a pipelined write cannot wait for `advanceIndexes`. End its page early
  // instead of decoding a large catalog in one step.
  let budget = INSTANCES_COUNTED_PER_PAGE_MAX;
  let length = 0;
  let rolloutBytes = 0;
  while (length < services.length && budget > 0 && rolloutBytes < PAGE_BYTES_MAX) {
    const { name, rollout } = services[length]!;
    budget -= counts.advanceCount(qualifyName(root, name), budget);
    if (budget === 0 && length > 0) break;
    length++;
    if (rollout !== undefined) rolloutBytes += 2 * SUMMARY_TEXT_BYTES_MAX;
    const summary = versions.summarize(qualifyName(root, name));
    if (summary !== undefined) rolloutBytes += Buffer.byteLength(JSON.stringify(summary));
  }
  const summaries = services.slice(0, length).map(({ name, ...settings }) => {
    const qualifiedName = qualifyName(root, name);
    const health = healthOf(qualifiedName);
    return {
      name,
      ...settings,
      ...withTotal(counts.getCounts(qualifiedName, health.reason)),
      health,
      versions: versions.summarize(qualifiedName),
    };
  });
  return { type: 'services', services: summaries, more: more || length < services.length };
}

/** The number of children would include the other nodes that clients store beside instances. */
function withTotal(counts: StateCounts) {
  const { up, starting, draining, down, suspect } = counts;
  return { instances: up + starting + draining + down + suspect, counts };
}

export function viewService(
  tree: Tree,
  { service }: QueryOfType<'service'>,
  { counts, healthOf }: QueryContext,
): QueryResult {
  const node = tree.get(servicePath(service));
  const health = healthOf(service);
  const view = {
    service: toClientName(service),
    exists: node !== undefined,
    settings: tree.settings(service),
    ...withTotal(counts.getCounts(service, health.reason)),
    health,
  };
  return { type: 'service', service: view };
}
