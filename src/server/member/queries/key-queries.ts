/** Counts, selects and describes the keys of a group for `queue-queries.ts`. */
import { KEY_PROBLEMS_MAX } from '../../../common/model/limits.js';
import { compareNames, lastPathSegment } from '../../../common/model/path.js';
import {
  KEY_UNSERVED_MS,
  type KeyCounts,
  type KeyStatus,
  type QueuesRequest,
} from '../../../common/model/queues.js';
import type { GroupKeys, StoredKey } from '../../state/queues/group-keys.js';
import {
  RETURNED_KEYS_BYTES_MAX,
  RETURNED_KEYS_MAX,
  SAMPLED_KEYS_MAX,
} from '../../state/queues/limits.js';
import type { QueueNodes } from '../../state/queues/queue-nodes.js';
import { type Place, toContender } from '../../state/queues/read-queue.js';
import type { KeyOutageReader } from '../indexes/key-outages.js';

/** The estimated size of a queue, a contender or a key, besides its texts. */
const ITEM_BYTES = 48;

export interface KeyReader {
  readonly nodes: QueueNodes;
  readonly outages: KeyOutageReader;
  readonly time: number;
}

export function countKeys({ outages, time }: KeyReader, path: string, group: GroupKeys): KeyCounts {
  const counts = { stuck: 0, failing: 0, unowned: 0, unserved: 0, since: 0 };
  for (const key of group.keys.values()) {
    if (key.state === 'owned') continue;
    const since = outages.getSince(path, key);
    counts[key.state]++;
    if (time - since >= KEY_UNSERVED_MS) counts.unserved++;
    counts.since = Math.min(since, counts.since || since);
  }
  const isLowerBound = group.problems.entries().some(([id, { stuck, failing }]) => {
    const isFull = Math.max(stuck.length, failing.length) === KEY_PROBLEMS_MAX;
    return isFull && group.counts.get(id)! > stuck.length + failing.length;
  });
  return { total: group.keys.size, ...counts, isLowerBound };
}

/** Returns the first keys that a request selects, and the number of all. */
export function selectKeys(all: GroupKeys['keys'], request: Partial<QueuesRequest>) {
  const { key: exactKey, find = '', keyView, keyLimit = 0 } = request;
  const { owner = '', text = find.toLowerCase() } = keyView ?? {};
  const skipsOwned = keyView !== undefined && owner + text === '';
  // The exact matches, the keys without a running owner, and the others.
  const ranks: StoredKey[][] = [[], [], []];
  for (const stored of exactKey ? [all.get(exactKey)] : all.values()) {
    if (stored === undefined || (owner !== '' && stored.owner !== owner)) continue;
    const name = text === '' ? undefined : stored.key.toLowerCase();
    if (name?.includes(text) === false || (skipsOwned && stored.state === 'owned')) continue;
    ranks[name === text ? 0 : stored.state === 'owned' ? 2 : 1]!.push(stored);
  }
  let keys: StoredKey[] = [];
  for (const rank of ranks) if (keys.length < keyLimit) keys = keys.concat(sortKeys(rank));
  return { keys: keys.slice(0, keyLimit), count: ranks.reduce((sum, it) => sum + it.length, 0) };
}

/** Returns some keys of each owner, those that do not run first. */
export function sampleKeys(all: GroupKeys['keys']): StoredKey[] {
  const limit = all.size <= SAMPLED_KEYS_MAX.group ? all.size : SAMPLED_KEYS_MAX.owner;
  const counts = new Map<string, number>();
  return [false, true].flatMap((isOwned) => {
    const keys: StoredKey[] = [];
    for (const stored of all.values()) {
      if ((stored.state === 'owned') !== isOwned) continue;
      const count = counts.get(stored.owner) ?? 0;
      if (count === limit) continue;
      counts.set(stored.owner, count + 1);
      keys.push(stored);
    }
    return sortKeys(keys);
  });
}

/** Puts `shard-9` before `shard-10`. */
function sortKeys(keys: readonly StoredKey[]): StoredKey[] {
  return keys
    .map((stored) => ({ stored, order: stored.key.replace(/\d+/g, (it) => it.padStart(12, '0')) }))
    .sort((a, b) => compareNames(a.order, b.order))
    .map(({ stored }) => stored);
}

export function describeKeys(
  { nodes, outages, time }: KeyReader,
  { path, places }: { readonly path: string; readonly places: readonly Place[] },
  keys: readonly StoredKey[],
): KeyStatus[] {
  if (keys.length === 0) return [];
  const hosts = new Map(
    places.map((it) => [lastPathSegment(it.path), toContender(nodes, it).host]),
  );
  const statuses: KeyStatus[] = [];
  let bytes = 0;
  for (const stored of keys.slice(0, RETURNED_KEYS_MAX)) {
    const { key, state, owner, error, node } = stored;
    const { createRevision: fencingToken = 0, createTime = 0 } = node?.stat ?? {};
    const since = state === 'owned' ? createTime : outages.getSince(path, stored);
    const isUnserved = state !== 'owned' && time - since >= KEY_UNSERVED_MS;
    const host = hosts.get(owner) ?? '';
    const status = { key, state, owner, host, fencingToken, since, isUnserved, error };
    bytes += measureKey(status);
    if (bytes > RETURNED_KEYS_BYTES_MAX) break;
    statuses.push(status);
  }
  return statuses;
}

/** Estimates the size of an item of a response that has these texts. */
export function measure(...texts: string[]): number {
  return texts.reduce((sum, text) => sum + Buffer.byteLength(text), ITEM_BYTES);
}

export function measureKey({ key, owner, host, error }: KeyStatus): number {
  return measure(key, owner, host, error);
}
