/**
 * Reads the keys of a group (`common/model/group-nodes.ts`): those that have an owner, and those that
 * a participant offers to own. While no participant offers any, the last lists can stand for the offers.
 */
import {
  decodeKey,
  KEYS_NAME,
  type KeyProblems,
  PROBLEMS_NAME,
  parseKeyList,
  parseKeyProblems,
  SHARES_NAME,
} from '../../../common/model/group-nodes.js';
import { KEY_ERROR_BYTES_MAX, KEY_PROBLEMS_MAX } from '../../../common/model/limits.js';
import { compareByCreation } from '../../../common/model/node.js';
import { childPath, lastPathSegment } from '../../../common/model/path.js';
import type { KeyStatus } from '../../../common/model/queues.js';
import type { NodeRecord } from '../node-table.js';
import { LISTED_KEYS_READ_MAX } from './limits.js';
import type { QueueNodes } from './queue-nodes.js';
import { HASH_PATH } from './recipes.js';

export interface StoredKey extends Pick<KeyStatus, 'key' | 'state' | 'owner' | 'error'> {
  /** The node that has put the key into its state: its own, its owner's problems, or a list. */
  readonly source: NodeRecord;
  readonly node: NodeRecord | undefined;
}

export interface GroupKeys {
  readonly keys: Map<string, StoredKey>;
  /** The following are by participant ID. */
  readonly counts: ReadonlyMap<string, number>;
  readonly problems: ReadonlyMap<string, KeyProblems>;
}

const JSON_ARRAY_START = 0x5b;

/** Most names need no decoding. A name that another program has chosen stands for itself. */
export function toKey(name: string): string {
  return name.includes('%') ? (decodeKey(name) ?? name) : name;
}

/** Returns the lists that are offered or, if there are none, those that are left. */
export function listKeyLists(nodes: QueueNodes, group: string): NodeRecord[] {
  const lists = nodes
    .listChildren(childPath(group, SHARES_NAME))
    .filter(({ path, data }) => HASH_PATH.test(path) && data[0] === JSON_ARRAY_START)
    .sort(compareByCreation);
  const offered = lists.filter(({ childCount }) => childCount > 0);
  return offered.length > 0 ? offered : lists;
}

/** Yields each list, the oldest first, with the names of its keys. */
function* readKeyLists(nodes: QueueNodes, group: string, offeredOnly: boolean) {
  const itemsMax = nodes.itemCount + LISTED_KEYS_READ_MAX;
  for (const list of listKeyLists(nodes, group)) {
    if (nodes.itemCount >= itemsMax || (offeredOnly && list.childCount === 0)) return;
    const names = parseKeyList(nodes.readText(list));
    nodes.itemCount += names.length;
    yield { list, names };
  }
}

/** Returns undefined if an ACL hides a part of the group, because the rest would mislead. */
export function readGroupKeys(
  nodes: QueueNodes,
  group: string,
  { offeredOnly = false } = {},
): GroupKeys | undefined {
  const parts = [KEYS_NAME, PROBLEMS_NAME, SHARES_NAME].map((name) => childPath(group, name));
  if (parts.some((path) => nodes.isHidden(path))) return undefined;
  const keys = new Map<string, StoredKey>();
  const counts = new Map<string, number>();
  for (const node of nodes.listChildren(childPath(group, KEYS_NAME))) {
    const key = toKey(lastPathSegment(node.path));
    const owner = nodes.readText(node, KEY_ERROR_BYTES_MAX);
    keys.set(key, { key, state: 'owned', owner, error: '', source: node, node });
    counts.set(owner, (counts.get(owner) ?? 0) + 1);
  }
  const problems = new Map<string, KeyProblems>();
  for (const source of nodes.listChildren(childPath(group, PROBLEMS_NAME)))
    problems.set(lastPathSegment(source.path), applyProblems(keys, source, nodes.readText(source)));
  for (const { list: source, names } of readKeyLists(nodes, group, offeredOnly))
    for (const key of names.map(toKey))
      if (!keys.has(key))
        keys.set(key, { key, state: 'unowned', owner: '', error: '', source, node: undefined });
  return { keys, counts, problems };
}

/** Returns the problems that apply. Their node names a key for a moment after that has moved. */
function applyProblems(
  keys: Map<string, StoredKey>,
  source: NodeRecord,
  text: string,
): KeyProblems {
  const id = lastPathSegment(source.path);
  const isOwn = (key: string) => keys.get(key)?.owner === id;
  const recorded = parseKeyProblems(text);
  const stuck = recorded.stuck.slice(0, KEY_PROBLEMS_MAX).filter(isOwn);
  const failing = recorded.failing
    .slice(0, KEY_PROBLEMS_MAX)
    .filter(({ key }) => isOwn(key))
    .map(({ key, error }) => ({ key, error: error.slice(0, KEY_ERROR_BYTES_MAX).toWellFormed() }));
  for (const { key, error } of failing)
    keys.set(key, { ...keys.get(key)!, state: 'failing', error, source });
  for (const key of stuck) keys.set(key, { ...keys.get(key)!, state: 'stuck', source });
  return { stuck, failing };
}
