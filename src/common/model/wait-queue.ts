/**
 * The rules of the wait queue of a lock, semaphore or election: the ephemeral children of a path, in
 * the order of their creation. Order does not depend on names, so any program can join.
 *
 * Rollcall's own nodes are *numbered*: their name is a prefix and the sequence suffix. Within one
 * prefix, name order is creation order, so a range of the queue can be read without the rest.
 *
 * The name of an exclusive node, such as `lock-0000000000__lock__0000000007`, makes two ZooKeeper
 * libraries wait for it. kazoo orders contenders by the digits after `__lock__`. Curator orders them
 * by the text after `lock-`, where this name has its *rank*.
 */
import type { TreeNode } from './node.js';
import { lastPathSegment } from './path.js';

/** The recipe that a queue serves. */
export type QueueKind = 'lock' | 'semaphore' | 'election' | 'group';

/** The declaration in a node's name. */
export interface QueueRole {
  readonly kind: QueueKind;
  /** The most holders, itself included, beside which the node may hold. */
  readonly limit: number;
}

const SUFFIX_DIGITS = 10;
const NUMBERED_NAME = /^(.+(?:-seq-|__lock__))(\d{10})$/;
const ROLE_NAME = /^(?:(lock|candidate|participant)|permit-of-(\d+))-.*\d{10}$/;
const CURATOR_NAME = /lock-(\d{10})$/;
const ROLES_BY_WORD: Readonly<Record<string, QueueRole>> = {
  lock: { kind: 'lock', limit: 1 },
  candidate: { kind: 'election', limit: 1 },
  participant: { kind: 'group', limit: Number.POSITIVE_INFINITY },
};

export function isQueueNode({ stat }: TreeNode): boolean {
  return stat.kind === 'ephemeral';
}

/** Returns the name for a sequential create. The rank comes from `findRankToRejoin`. */
export function formatQueuePrefix({ kind, limit }: QueueRole, rank = 0): string {
  if (kind === 'semaphore') return `permit-of-${limit}-seq-`;
  if (kind === 'group') return 'participant-seq-';
  return `${formatName(kind === 'lock' ? 'lock-' : 'candidate-lock-', rank)}__lock__`;
}

export function formatName(prefix: string, sequence: number): string {
  return prefix + String(sequence).padStart(SUFFIX_DIGITS, '0');
}

/** Returns a cursor that sorts after all numbered names with this prefix. */
export function formatEndCursor(prefix: string): string {
  return `${prefix}:`;
}

/** Returns the prefix of a numbered name, otherwise undefined. */
export function parsePrefix(name: string): string | undefined {
  return NUMBERED_NAME.exec(name)?.[1];
}

/** Returns the sequence number of a numbered node with this prefix, otherwise undefined. */
export function parseSequence(path: string, prefix: string): number | undefined {
  const [, nodePrefix, digits] = NUMBERED_NAME.exec(lastPathSegment(path)) ?? [];
  return nodePrefix === prefix ? Number(digits) : undefined;
}

/** Returns undefined for the node of another program. */
export function parseQueueRole(path: string): QueueRole | undefined {
  const [, word = '', limit] = ROLE_NAME.exec(lastPathSegment(path)) ?? [];
  return limit === undefined ? ROLES_BY_WORD[word] : { kind: 'semaphore', limit: Number(limit) };
}

/** The node of another program takes one place, and sets no limit of its own. */
export function parseLimit(path: string): number {
  return parseQueueRole(path)?.limit ?? Number.POSITIVE_INFINITY;
}

/**
 * Returns how many nodes at the front of a queue hold, given its paths in creation order. A node
 * holds if fewer nodes are ahead of it than its own limit and than each of theirs. No holder thus
 * ever runs beside more holders than its limit allows, even while the limit is being changed.
 */
export function countHolders(paths: Iterable<string>): number {
  let count = 0;
  let limit = Number.POSITIVE_INFINITY;
  for (const path of paths) {
    limit = Math.min(limit, parseLimit(path));
    if (count >= limit) break;
    count++;
  }
  return count;
}

/**
 * Returns the rank with which a waiter must leave and join again, or undefined if it can stay. Curator
 * puts a node of rank 0 before all of its own, so a contender of Curator that is ahead of the waiter
 * would wait for it in turn. `others` has the paths of the other nodes in the queue, in any order.
 */
export function findRankToRejoin(path: string, others: Iterable<string>): number | undefined {
  const [, rank, sequence] = /lock-(\d{10})__lock__(\d{10})$/.exec(path) ?? [];
  if (rank === undefined) return undefined;
  let isInCycle = false;
  let lastSequence = 0;
  for (const other of others) {
    const otherSequence = Number(CURATOR_NAME.exec(other)?.[1] ?? 0);
    isInCycle ||= otherSequence > Number(rank) && otherSequence < Number(sequence);
    lastSequence = Math.max(lastSequence, otherSequence);
  }
  return isInCycle ? lastSequence : undefined;
}
