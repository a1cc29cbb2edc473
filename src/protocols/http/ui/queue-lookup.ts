/** Reads locks and groups for the web UI, and finds them for its search, overview and tree. */
import {
  type HeldLock,
  isPartOfQueue,
  listEnclosingFilters,
  selectHeldLocks,
} from '../../../common/catalog/queue-lookup.js';
import { describeUnservedKeys } from '../../../common/format/queues.js';
import { ROOT, splitPath } from '../../../common/model/path.js';
import {
  appendQueues,
  type Queue,
  type QueueFilter,
  type QueuesRequest,
} from '../../../common/model/queues.js';
import type { FoundQueues, QueuePanel, QueueRow } from '../../../common/model/ui-queue-views.js';
import type { HealthIssue } from '../../../common/model/ui-views.js';
import { UI_QUEUE_PAGES_MAX, UI_SEARCH_RESULTS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';

/** The contenders that the tree shows of a queue. Its own page has them all. */
const PANEL_CONTENDERS_MAX = 10;

/** The paths and labels are those of nodes, so they are shown to the users who see the tree. */
export function mayReadQueues({ service, viewer }: ViewDataSource): boolean {
  return service.status().accessMode === 'enforce' || viewer.isLocalClient;
}

/** Returns the queues that the user may read. */
export async function readQueues(
  source: ViewDataSource,
  filter: QueueFilter & Pick<QueuesRequest, 'keyView'>,
) {
  const queues: Queue[] = [];
  const query = { type: 'queues', ...filter, path: filter.path ?? ROOT } as const;
  let page = mayReadQueues(source)
    ? await source.readIfAllowed({ ...query, after: undefined }, 'queues')
    : undefined;
  for (let count = 1; page !== undefined; count++) {
    const { next: after, isPartial } = page;
    appendQueues(queues, page.queues);
    if (after === undefined || count === UI_QUEUE_PAGES_MAX)
      return { queues, isPartial, isTruncated: after !== undefined };
    page = await source.readIfAllowed({ ...query, after }, 'queues');
  }
  return { queues, isPartial: true, isTruncated: false };
}

export function toQueueRow({ keys: _, sampledKeys: __, ...queue }: Queue): QueueRow {
  return queue;
}

async function readEnclosingQueues(source: ViewDataSource, node: string): Promise<Queue[]> {
  const lists = await Promise.all(listEnclosingFilters(node).map((it) => readQueues(source, it)));
  return lists.flatMap(({ queues }) => queues);
}

export async function findQueuePanel(
  source: ViewDataSource,
  node: string,
): Promise<QueuePanel | undefined> {
  const queue = (await readEnclosingQueues(source, node)).find((it) => isPartOfQueue(it, node));
  if (queue === undefined) return undefined;
  const [key] = queue.keys;
  const contenders = queue.contenders.slice(0, PANEL_CONTENDERS_MAX);
  return { ...toQueueRow(queue), contenders, ...(key && { key }) };
}

/** Returns the first of what the deletion of a node with its subtree takes from running programs. */
export async function listHeldLocks(source: ViewDataSource, path: string): Promise<HeldLock[]> {
  const { queues } = await readQueues(source, { path });
  const enclosing = await readEnclosingQueues(source, path);
  return selectHeldLocks([...queues, ...enclosing], path).slice(0, UI_SEARCH_RESULTS_MAX);
}

/** `text` is in lower case. */
export async function searchQueues(source: ViewDataSource, text: string): Promise<FoundQueues> {
  const filter = { find: text, contenderLimit: 1, keyLimit: UI_SEARCH_RESULTS_MAX };
  const { queues, isTruncated } = await readQueues(source, filter);
  const isExact = (name: string) => Number(name.toLowerCase() === text);
  const keys = queues
    .flatMap(({ path, keys: found }) => found.map((key) => ({ ...key, path })))
    .sort((a, b) => isExact(b.key) - isExact(a.key));
  const keyCount = queues.reduce((sum, { matchingKeys }) => sum + matchingKeys, 0);
  return {
    queues: queues.slice(0, UI_SEARCH_RESULTS_MAX).map(toQueueRow),
    keys: keys.slice(0, UI_SEARCH_RESULTS_MAX),
    hasMore: isTruncated || Math.max(queues.length, keyCount) > UI_SEARCH_RESULTS_MAX,
  };
}

export async function findQueueIssues(source: ViewDataSource): Promise<HealthIssue[]> {
  const { queues } = await readQueues(source, { hasUnservedKeys: true, contenderLimit: 1 });
  return queues.slice(0, UI_SEARCH_RESULTS_MAX).map(({ path, keyCounts }) => ({
    level: 'broken',
    label: 'UNSERVED',
    text: `${path}: ${describeUnservedKeys(keyCounts!)}`,
    since: keyCounts!.since,
    cause: ['locks', ...splitPath(path)].map(encodeURIComponent).join('/'),
    causeText: 'Keys',
  }));
}
