/**
 * Decides which suspects of one service are served. A suspect is an instance that timed out, so it
 * may be dead, or only cut off from the cluster. The leader applies this rule and records the
 * result in the log (`server/leader/suspect-monitor.ts`); readers see only served suspects. Pure.
 */
import { type Instance, isHealthy, type SuspectSource } from '../model/instance.js';
import { SUSPECT_BURST_MIN, SUSPECT_BURST_WINDOW_MS } from '../model/limits.js';
import type { Split } from '../model/split.js';
import { getSide, type Side } from './traffic-split.js';

const PERCENT = 100;

type InstanceSummary = Pick<Instance, 'state' | 'tags' | 'suspect'>;

export interface Suspect extends Pick<Instance, 'state' | 'tags'> {
  /** When the instance timed out, in Unix milliseconds by the leader's clock. */
  readonly timedOutAt: number;
  readonly source?: SuspectSource;
}

export interface SuspectPolicy {
  readonly split: Split | undefined;
  /**
   * If fewer than this percentage of instances are healthy, all timed-out instances are served as
   * well (like Envoy's panic threshold). 0 disables it.
   */
  readonly minimumHealthy: number;
}

/**
 * Returns the suspects (timed-out instances that may still be alive) that should still receive
 * traffic. If the healthy share is below `minimumHealthy`, all are served. Otherwise, if no
 * instance is healthy, those that timed out at about the same time are served, because that
 * suggests a network partition. Suspects that are not UP are never served.
 */
export function selectSuspects<S extends Suspect>(
  instances: Iterable<InstanceSummary>,
  suspects: readonly S[],
  policy: SuspectPolicy,
): readonly S[] {
  const { split, minimumHealthy } = policy;
  const healthyCounts = countHealthy(instances, policy);
  const upSuspects = suspects.filter(({ state }) => state === 'UP');
  const select = (candidates: readonly S[], healthyCount: number): readonly S[] => {
    const total = healthyCount + candidates.length;
    if (healthyCount * PERCENT < minimumHealthy * total) return candidates;
    if (healthyCount > 0) return [];
    const burst = findBurstSuspects(suspects);
    return candidates.filter((suspect) => burst.has(suspect));
  };
  if (split === undefined) return select(upSuspects, healthyCounts.old);
  const selectSide = (side: Side): readonly S[] =>
    select(
      upSuspects.filter((suspect) => getSide(suspect, split) === side),
      healthyCounts[side],
    );
  // A new version without a healthy instance falls back to the old one.
  if (healthyCounts.new === 0 && healthyCounts.old > 0) return selectSide('old');
  if (split.weight > 0 && split.weight < PERCENT)
    return select(upSuspects, healthyCounts.old + healthyCounts.new);
  const [activeSide, idleSide] =
    split.weight === 0 ? (['old', 'new'] as const) : (['new', 'old'] as const);
  const servedSuspects = selectSide(activeSide);
  return servedSuspects.length > 0 || healthyCounts[activeSide] > 0
    ? servedSuspects
    : selectSide(idleSide);
}

/**
 * Counts the healthy instances of each version (old and new) of a traffic split. Without a split,
 * all count as `old`. If `minimumHealthy` is 0, exact counts are not needed, so it stops once each
 * version has one.
 */
function countHealthy(
  instances: Iterable<InstanceSummary>,
  { split, minimumHealthy }: SuspectPolicy,
) {
  const healthyCounts: Record<Side, number> = { old: 0, new: 0 };
  for (const instance of instances) {
    if (!isHealthy(instance)) continue;
    healthyCounts[split === undefined ? 'old' : getSide(instance, split)]++;
    if (
      minimumHealthy === 0 &&
      healthyCounts.old > 0 &&
      (split === undefined || healthyCounts.new > 0)
    )
      break;
  }
  return healthyCounts;
}

/**
 * Returns the instances that timed out in a burst: at least `SUSPECT_BURST_MIN` of them within
 * `SUSPECT_BURST_WINDOW_MS`.
 */
function findBurstSuspects<S extends Suspect>(suspects: readonly S[]): ReadonlySet<S> {
  const sortedSuspects = suspects
    .filter(({ source }) => source !== 'removed')
    .sort((a, b) => a.timedOutAt - b.timedOutAt);
  const burstSuspects = new Set<S>();
  for (let end = SUSPECT_BURST_MIN; end <= sortedSuspects.length; end++) {
    const start = end - SUSPECT_BURST_MIN;
    if (
      sortedSuspects[end - 1]!.timedOutAt - sortedSuspects[start]!.timedOutAt >
      SUSPECT_BURST_WINDOW_MS
    )
      continue;
    for (let i = start; i < end; i++) burstSuspects.add(sortedSuspects[i]!);
  }
  return burstSuspects;
}
