/**
 * Derives the holders and waiters of locks, semaphores and elections, and the participants of
 * groups, from the nodes that the SDK's recipes create. Pure.
 */
import { compareNodesByCreation, type TreeNode } from '../common/model/node.js';
import { childPath, comparePaths, lastPathSegment, parentPath } from '../common/model/path.js';

export type QueueKind = 'lock' | 'semaphore' | 'election' | 'group';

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
}

const ENTRY_NAME = /^(lock|permit|candidate|participant)-(?:of-(\d+)-)?.*\d{10}$/;
const KINDS_BY_PREFIX: Readonly<Record<string, QueueKind>> = {
  lock: 'lock',
  permit: 'semaphore',
  candidate: 'election',
  participant: 'group',
};

export const readText = ({ data }: TreeNode): string => new TextDecoder().decode(data);

/** Returns the entries among ephemeral nodes, sorted by path and then in the order of joining. */
export function listQueueEntries(ephemeralNodes: readonly TreeNode[]): QueueEntry[] {
  const childrenByPath = Map.groupBy(ephemeralNodes, ({ path }) => parentPath(path)!);
  const entries = [...childrenByPath]
    .sort(([a], [b]) => comparePaths(a, b))
    .flatMap(([path, children]) => {
      const keysByOwner = Map.groupBy(childrenByPath.get(childPath(path, 'keys')) ?? [], readText);
      return children
        .toSorted(compareNodesByCreation)
        .flatMap((node, position) => toEntry(node, position, keysByOwner) ?? []);
    });
  const groups = new Set(entries.filter(({ kind }) => kind === 'group').map(({ path }) => path));
  return entries.filter(({ path }) => !isPartOfGroup(path, groups));
}

function toEntry(
  node: TreeNode,
  position: number,
  keysByOwner: ReadonlyMap<string, readonly TreeNode[]>,
): QueueEntry | undefined {
  const name = lastPathSegment(node.path);
  const [, prefix = '', limit] = ENTRY_NAME.exec(name) ?? [];
  const kind = KINDS_BY_PREFIX[prefix];
  if (kind === undefined) return undefined;
  const entry = { path: parentPath(node.path)!, kind, node, limit: undefined, keyCount: undefined };
  if (kind === 'group')
    return { ...entry, state: 'joined', keyCount: keysByOwner.get(name)?.length ?? 0 };
  if (kind === 'election') return { ...entry, state: position === 0 ? 'leading' : 'waiting' };
  const state = position < Number(limit ?? 1) ? 'holding' : 'waiting';
  return { ...entry, state, limit: limit === undefined ? undefined : Number(limit) };
}

/** The nodes in GROUP/keys and GROUP/shares/HASH can have the names of entries. */
function isPartOfGroup(path: string, groups: ReadonlySet<string>): boolean {
  const groupPath = /^(.*)\/(?:keys|shares\/[^/]+)$/.exec(path)?.[1];
  return groupPath !== undefined && groups.has(groupPath);
}
