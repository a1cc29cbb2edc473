/**
 * Computes the results of the `storm` workload. It has no side effects. A CPU sample covers one
 * second, and lists each member's CPU use in percent of its limit.
 */

/** The number of samples that are averaged: about one heartbeat interval. */
const WINDOW = 3;
const NORMAL_FACTOR = 1.5;
/** The smallest tolerance per member, so that a garbage collection in an idle member is normal. */
const TOLERANCE_PERCENT_MIN = 10;
const SATURATED_PERCENT = 90;

export const sum = (values) => values.reduce((total, value) => total + value, 0);

export function averageByMember(samples) {
  return samples[0].map((_, i) => sum(samples.map((sample) => sample[i])) / samples.length);
}

/**
 * Returns the index from which all `samples` are normal, compared with the samples `before` the
 * fault. It compares the members' total, because the survivors take over a failed member's work.
 */
export function findNormalStart(samples, before) {
  const levels = averageByMember(before);
  const totalMax = Math.max(
    sum(levels) * NORMAL_FACTOR,
    sum(levels) + levels.length * TOLERANCE_PERCENT_MIN,
  );
  const isNormal = (sample) => sum(sample) <= totalMax && Math.max(...sample) < SATURATED_PERCENT;
  for (let start = samples.length - WINDOW; start >= 0; start--) {
    const window = samples.slice(start, start + WINDOW);
    if (!isNormal(averageByMember(window)))
      return start + window.findLastIndex((sample) => !isNormal(sample)) + 1;
  }
  return 0;
}

/**
 * Counts the instances of a service that were removed or became suspects between two snapshots,
 * even if they have registered again. Snapshots hold only replicated state, because metrics restart
 * with their member and the departure history is truncated.
 *
 * A new incarnation of the same node is either a suspect that registered again, or a takeover that
 * callers did not notice. Only the first increments the service's `createCount`. If one instance
 * was removed repeatedly, another's takeover may be counted too.
 */
export function countRemovals(before, after) {
  const current = new Map(after.instances.map((instance) => [instance.id, instance]));
  let [removed, recreated, takenOver] = [0, 0, 0];
  for (const { id, createRevision, incarnation } of before.instances) {
    const instance = current.get(id);
    if (instance !== undefined && instance.createRevision !== createRevision) recreated++;
    else if (instance === undefined || instance.suspect) removed++;
    else if (instance.incarnation !== incarnation) takenOver++;
  }
  if (takenOver === 0) return removed + recreated;
  const reclaimed = after.createCount - before.createCount - recreated;
  return removed + recreated + Math.min(takenOver, reclaimed);
}

/** Counts the instances that changed in any way, as one does when its TTL check expires. */
export function countChanges(before, after) {
  const current = new Set(after.instances.map((instance) => JSON.stringify(instance)));
  return before.instances.filter((instance) => !current.has(JSON.stringify(instance))).length;
}
