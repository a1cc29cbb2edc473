/**
 * Derives the holders and waiters of locks, semaphores and elections, and the participants of
 * groups, from the nodes that the SDK's recipes create. Pure.
 */
import {
  KEYS_NAME,
  type KeyProblems,
  PROBLEMS_NAME,
  parseKeyProblems,
} from '../common/model/group-nodes.js';
import { compareNodesByCreation, type TreeNode } from '../common/model/node.js';
import { childPath, comparePaths, lastPathSegment, parentPath } from '../common/model/path.js';
import { countHolders, parseQueueRole, type QueueKind } from '../common/model/wait-queue.js';

export interface QueueEntry {
  /** The path of the lock, semaphore, election or group. */
  readonly path: string;
  readonly kind: QueueKind;
  readonly state: 'holding' | 'leading' | 'waiting' | 'joined';
  readonly node: TreeNode;
  /** The number of permits. Set only for a semaphore. */
  readonly limit: number | undefined;
  /** The number of keys that the participant owns. Set only for a group. */
  readonly keyCount: number | undefined;
  /** Set only for a participant that has stuck or failing keys. */
  readonly problems?: KeyProblems | undefined;
}

interface GroupNodes {
  readonly keysByOwner: ReadonlyMap<string, readonly TreeNode[]>;
  readonly problemsByOwner: ReadonlyMap<string, KeyProblems>;
}

export const readText = ({ data }: TreeNode): string => new TextDecoder().decode(data);

/** Returns the entries among ephemeral nodes, sorted by path and then in the order of joining. */
export function listQueueEntries(ephemeralNodes: readonly TreeNode[]): QueueEntry[] {
  const childrenByPath = Map.groupBy(ephemeralNodes, ({ path }) => parentPath(path)!);
  const entries = [...childrenByPath]
    .sort(([a], [b]) => comparePaths(a, b))
    .flatMap(([path, children]) => {
      const list = (name: string) => childrenByPath.get(childPath(path, name)) ?? [];
      const group = {
        keysByOwner: Map.groupBy(list(KEYS_NAME), readText),
        problemsByOwner: new Map(
          list(PROBLEMS_NAME).map((node) => [
            lastPathSegment(node.path),
            parseKeyProblems(readText(node)),
          ]),
        ),
      };
      const queue = children.toSorted(compareNodesByCreation);
      const holderCount = countHolders(queue.map((node) => node.path));
      return queue.flatMap((node, i) => toEntry(node, i < holderCount, group) ?? []);
    });
  const groups = new Set(entries.filter(({ kind }) => kind === 'group').map(({ path }) => path));
  return entries.filter(({ path }) => !isPartOfGroup(path, groups));
}

function toEntry(
  node: TreeNode,
  isHolder: boolean,
  { keysByOwner, problemsByOwner }: GroupNodes,
): QueueEntry | undefined {
  const name = lastPathSegment(node.path);
  const role = parseQueueRole(name);
  if (role === undefined) return undefined;
  const { kind, limit } = role;
  const entry = { path: parentPath(node.path)!, kind, node, limit: undefined, keyCount: undefined };
  if (kind === 'group') {
    const keyCount = keysByOwner.get(name)?.length ?? 0;
    return { ...entry, state: 'joined', keyCount, problems: problemsByOwner.get(name) };
  }
  if (kind === 'election') return { ...entry, state: isHolder ? 'leading' : 'waiting' };
  const state = isHolder ? 'holding' : 'waiting';
  return { ...entry, state, limit: kind === 'semaphore' ? limit : undefined };
}

/** The nodes in GROUP/keys, GROUP/problems and GROUP/shares/HASH can have the names of entries. */
function isPartOfGroup(path: string, groups: ReadonlySet<string>): boolean {
  const groupPath = /^(.*)\/(?:keys|problems|shares\/[^/]+)$/.exec(path)?.[1];
  return groupPath !== undefined && groups.has(groupPath);
}
