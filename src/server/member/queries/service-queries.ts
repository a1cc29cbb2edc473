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
  let rolloutBytes = 0;
  const summaries = [];
  for (const { name, expected, rollout } of services) {
    if (budget === 0 || rolloutBytes >= PAGE_BYTES_MAX) break;
    const qualifiedName = qualifyName(root, name);
    budget -= counts.advanceCount(qualifiedName, budget);
    if (budget === 0 && summaries.length > 0) break;
    const versionSummary = versions.summarize(qualifiedName);
    if (rollout !== undefined) rolloutBytes += 2 * SUMMARY_TEXT_BYTES_MAX;
    if (versionSummary) rolloutBytes += Buffer.byteLength(JSON.stringify(versionSummary));
    const health = healthOf(qualifiedName);
    const stateCounts = counts.getCounts(qualifiedName, health.reason);
    summaries.push({
      name,
      expected,
      instances: countInstances(stateCounts),
      counts: stateCounts,
      health,
      versions: versionSummary,
      ...(rollout && { rollout }),
    });
  }
  const isCut = summaries.length < services.length;
  return { type: 'services', services: summaries, more: more || isCut };
}

/** The number of children would include the other nodes that clients store beside instances. */
function countInstances({ up, starting, draining, down, suspect }: StateCounts): number {
  return up + starting + draining + down + suspect;
}

export function viewService(
  tree: Tree,
  { service }: QueryOfType<'service'>,
  { counts, healthOf }: QueryContext,
): QueryResult {
  const node = tree.get(servicePath(service));
  const health = healthOf(service);
  const stateCounts = counts.getCounts(service, health.reason);
  const view = {
    service: toClientName(service),
    exists: node !== undefined,
    settings: tree.settings(service),
    instances: countInstances(stateCounts),
    counts: stateCounts,
    health,
  };
  return { type: 'service', service: view };
}
