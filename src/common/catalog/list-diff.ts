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

/**
 * Returns true if all fields are equal. Equal revisions do not imply that: the end of an override,
 * routing and a client's merge after a restore all change an instance without raising its revision.
 */
export function isEqualInstance(a: Instance, b: Instance | undefined): boolean {
  return isDeepEqual(a, b);
}

function isDeepEqual(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (a instanceof Uint8Array && b instanceof Uint8Array)
    return a.length === b.length && a.every((byte, i) => byte === b[i]);
  if (a instanceof Map && b instanceof Map) return isDeepEqual([...a], [...b]);
  const keys = Object.keys(a);
  return (
    keys.length === Object.keys(b).length &&
    keys.every((key) => isDeepEqual(Reflect.get(a, key), Reflect.get(b, key)))
  );
}
