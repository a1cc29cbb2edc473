/**
 * Records what a group's nodes do not say: since when each key has had no running owner, and whether
 * its owners have crashed. A released key has no node, and a participant's problems are replaced
 * whenever one of them changes. After a checkpoint has replaced the tree, the times are later than
 * the true ones, never earlier.
 */
import type { Cause, TreeEvent } from '../../../common/model/event.js';
import {
  KEYS_NAME,
  PROBLEMS_NAME,
  parseKeyProblems,
  SHARES_NAME,
} from '../../../common/model/group-nodes.js';
import { KEY_PROBLEMS_MAX } from '../../../common/model/limits.js';
import { childPath, lastPathSegment, parentPath } from '../../../common/model/path.js';
import {
  type GroupKeys,
  listKeyLists,
  readGroupKeys,
  type StoredKey,
  toKey,
} from '../../state/queues/group-keys.js';
import {
  ABANDONED_GROUP_MS,
  CRASH_LOOP_OWNERS_MIN,
  KEY_RECOVERY_MS,
  RETAINED_LIST_MS_MIN,
  SPARE_OUTAGES_MAX,
} from '../../state/queues/limits.js';
import { FULL_ACCESS, type QueueNodes } from '../../state/queues/queue-nodes.js';
import type { State } from '../../state/state-machine.js';
import type { AppliedEntry, ServiceIndex } from './service-index.js';

/** A period in which a key does not run. A new owner that fails at once does not end it. */
type Outage = {
  readonly since: number;
  /** The number of owners that have crashed in a row. */
  readonly crashCount: number;
} & (
  | { readonly state: 'released'; readonly hasFailed: boolean }
  | { readonly state: 'claimed'; readonly claimedAt: number }
  | { readonly state: 'troubled' }
);

interface GroupOutages {
  readonly byKey: Map<string, Outage>;
  /** The size of `byKey` at which the keys that the group no longer has are dropped. */
  sizeMax: number;
  /**
   * When a key was lost with its session, or 0 if one has been claimed or released since. It is
   * undefined if that happened before the checkpoint.
   */
  crashedAt: number | undefined;
  /** When the group's empty `keys` node was removed. Undefined if not since the checkpoint. */
  keysRemovedAt?: number;
}

export type KeyOutageReader = Pick<KeyOutages, 'readKeys' | 'getSince'>;

const CRASH_CAUSES: ReadonlySet<Cause> = new Set(['expiry', 'grace', 'revoke', 'denied']);
const PARTS = [KEYS_NAME, PROBLEMS_NAME, SHARES_NAME].map((name) => `/${name}`);
const [KEYS_PART, PROBLEMS_PART] = PARTS as [string, string];
const DECODER = new TextDecoder();

export class KeyOutages implements ServiceIndex {
  readonly #state: State;
  readonly #groups = new Map<string, GroupOutages>();
  #resetTime: number;

  constructor(state: State, time: number) {
    this.#state = state;
    this.#resetTime = time;
  }

  reset(time: number): void {
    this.#groups.clear();
    this.#resetTime = time;
  }

  onApplied({ events, time }: AppliedEntry): void {
    let recovered: Map<Map<string, Outage>, Set<string>> | undefined;
    for (const event of events) {
      const { path, type } = event;
      if (type === 'deleted') this.#recordDeletion(path, time);
      const end = path.lastIndexOf('/');
      const part = PARTS.find((name) => path.endsWith(name, end));
      if (part === undefined || type === 'changed') continue;
      const group = path.slice(0, end - part.length);
      const outages = this.#getOrCreate(group);
      if (outages === undefined) continue;
      if (part === KEYS_PART) recordKey(outages, event, time);
      else if (part === PROBLEMS_PART) {
        recovered ??= new Map();
        recordProblems(outages, event, recovered.getOrInsert(outages.byKey, new Set()));
      } else if (type === 'created') outages.crashedAt ??= 0;
      else this.#dropUnknownKeys(group, outages);
      if (outages.byKey.size > outages.sizeMax) this.#dropUnknownKeys(group, outages);
    }
    for (const [byKey, keys] of recovered ?? [])
      for (const key of keys) if (byKey.get(key)?.state === 'troubled') byKey.delete(key);
  }

