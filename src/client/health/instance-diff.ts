/**
 * Diffs two instance lists that share most objects at the same positions. It skips the common
 * prefix and suffix, so that one change among 20,000 instances costs only reference comparisons and
 * no lookups.
 */
import type { Instance } from '../../model/instance.js';

export interface InstanceListDiff {
  /** Index at which the differing range starts, the same in both lists. */
  readonly start: number;
  /**
   * The part of the old list that differs from the new one: instances that left or changed, and any
   * unchanged ones between them.
   */
  readonly before: readonly Instance[];
  /**
   * The differing range of the new list: instances that joined or changed, and any between them.
   */
  readonly after: readonly Instance[];
}

export function diffInstanceLists(
  before: readonly Instance[],
  after: readonly Instance[],
): InstanceListDiff {
  const shorterLength = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorterLength && before[head] === after[head]) head++;
  let tail = 0;
  while (tail < shorterLength - head && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  return {
    start: head,
    before: before.slice(head, before.length - tail),
    after: after.slice(head, after.length - tail),
  };
}

export function indexById(instances: readonly Instance[]): Map<string, Instance> {
  return new Map(instances.map((instance) => [instance.id, instance]));
}

/**
 * Returns true if both are the same registration: it has neither left and rejoined nor been taken
 * over by another process.
 */
export function isSameServer(a: Instance, b: Instance | undefined): boolean {
  if (a.createRevision !== b?.createRevision || a.incarnation !== b.incarnation) return false;
  return a.cluster === b.cluster;
}
