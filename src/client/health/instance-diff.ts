/**
 * Diffs two instance lists that share most objects at the same positions. It skips the common
 * prefix and suffix, so that one change among 20,000 instances costs only reference comparisons and
 * no lookups.
 */
import type { Instance } from '../../common/model/instance.js';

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
  oldInstances: readonly Instance[],
  newInstances: readonly Instance[],
): InstanceListDiff {
  const shorterLength = Math.min(oldInstances.length, newInstances.length);
  let commonPrefixLength = 0;
  while (
    commonPrefixLength < shorterLength &&
    oldInstances[commonPrefixLength] === newInstances[commonPrefixLength]
  )
    commonPrefixLength++;
  let commonSuffixLength = 0;
  while (
    commonSuffixLength < shorterLength - commonPrefixLength &&
    oldInstances.at(-1 - commonSuffixLength) === newInstances.at(-1 - commonSuffixLength)
  )
    commonSuffixLength++;
  return {
    start: commonPrefixLength,
    before: oldInstances.slice(commonPrefixLength, oldInstances.length - commonSuffixLength),
    after: newInstances.slice(commonPrefixLength, newInstances.length - commonSuffixLength),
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