  /**
   * Returns the keys of a group, unless an ACL hides them. A group that was shut down has none, and
   * a key whose owners keep crashing is failing.
   */
  readKeys(nodes: QueueNodes, group: string, time: number): GroupKeys | undefined {
    const result = readGroupKeys(nodes, group, { offeredOnly: !this.#isAbandoned(group, time) });
    for (const [key, outage] of this.#groups.get(group)?.byKey ?? []) {
      if (outage.crashCount < CRASH_LOOP_OWNERS_MIN || !isOngoing(outage, time)) continue;
      const stored = result?.keys.get(key);
      const error = `its last ${outage.crashCount} owners have crashed`;
      if (stored?.state === 'owned') result!.keys.set(key, { ...stored, state: 'failing', error });
    }
    return result;
  }

  /** Returns the time since which a key that is not `owned` has had no running owner. */
  getSince(group: string, { key, state, source }: StoredKey): number {
    const since = this.#groups.get(group)?.byKey.get(key)?.since;
    const { createTime } = source.stat;
    return since ?? (state === 'unowned' ? Math.max(createTime, this.#resetTime) : createTime);
  }

  /**
   * Returns whether the node is a list of a group whose last workers have crashed. The leader keeps
   * it, because the group would otherwise vanish just when its keys become unserved.
   */
  isAbandonedList(path: string, time: number): boolean {
    if (!path.includes(`/${SHARES_NAME}/`)) return false;
    const group = parentPath(parentPath(path)!)!;
    if (!this.#isAbandoned(group, time)) return false;
    return listKeyLists(this.#openNodes(), group).some((list) => list.path === path);
  }

  /**
   * Returns whether the node is the container `keys` of a group whose last workers have crashed. The
   * leader removes it at once, which records the crash in the nodes.
   */
  isAbandonedKeys(path: string, time: number): boolean {
    if (!path.endsWith(KEYS_PART)) return false;
    const group = parentPath(path)!;
    if (!this.#isAbandoned(group, time)) return false;
    return listKeyLists(this.#openNodes(), group)[0]?.childCount === 0;
  }

  /**
   * A member that has not seen how the last workers ended can tell it from the nodes: only after a
   * crash does a list outlast the container `keys`.
   */
  #isAbandoned(group: string, time: number): boolean {
    const { crashedAt, keysRemovedAt } = this.#groups.get(group) ?? {};
    if (crashedAt !== undefined) return crashedAt > 0 && time - crashedAt < ABANDONED_GROUP_MS;
    if (this.#openNodes().get(childPath(group, KEYS_NAME)) !== undefined) return false;
    if (keysRemovedAt !== undefined && time - keysRemovedAt < RETAINED_LIST_MS_MIN) return false;
    return time - this.#resetTime < ABANDONED_GROUP_MS;
  }

  #recordDeletion(path: string, time: number): void {
    this.#groups.delete(path);
    if (!path.endsWith(KEYS_PART)) return;
    const outages = this.#getOrCreate(path.slice(0, -KEYS_PART.length));
    if (outages !== undefined) outages.keysRemovedAt = time;
  }

  /** Returns undefined, and forgets the path, if no group is there. */
  #getOrCreate(group: string): GroupOutages | undefined {
    if (!this.#state.tree.locks.queues.groups.has(group)) return void this.#groups.delete(group);
    return this.#groups.getOrInsertComputed(group, () => {
      return { byKey: new Map(), sizeMax: SPARE_OUTAGES_MAX, crashedAt: undefined };
    });
  }

  #dropUnknownKeys(group: string, outages: GroupOutages): void {
    if (outages.byKey.size === 0) return;
    const { keys } = readGroupKeys(this.#openNodes(), group)!;
    for (const key of outages.byKey.keys()) if (!keys.has(key)) outages.byKey.delete(key);
    outages.sizeMax = 2 * keys.size + SPARE_OUTAGES_MAX;
  }

  #openNodes(): QueueNodes {
    return this.#state.tree.locks.queues.open(FULL_ACCESS);
  }
}

function isOngoing(outage: Outage, time: number): boolean {
  return outage.state !== 'claimed' || time - outage.claimedAt < KEY_RECOVERY_MS;
}

function recordKey(outages: GroupOutages, { path, type, cause }: TreeEvent, time: number): void {
  const { byKey } = outages;
  const key = toKey(lastPathSegment(path));
  const last = byKey.get(key);
  const hasCrashed = type === 'deleted' && CRASH_CAUSES.has(cause);
  outages.crashedAt = hasCrashed ? time : 0;
  if (type === 'deleted') {
    const hasFailed = hasCrashed || last?.state === 'troubled';
    const ongoing = hasFailed && last && isOngoing(last, time) ? last : undefined;
    const crashCount = hasCrashed ? (ongoing?.crashCount ?? 0) + 1 : 0;
    byKey.set(key, { state: 'released', since: ongoing?.since ?? time, crashCount, hasFailed });
  } else if (last?.state === 'released' && last.hasFailed) {
    const { since, crashCount } = last;
    byKey.set(key, { state: 'claimed', since, crashCount, claimedAt: time });
  } else byKey.delete(key);
}

/** An entry replaces the node by deleting and creating it, so a key has recovered only at its end. */
function recordProblems(
  { byKey }: GroupOutages,
  { type, data, stat: { createTime } }: TreeEvent,
  recovered: Set<string>,
): void {
  const { stuck, failing } = parseKeyProblems(DECODER.decode(data));
  const keys = [stuck, failing.map(({ key }) => key)].flatMap((it) =>
    it.slice(0, KEY_PROBLEMS_MAX),
  );
  for (const key of keys) {
    const last = byKey.get(key);
    if (type === 'deleted') recovered.add(key);
    else recovered.delete(key);
    // The node of a former owner names a key for a moment after that has moved.
    if (last?.state === 'released' || (last !== undefined && type === 'deleted')) continue;
    const ongoing = last && isOngoing(last, createTime) ? last : undefined;
    const { since = createTime, crashCount = 0 } = ongoing ?? {};
    byKey.set(key, { state: 'troubled', since, crashCount });
  }
}
