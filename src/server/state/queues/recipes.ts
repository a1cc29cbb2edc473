/**
 * Recognizes the nodes of Rollcall's, Curator's and kazoo's recipes by their names, and decides
 * which nodes of a queue hold. Each library decides that for its own nodes, and so does this file.
 */
import { lastPathSegment } from '../../../common/model/path.js';
import { countHolders, parseQueueRole, type QueueKind } from '../../../common/model/wait-queue.js';

export interface Recipe {
  readonly library: 'rollcall' | 'curator' | 'kazoo';
  readonly kind: QueueKind;
  /** The most holders beside which the node may hold, itself included. */
  readonly limit: number;
  /** True for a reader, which waits only for writers. */
  readonly isShared?: true;
}

/** The names of other libraries, without the sequence suffix. Go's `zk` uses those of Curator. */
const FOREIGN_RECIPES: readonly (readonly [RegExp, Recipe])[] = [
  [/__lock__$/, { library: 'kazoo', kind: 'lock', limit: 1 }],
  [/__rlock__$/, { library: 'kazoo', kind: 'lock', limit: 1, isShared: true }],
  [/(-lock-|__WRIT__)$/, { library: 'curator', kind: 'lock', limit: 1 }],
  [/__READ__$/, { library: 'curator', kind: 'lock', limit: 1, isShared: true }],
  [/(^|-)latch-$/, { library: 'curator', kind: 'election', limit: 1 }],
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
  if (role !== undefined) return { library: 'rollcall', ...role };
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
  // Curator and kazoo do not wait for each other, so each has its own count of the nodes ahead.
  const ahead = { curator: { all: 0, exclusive: 0 }, kazoo: { all: 0, exclusive: 0 } };
  return paths.map((path, i) => {
    const { library, isShared } = findRecipe(path) ?? {};
    let holds = i < ownHolderCount && (library === 'rollcall' || i < limit);
    for (const [name, count] of Object.entries(ahead)) {
      if (library === name) holds = (isShared ? count.exclusive : count.all) === 0;
      else if (library !== 'rollcall') continue;
      count.all++;
      if (!isShared) count.exclusive++;
    }
    return downgraded.size === 0 ? holds : downgraded.has(path) || (holds && isShared === true);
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
