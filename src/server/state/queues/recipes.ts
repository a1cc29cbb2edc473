/**
 * Recognizes the nodes of Rollcall's, Curator's and kazoo's recipes by their names, and decides
 * which nodes of a queue hold. Each library decides that for its own nodes, and so does this file.
 */
import { lastPathSegment } from '../../../common/model/path.js';
import { countHolders, parseQueueRole, type QueueKind } from '../../../common/model/wait-queue.js';

export interface Recipe {
  readonly kind: QueueKind;
  /** The most holders beside which the node may hold, itself included. */
  readonly limit: number;
  /** True for a reader, which waits only for writers. */
  readonly isShared?: true;
  /** Set for another library: the paths of the nodes for which it waits. It ignores all others. */
  readonly waitsFor?: RegExp;
}

const LOCK = { kind: 'lock', limit: 1 } as const;
/**
 * The names of kazoo and then of Curator, without the sequence suffix. Go's `zk` uses those of
 * Curator. Rollcall's exclusive nodes are named so that kazoo and Curator's mutex wait for them.
 */
const FOREIGN_RECIPES: readonly (readonly [RegExp, Recipe])[] = [
  [/__lock__$/, { ...LOCK, waitsFor: /__r?lock__\d{10}$/ }],
  [/__rlock__$/, { ...LOCK, isShared: true, waitsFor: /__lock__\d{10}$/ }],
  [/-lock-$/, { ...LOCK, waitsFor: /lock-\d{10}(?:__lock__\d{10})?$/ }],
  [/__WRIT__$/, { ...LOCK, waitsFor: /__(?:READ|WRIT)__\d{10}$/ }],
  [/__READ__$/, { ...LOCK, isShared: true, waitsFor: /__WRIT__\d{10}$/ }],
  [/(^|-)latch-$/, { kind: 'election', limit: 1, waitsFor: /latch-\d{10}$/ }],
];
const SUFFIXED_NAME = /^(.*)(\d{10})$/;
const CURATOR_READ_WRITE_NAME = /__(?:READ|WRIT)__(\d{10})$/;

/** Curator's semaphore has its permits in one child, and its waiters in a lock in another. */
export const CURATOR_LEASES_NAME = 'leases';
export const CURATOR_LOCKS_NAME = 'locks';
export const CURATOR_LEASE_PATH = /\/leases\/(?:[^/]*-)?lease-\d{10}$/;
/** kazoo's semaphore has its waiters in a lock whose path is its own with this suffix. */
export const KAZOO_LOCK_SUFFIX = '-__lock__';
/** The name of kazoo's permits, and of a group's lists. */
export const HASH_PATH = /\/[0-9a-f]{32}$/;
/** The flags of the keys of Consul's semaphore, and the key that lists its holders. */
export const CONSUL_SEMAPHORE_FLAGS = 0xe0f69a2baa414de0n.toString();
export const CONSUL_SEMAPHORE_NAME = '.lock';

/** Returns undefined for a node of an unknown program. */
export function findRecipe(path: string): Recipe | undefined {
  const role = parseQueueRole(path);
  if (role !== undefined) return role;
  const prefix = SUFFIXED_NAME.exec(lastPathSegment(path))?.[1] ?? '';
  return FOREIGN_RECIPES.find(([pattern]) => pattern.test(prefix))?.[1];
}

/**
 * Returns which nodes hold, given their paths in creation order. A node of an unknown program is
 * taken to respect `limit`.
 */
export function findHolders(paths: readonly string[], limit: number): boolean[] {
  const ownHolderCount = countHolders(paths);
  const downgraded = findDowngradedReaders(paths);
  const firstAwaited = new Map<RegExp, number>();
  const findFirst = (pattern: RegExp) => paths.findIndex((path) => pattern.test(path));
  return paths.map((path, i) => {
    const recipe = findRecipe(path);
    if (recipe?.waitsFor === undefined) return i < ownHolderCount && (!!recipe || i < limit);
    const first = firstAwaited.getOrInsertComputed(recipe.waitsFor, findFirst);
    const holds = first === -1 || first >= i;
    if (downgraded.size === 0 || !CURATOR_READ_WRITE_NAME.test(path)) return holds;
    return downgraded.has(path) || (holds && recipe.isShared === true);
  });
}

/**
 * Curator's writer that also takes the read lock gives that node its own sequence number, which puts
 * it ahead of older nodes. Returns the nodes with that number, or none if there is no such reader.
 */
function findDowngradedReaders(paths: readonly string[]): ReadonlySet<string> {
  const numbers = paths.map((path) => Number(CURATOR_READ_WRITE_NAME.exec(path)?.[1]));
  const number = numbers.find((it, i) => it <= numbers[i - 1]!);
  return new Set(paths.filter((_, i) => numbers[i] === number));
}
