/** Builds the web UI's list of locks and groups, and its view of one of them. */
import { invalidArgument } from '../../../common/model/errors.js';
import { lastPathSegment, validatePath } from '../../../common/model/path.js';
import type { Queue } from '../../../common/model/queues.js';
import type {
  KeySample,
  QueueDetails,
  QueueListing,
} from '../../../common/model/ui-queue-views.js';
import { localOnlyError } from '../auth.js';
import { UI_ROWS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import { parseCount, parseSearchText, type Query, selectPage } from './query-params.js';
import { mayReadQueues, readQueues, toQueueRow } from './queue-lookup.js';

/** The holders that a row of the list names. */
const NAMED_HOLDERS_MAX = 3;

export async function buildQueuesView(source: ViewDataSource, query: Query): Promise<QueueListing> {
  if (!mayReadQueues(source)) throw localOnlyError('returns node values');
  const filter = { find: parseSearchText(query.find), contenderLimit: NAMED_HOLDERS_MAX };
  const { queues, ...extent } = await readQueues(source, filter);
  const groups = queues.filter(({ kind }) => kind === 'group');
  const locks = queues.filter(({ kind }) => kind !== 'group');
  const isUnserved = ({ keyCounts }: Queue) => Math.sign(keyCounts?.unserved ?? 0);
  groups.sort((a, b) => isUnserved(b) - isUnserved(a));
  return {
    groups: selectPage(groups.map(toQueueRow), { from: query.groupsFrom }),
    locks: selectPage(locks.map(toQueueRow), query),
    ...extent,
  };
}

export async function buildQueueView(source: ViewDataSource, query: Query): Promise<QueueDetails> {
  const { path = '' } = query;
  const validationError = validatePath(path);
  if (validationError !== undefined) throw invalidArgument(validationError);
  if (!mayReadQueues(source)) throw localOnlyError('returns node values');
  const { queues } = await readQueues(source, {
    path,
    isExact: true,
    contenderLimit: parseCount(query.from) + UI_ROWS_MAX,
    keyLimit: parseCount(query.keysFrom) + UI_ROWS_MAX,
    keyView: { owner: query.owner ?? '', text: parseSearchText(query.find) },
  });
  const [queue] = queues;
  const { contenders = [], keys = [], sampledKeys = [], matchingKeys = 0 } = queue ?? {};
  const samples = Map.groupBy(sampledKeys, ({ owner }) => owner);
  const toSample = (owner: string, count: number): KeySample => {
    const sampled = samples.get(owner) ?? [];
    return { keys: sampled.map(({ key, state, since }) => ({ key, state, since })), count };
  };
  const details = {
    unowned: toSample('', queue?.keyCounts?.unowned ?? 0),
    keys: { ...selectPage(keys, { from: query.keysFrom }), matching: matchingKeys },
  };
  const { rows, from } = selectPage(contenders, query);
  if (queue === undefined) return { ...details, contenders: { rows, from, matching: 0 } };
  const { contenders: _, ...summary } = toQueueRow(queue);
  const matching = Math.max(contenders.length, queue.holderCount + queue.waiterCount);
  const withSamples = rows.map((row) =>
    queue.keyCounts ? { ...row, sample: toSample(lastPathSegment(row.node), row.keyCount) } : row,
  );
  return { ...details, queue: summary, contenders: { rows: withSamples, from, matching } };
}
