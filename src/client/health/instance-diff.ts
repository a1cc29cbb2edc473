/**
 * How one list of instances differs from the one before it, where most are the same objects in the same places: what
 * both begin and end with is passed over, so that a change among twenty thousand costs comparisons and no look-ups.
 */
import type { Instance } from '../../model/instance.js';

export interface Difference {
  /** Where both begin, in either list. */
  readonly start: number;
  /** Left, changed, or between others that did; an instance that is in both lists may be here and in `after`. */
  readonly before: readonly Instance[];
  /** Joined, changed, or between. */
  readonly after: readonly Instance[];
}

export function differenceOf(before: readonly Instance[], after: readonly Instance[]): Difference {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorter && before[head] === after[head]) head++;
  let tail = 0;
  while (tail < shorter - head && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  return {
    start: head,
    before: before.slice(head, before.length - tail),
    after: after.slice(head, after.length - tail),
  };
}

export function byId(instances: readonly Instance[]): Map<string, Instance> {
  return new Map(instances.map((instance) => [instance.id, instance]));
}

/** Neither left and come back, nor taken over by another process. */
export function isSameServer(a: Instance, b: Instance | undefined): boolean {
  if (a.createRevision !== b?.createRevision || a.incarnation !== b.incarnation) return false;
  return a.cluster === b.cluster;
}
