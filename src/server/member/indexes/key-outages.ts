/**
 * Records since when each key of a group has had no running owner, which the nodes do not say: a
 * released key has no node, and a participant's problems are replaced whenever one of them changes.
 * After a checkpoint has replaced the tree, the times are later than the true ones, never earlier.
 */
import type { Cause, TreeEvent } from '../../../common/model/event.js';
import {
  KEYS_NAME,
  PROBLEMS_NAME,
  parseKeyProblems,
  SHARES_NAME,
} from '../../../common/model/group-nodes.js';
import { KEY_PROBLEMS_MAX } from '../../../common/model/limits.js';
import { lastPathSegment, parentPath } from '../../../common/model/path.js';
import {
  listKeyLists,
  readKeyLists,
  type StoredKey,
  toKey,
} from '../../state/queues/group-keys.js';
import { ABANDONED_GROUP_MS, LISTED_KEYS_READ_MAX } from '../../state/queues/limits.js';
import { FULL_ACCESS } from '../../state/queues/queue-nodes.js';
import type { State } from '../../state/state-machine.js';
import type { AppliedEntry, ServiceIndex } from './service-index.js';

interface GroupOutages {
  /** The time at which each key that has no node lost its last running owner. */
  readonly released: Map<string, number>;
  /** The same for each key that is stuck or failing. */
  readonly troubled: Map<string, number>;
  /** When a key was lost with its session, or 0 if one has been claimed or released since. */
  crashedAt: number;
}

const CRASH_CAUSES: ReadonlySet<Cause> = new Set(['expiry', 'grace', 'revoke', 'denied']);
const PARTS = [KEYS_NAME, PROBLEMS_NAME, SHARES_NAME].map((name) => `/${name}`);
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
    let recovered: Map<Map<string, number>, Set<string>> | undefined;
    for (const event of events) {
      const { path, type } = event;
      if (type === 'deleted') this.#groups.delete(path);
      const end = path.lastIndexOf('/');
      const part = PARTS.find((name) => path.endsWith(name, end));
      const group = part && path.slice(0, end - part.length);
      if (!group) continue;
      if (!this.#state.tree.locks.queues.groups.has(group)) {
        this.#groups.delete(group);
        continue;
      }
      const outages = this.#groups.getOrInsertComputed(group, () => {
        return { released: new Map(), troubled: new Map(), crashedAt: 0 };
      });
      if (part === `/${KEYS_NAME}`) recordKey(outages, event, time);
      else if (part === `/${PROBLEMS_NAME}`) {
        recovered ??= new Map();
        recordProblems(outages, event, recovered.getOrInsert(outages.troubled, new Set()));
      } else if (type === 'deleted') this.#forgetUnlistedKeys(group, outages);
    }
    for (const [troubled, keys] of recovered ?? []) for (const key of keys) troubled.delete(key);
  }

  /** Returns the time since which a key that is not `owned` has had no running owner. */
  getSince(group: string, { key, state, source }: StoredKey): number {
    const outages = this.#groups.get(group);
    if (state !== 'unowned') return outages?.troubled.get(key) ?? source.stat.createTime;
    return outages?.released.get(key) ?? Math.max(source.stat.createTime, this.#resetTime);
  }

  /**
   * Returns whether the node is a list of a group whose last workers have crashed. The leader keeps
   * it, because the group would otherwise vanish just when its keys become unserved.
   */
  isAbandonedList(path: string, time: number): boolean {
    const group = path.includes(`/${SHARES_NAME}/`) ? parentPath(parentPath(path)!)! : '';
    const crashedAt = this.#groups.get(group)?.crashedAt ?? 0;
    if (crashedAt === 0 || time - crashedAt >= ABANDONED_GROUP_MS) return false;
    const lists = listKeyLists(this.#state.tree.locks.queues.open(FULL_ACCESS), group);
    return lists.some((list) => list.path === path);
  }

  #forgetUnlistedKeys(group: string, { released }: GroupOutages): void {
    if (released.size === 0) return;
    const lists = readKeyLists(this.#state.tree.locks.queues.open(FULL_ACCESS), group);
    const listed = new Set(lists.flatMap(({ names }) => names.map(toKey)));
    for (const key of released.keys()) if (!listed.has(key)) released.delete(key);
  }
}

function recordKey(outages: GroupOutages, { path, type, cause }: TreeEvent, time: number): void {
  const { released, troubled } = outages;
  const key = toKey(lastPathSegment(path));
  outages.crashedAt = type === 'deleted' && CRASH_CAUSES.has(cause) ? time : 0;
  if (type !== 'deleted') released.delete(key);
  else if (released.size < LISTED_KEYS_READ_MAX) released.set(key, troubled.get(key) ?? time);
  troubled.delete(key);
}

/** An entry replaces the node by deleting and creating it, so a key has recovered only at its end. */
function recordProblems(
  { troubled }: GroupOutages,
  { type, data, stat }: TreeEvent,
  recovered: Set<string>,
): void {
  const { stuck, failing } = parseKeyProblems(DECODER.decode(data));
  const keys = [stuck, failing.map(({ key }) => key)].flatMap((it) =>
    it.slice(0, KEY_PROBLEMS_MAX),
  );
  for (const key of type === 'changed' ? [] : keys) {
    troubled.getOrInsert(key, stat.createTime);
    if (type === 'deleted') recovered.add(key);
    else recovered.delete(key);
  }
}
