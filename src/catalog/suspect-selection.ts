/**
 * Decides which suspects of one service are served. A suspect is an instance that timed out, so it
 * may be dead, or only cut off from the cluster. The leader applies this rule and records the
 * result in the log (`server/leader/suspect-monitor.ts`); readers see only served suspects. Pure.
 */

import { type Instance, isHealthy, type SuspectSource } from '../model/instance.js';
import { SUSPECT_BURST_MIN, SUSPECT_BURST_WINDOW_MS } from '../model/limits.js';
import type { VersionPolicy } from '../model/split.js';
import { getNamedSide, type Side } from './traffic-split.js';
import { getPool, getWinningSide, isShared, type Pool } from './version-policy.js';

const PERCENT = 100;

type InstanceSummary = Pick<Instance, 'id' | 'state' | 'tags' | 'suspect'>;

export interface Suspect extends Pick<Instance, 'id' | 'state' | 'tags'> {
  /** When the instance timed out, in Unix milliseconds by the leader's clock. */
  readonly timedOutAt: number;
  readonly source?: SuspectSource;
}

export interface SuspectPolicy {
  readonly versions: VersionPolicy | undefined;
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
  const { versions, minimumHealthy } = policy;
  const { counts, sides } = countHealthy(instances, policy);
  const upSuspects = suspects.filter(({ state }) => state === 'UP');
  const select = (candidates: readonly S[], healthyCount: number): readonly S[] => {
    const total = healthyCount + candidates.length;
    if (healthyCount * PERCENT < minimumHealthy * total) return candidates;
    if (healthyCount > 0) return [];
    const burst = findBurstSuspects(suspects);
    return candidates.filter((suspect) => burst.has(suspect));
  };
  const getHealthy = (pool: Pool): number => counts.get(pool) ?? 0;
  const selectIn = (...pools: Pool[]): readonly S[] =>
    select(
      upSuspects.filter((suspect) => pools.includes(getPool(suspect, versions))),
      pools.reduce((sum, pool) => sum + getHealthy(pool), 0),
    );
  if (getHealthy('canary') > 0) return selectIn('active', 'canary');
  const { split, approved } = versions ?? {};
  const hasActive = getHealthy('active') > 0;
  // A healthy inactive version outranks the suspects only if it has had their traffic before.
  const isOutranked = split?.weight === 100 && sides.has('old');
  const served = hasActive ? selectIn('active') : isOutranked ? [] : selectIn('active', 'canary');
  if (approved !== undefined) return hasActive || served.length > 0 ? served : selectIn('inactive');
  if (split === undefined || isShared(split)) return served;
  const isWinner = (suspect: S) => getNamedSide(suspect, split) === getWinningSide(split);
  if (sides.has(getWinningSide(split)) || served.some(isWinner)) return served;
  // The split does not apply, so all other versions are alike.
  const others = upSuspects.filter((suspect) => !isWinner(suspect));
  return select(others, getHealthy('active') + getHealthy('inactive'));
}

/**
 * Counts the healthy instances of each pool, and lists the sides of the split that have one. If
 * `minimumHealthy` is 0, one active instance rules out all suspects, so the count stops there.
 */
function countHealthy(
  instances: Iterable<InstanceSummary>,
  { versions, minimumHealthy }: SuspectPolicy,
): { readonly counts: ReadonlyMap<Pool, number>; readonly sides: ReadonlySet<Side | undefined> } {
  const split = versions?.split;
  const sides = new Set<Side | undefined>();
  const counts = new Map<Pool, number>();
  for (const instance of instances) {
    if (!isHealthy(instance)) continue;
    const pool = getPool(instance, versions);
    counts.set(pool, (counts.get(pool) ?? 0) + 1);
    if (split !== undefined) sides.add(getNamedSide(instance, split));
    if (minimumHealthy === 0 && pool === 'active') break;
  }
  return { counts, sides };
}

/**
 * Returns the instances that timed out in a burst: at least `SUSPECT_BURST_MIN` of them within
 * `SUSPECT_BURST_WINDOW_MS`.
 */
function findBurstSuspects<S extends Suspect>(suspects: readonly S[]): ReadonlySet<S> {
  const sortedSuspects = suspects.toSorted((a, b) => a.timedOutAt - b.timedOutAt);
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
