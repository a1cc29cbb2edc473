/** The queries for a service's suspects, and for whether each instance receives traffic. */

import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import { getFailoverPolicy, getSuspectTimeoutMs } from '../../../common/codec/balancing-fields.js';
import { decodeInstance, instancePath, servicePath } from '../../../common/codec/instance.js';
import { describeTraffic } from '../../../common/format/traffic-reasons.js';
import { estimateHealthBytes } from '../../../common/model/health-check.js';
import type { RememberedSuspect } from '../../../common/model/instance.js';
import { PAGE_BYTES_MAX } from '../../../common/model/limits.js';
import { toNamespaceName } from '../../../common/model/namespace.js';
import { READ } from '../../../common/model/node.js';
import { compareNames, lastPathSegment, ROOT } from '../../../common/model/path.js';
import { isAllowedByEntries } from '../../state/acl.js';
import type { SuspectInfo } from '../../state/service-instance-reader.js';
import type { Tree } from '../../state/state-machine.js';
import type { RoutingIndex } from '../indexes/routing-index.js';
import type { PenaltyTable } from '../penalties/penalty-table.js';
import type { Query, QueryResult } from '../read-query-types.js';

type TrafficQuery = Query & { readonly type: 'traffic' };

interface Context {
  readonly identities: readonly string[];
  readonly root: string;
  readonly routing: Pick<RoutingIndex, 'explain'>;
  readonly penalties: Pick<PenaltyTable, 'getCause'>;
}

export function explainTraffic(tree: Tree, query: TrafficQuery, context: Context): QueryResult {
  const { service } = query;
  const { identities, root, routing, penalties } = context;
  const unserved = new Map<string, SuspectInfo>();
  for (const suspect of tree.members.suspects(servicePath(service)))
    if (!suspect.isListed && canReadSuspect(tree, suspect, identities))
      unserved.set(suspect.id, suspect);
  const { ids, nextAfter } = listIds(tree, query, [...unserved.keys()], identities);
  const settings = tree.settings(service);
  const trafficContext = {
    versions: getVersionPolicy(settings.release),
    rollout: settings.release.rollout,
    regions: [tree.regions.localName, ...(getFailoverPolicy(settings.fields)?.regions ?? [])],
    ...(root !== ROOT && { namespace: toNamespaceName(root) }),
  };
  const instances = [];
  let bytes = 0;
  for (const id of ids) {
    const [path, suspect] = [instancePath(service, id), unserved.get(id)];
    const node = tree.canRead(path, identities) ? tree.get(path) : undefined;
    const listed = node && decodeInstance(node);
    // The node of a suspect that is not served does not show the timeout, or does not exist.
    const instance = suspect ? tree.members.toInstance(suspect.row) : listed;
    if (instance === undefined) continue;
    const explanation = routing.explain(service, instance, listed);
    const penalty = penalties.getCause(service, id);
    instances.push(describeTraffic(instance, explanation, { ...trafficContext, penalty }));
    bytes += Buffer.byteLength(JSON.stringify(instances.at(-1)));
    if (bytes > PAGE_BYTES_MAX && ids.length > 1)
      return { type: 'traffic', instances, nextAfter: id };
  }
  return { type: 'traffic', instances, nextAfter };
}

/** Merges a page of the service's nodes with the suspects in the same range of IDs. */
function listIds(
  tree: Tree,
  { service, ids, after, limit }: TrafficQuery,
  suspectIds: readonly string[],
  identities: readonly string[],
) {
  if (ids !== undefined) return { ids, nextAfter: '' };
  const options = { limit, bytesMax: PAGE_BYTES_MAX, withData: true, identities };
  const page = tree.children(servicePath(service), { ...options, ...(after && { after }) });
  const { nodes = [], more = false } = page === 'denied' ? {} : (page ?? {});
  const nodeIds = nodes.map(({ path }) => lastPathSegment(path));
  const isInRange = (id: string) =>
    compareNames(id, after) > 0 && (!more || compareNames(id, nodeIds.at(-1)!) < 0);
  const merged = [...new Set([...nodeIds, ...suspectIds.filter(isInRange)])].sort(compareNames);
  const pageIds = merged.slice(0, limit);
  return { ids: pageIds, nextAfter: more || merged.length > limit ? pageIds.at(-1)! : '' };
}

export function listSuspects(
  tree: Tree,
  { service, after, limit }: Query & { readonly type: 'suspects' },
  { identities }: Context,
): QueryResult {
  const suspectsAfterCursor = tree.members
    .suspects(servicePath(service))
    .filter(({ id }) => compareNames(id, after) > 0)
    .sort((a, b) => compareNames(a.id, b.id));
  const rememberMs = getSuspectTimeoutMs(tree.settings(service).fields);
  const suspects: RememberedSuspect[] = [];
  let bytes = 0;
  for (const suspect of suspectsAfterCursor) {
    if (!canReadSuspect(tree, suspect, identities)) continue;
    const { row, isListed: served, timedOutAt } = suspect;
    bytes += row.data.length + estimateHealthBytes(tree.extensions.get(row.path)?.health);
    if (suspects.length === limit || (bytes > PAGE_BYTES_MAX && suspects.length > 0))
      return { type: 'suspects', suspects, more: true };
    const { source, timeoutMs } = row;
    const [instance, expiresAt] = [tree.members.toInstance(row), timedOutAt + rememberMs];
    suspects.push({ instance, source, served, timedOutAt, timeoutMs, expiresAt });
  }
  return { type: 'suspects', suspects, more: false };
}

/** A suspect that is not served may have no node, so this checks the ACL in its record too. */
function canReadSuspect(
  tree: Tree,
  { path, row }: SuspectInfo,
  identities: readonly string[],
): boolean {
  return (
    tree.canRead(path, identities) &&
    (isAllowedByEntries(row.acl, READ, identities) || tree.rbac.isAdmin(identities, path))
  );
}
