/**
 * The query for locks, semaphores, elections and groups. `holders`, `why`, `status`, the web UI and
 * the metrics all read it, so they agree.
 */
import type { Steps } from '../../../common/lib/time/time-slicing.js';
import { PAGE_BYTES_MAX } from '../../../common/model/limits.js';
import { qualifyPath, toClientPath } from '../../../common/model/namespace.js';
import { childPath, isWithin, lastPathSegment, parentPath } from '../../../common/model/path.js';
import {
  type Contender,
  isHolder,
  type QueueCursor,
  type QueuePart,
  type QueuesRequest,
} from '../../../common/model/queues.js';
import type { GroupKeys } from '../../state/queues/group-keys.js';
import { QUEUE_PAGE_ITEMS_MAX } from '../../state/queues/limits.js';
import { FULL_ACCESS } from '../../state/queues/queue-nodes.js';
import { type Place, readQueue, toContender } from '../../state/queues/read-queue.js';
import type { Tree } from '../../state/state-machine.js';
import type { QueryResult } from '../read-query-types.js';
import {
  countKeys,
  describeKeys,
  type KeyReader,
  measure,
  measureKey,
  sampleKeys,
  selectKeys,
} from './key-queries.js';
import { deniedResponse, type QueryContext } from './query-context.js';

/** A client that may read only a part of the subtree gets the queues in that part. */
export function listQueues(tree: Tree, query: QueuesRequest, context: QueryContext): QueryResult {
  const { identities, root, authorizer, keyOutages } = context;
  const top = qualifyPath(root, query.path);
  const readsBelow = tree.rbac
    .listGrants(identities, root)
    .some(({ verb, path }) => (verb === 'read' || verb === 'admin') && isWithin(path, query.path));
  const denial = readsBelow ? undefined : authorizer.checkAccess(identities, 'read', top);
  if (denial !== undefined || !tree.isAllowedByNodeAcl(top, identities))
    return deniedResponse(denial ?? top, context);
  const isEnforced = tree.rbac.mode === 'enforce';
  const isPartial = !tree.canRead(top, identities);
  const canRead = (path: string) =>
    (!tree.hasAnyAcl && !isPartial && isWithin(path, top)) || tree.canRead(path, identities);
  const seesSessions = !isEnforced || tree.rbac.isAllowed(identities, 'operate', root);
  const nodes = tree.locks.queues.open({ canRead, seesSessions });
  const reader = { nodes, outages: keyOutages, time: context.clock.wallMs() };
  const paths = listPaths(tree, query, root).filter(
    (path) => canRead(path) && isReachable(tree, path, top, identities),
  );
  return { type: 'queues', ...readPage(reader, paths, query), isPartial };
}

/** Yields the full paths at which the page may have a queue. */
function* listPaths(
  { locks: { queues } }: Tree,
  query: QueuesRequest,
  root: string,
): Generator<string> {
  const index = query.hasUnservedKeys || query.key ? queues.groups : queues.all;
  const top = qualifyPath(root, query.path);
  const after = query.after && qualifyPath(root, query.after.path);
  const first = after === undefined ? top : query.after!.node && after;
  if (first && isWithin(first, top) && index.has(first)) yield first;
  if (query.isExact) return;
  const prefix = childPath(top, '');
  let path = index.findNext(after !== undefined && after > prefix ? after : prefix);
  for (; path?.startsWith(prefix); path = index.findNext(path)) yield path;
}

/** As in a listing of the subtree, the ACL of a node hides all that is below it. */
function isReachable(tree: Tree, path: string, top: string, identities: readonly string[]) {
  for (let it = path; tree.hasAnyAcl && it !== top; it = parentPath(it)!)
    if (!tree.isAllowedByNodeAcl(it, identities)) return false;
  return true;
}

