/** Compares successive instance lists of a service. Pure. */
import type { Instance } from '../model/instance.js';
import { compareByCreation } from '../model/node.js';

/** A changed instance is in both lists, with its old and its new value. */
export interface ListDiff<T> {
  readonly removed: readonly T[];
  readonly added: readonly T[];
}

/**
 * Returns what turns `before` into `after`. Unchanged instances keep their identity, so they cost one
 * comparison of references each. The result is minimal if both lists are in registration order.
 */
export function diffLists<T extends Instance>(
  before: readonly T[],
  after: readonly T[],
): ListDiff<T> {
  const removed: T[] = [];
  const added: T[] = [];
  let i = 0;
  let j = 0;
  while (i < before.length && j < after.length) {
    // `===` would check the type of each instance, at the cost of a cache miss.
    if (Object.is(before[i], after[j])) {
      i++;
      j++;
    } else if (compareByCreation(before[i]!, after[j]!) <= 0) removed.push(before[i++]!);
    else added.push(after[j++]!);
  }
  return { removed: removed.concat(before.slice(i)), added: added.concat(after.slice(j)) };
}

/**
 * Returns true if both are the same registration: it has neither left and rejoined nor been taken
 * over by another process.
 */
export function isSameServer(a: Instance, b: Instance | undefined): boolean {
  if (a.createRevision !== b?.createRevision || a.incarnation !== b.incarnation) return false;
  return a.cluster === b.cluster;
}