/** The cursor is always a path that the client may read. */
function readPage(reader: KeyReader, paths: Iterable<string>, query: QueuesRequest) {
  const queues: QueuePart[] = [];
  let next: QueueCursor | undefined;
  let bytes = 0;
  for (const path of paths) {
    if (bytes >= PAGE_BYTES_MAX || reader.nodes.itemCount >= QUEUE_PAGE_ITEMS_MAX)
      return { queues, next };
    reader.nodes.itemCount++;
    next = { path: toClientPath(path), node: '' };
    const match = matchQueue(reader, path, query);
    if (match === undefined) continue;
    const { summary, describe } = match;
    const places = match.places.slice(0, query.contenderLimit || undefined);
    // If the last contender of the previous page has left, the queue begins again.
    const lastNode = query.after?.path === summary.path ? query.after.node : '';
    const start = places.findIndex((place) => toClientPath(place.path) === lastNode) + 1;
    const contenders: Contender[] = [];
    queues.push({ ...summary, contenders, isContinued: start > 0 });
    for (const place of places.slice(start)) {
      if (bytes >= PAGE_BYTES_MAX)
        return { queues, next: { ...next, node: contenders.at(-1)!.node } };
      contenders.push(describe(place));
      bytes += measureContender(contenders.at(-1)!);
    }
    const { lastRun, keys } = summary;
    bytes += measure(path, lastRun?.client ?? '', lastRun?.host ?? '', lastRun?.error ?? '');
    for (const key of keys) bytes += measureKey(key);
  }
  return { queues, next: undefined };
}

/** Returns undefined if there is no queue at the path that matches the filter. */
function matchQueue(reader: KeyReader, path: string, filter: Partial<QueuesRequest>) {
  const { nodes, outages, time } = reader;
  const stored = readQueue(nodes, path);
  if (stored === undefined) return undefined;
  const { kind, limit, places, lastRun } = stored;
  const group = kind === 'group' ? outages.readKeys(nodes, path, time) : undefined;
  const keyCounts = group && countKeys(reader, path, group);
  if (filter.hasUnservedKeys && !keyCounts?.unserved) return undefined;
  const describe = (place: Place) => addKeys(toContender(nodes, place), group);
  const find = filter.find?.toLowerCase() ?? '';
  const hasText = (...texts: string[]) => texts.some((text) => text.toLowerCase().includes(find));
  const { keys, count } = selectKeys(group?.keys ?? new Map(), filter);
  const isFound = () =>
    hasText(toClientPath(path), lastRun?.client ?? '') ||
    places
      .values()
      .map(describe)
      .some(({ host, client, value }) => hasText(host, client, value));
  if (count === 0 && (filter.key || !isFound())) return undefined;
  const summary = {
    path: toClientPath(path),
    kind,
    limit,
    holderCount: places.filter(isHolder).length,
    waiterCount: places.filter(({ state }) => state === 'waiting').length,
    lastRun,
    keyCounts,
    keys: describeKeys(reader, { path, places }, keys),
    matchingKeys: count,
    ...(filter.keyView &&
      group && { sampledKeys: describeKeys(reader, { path, places }, sampleKeys(group.keys)) }),
  };
  return { summary, places, describe };
}

function addKeys(contender: Contender, group: GroupKeys | undefined): Contender {
  if (group === undefined) return contender;
  const id = lastPathSegment(contender.node);
  const { stuck = [], failing = [] } = group.problems.get(id) ?? {};
  const keyCount = group.counts.get(id) ?? 0;
  return { ...contender, keyCount, stuckKeys: stuck, failingKeys: failing };
}

function measureContender(contender: Contender): number {
  const { node, host, client, value, stuckKeys, failingKeys } = contender;
  const failures = failingKeys.flatMap(({ key, error }) => [key, error]);
  return measure(node, host, client, value, ...stuckKeys, ...failures);
}

/** Returns the number of unserved keys of each group that has any, by its full path. */
export function* countUnservedKeys(
  tree: () => Tree,
  outages: KeyReader['outages'],
  time: number,
): Steps<Map<string, number>> {
  const counts = new Map<string, number>();
  const findNext = (path: string) => tree().locks.queues.groups.findNext(path);
  for (let path = findNext(''); path !== undefined; path = findNext(path)) {
    const reader = { nodes: tree().locks.queues.open(FULL_ACCESS), outages, time };
    const match = matchQueue(reader, path, { hasUnservedKeys: true });
    if (match !== undefined) counts.set(path, match.summary.keyCounts!.unserved);
    yield;
  }
  return counts;
}
