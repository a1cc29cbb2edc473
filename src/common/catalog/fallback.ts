/**
 * The fallback: which instances of a service are served although they are not healthy. The state
 * machine applies it to failed checks (`state/annotations/fail-open.ts`), and the leader to timeouts
 * (`member/leader/suspect-monitor.ts`). Readers see only the result. Pure.
 */

import { FAIL_OPEN_FIELD, ON } from '../codec/balancing-fields.js';
import type { Instance, RememberedSuspect } from '../model/instance.js';
import { type Condition, getCondition, hasReason, hasTimeout } from '../model/instance-status.js';
import { SUSPECT_BURST_MIN, SUSPECT_BURST_WINDOW_MS } from '../model/limits.js';
import type { SettingsWithRelease } from '../model/release.js';
import type { VersionPolicy } from '../model/split.js';
import { countInstances, type Routable } from './routing.js';
import { ServiceCounts } from './service-counts.js';
import { getNamedSide } from './traffic-split.js';
import {
  getPool,
  getVersionPolicy,
  getWinningSide,
  isShared,
  type Pool,
} from './version-policy.js';

const PERCENT = 100;

export interface FallbackPolicy {
  readonly versions: VersionPolicy | undefined;
  /** The service is short below this percentage of healthy instances, as in Envoy's panic mode. */
  readonly minimumHealthy: number;
  readonly failOpen: boolean;
}

export function parseFallbackPolicy(settings: SettingsWithRelease | undefined): FallbackPolicy {
  return {
    versions: getVersionPolicy(settings?.release),
    minimumHealthy: settings?.minimumHealthy ?? 0,
    failOpen: settings?.fields[FAIL_OPEN_FIELD] === ON,
  };
}

/** One instance, or `multiplicity` equivalent ones as grouped by `ServiceCounts`. */
type Candidate = Pick<
  Routable,
  'id' | 'tags' | 'reasons' | 'region' | 'annotations' | 'multiplicity'
>;

export interface Fallback<T> {
  /** The timed-out instances that the leader should list. */
  readonly timedOut: readonly T[];
  /** The instances with a critical check that should get the annotation `failOpen`. */
  readonly failOpen: readonly T[];
}

/**
 * Decides the fallback among the local instances of the versions that `selectInPools` chooses.
 *
 * 1. They are *short* if the healthy ones are below `minimumHealthy` percent of the healthy, the
 *    timed-out and, with `failOpen`, the failing ones together.
 * 2. Timed-out ones are served if they are short, or if none is healthy and they are in `lastResort`.
 * 3. With `failOpen`, failing ones are served if they are short or none is healthy.
 *
 * Failing ones that have never passed are left out while any other instance is healthy or failing.
 */
export function selectFallback<T extends Candidate>(
  candidates: readonly T[],
  { versions, minimumHealthy, failOpen }: FallbackPolicy,
  lastResort: ReadonlySet<T> = new Set(),
): Fallback<T> {
  const withCondition = (instances: readonly T[], ...conditions: Condition[]) =>
    instances.filter((it) => conditions.includes(getCondition(it)));
  const local = candidates.filter(({ region }) => region === undefined);
  const passing = withCondition(local, 'healthy', 'unconfirmed');
  const allFailing = failOpen ? withCondition(local, 'failing') : [];
  const regressed = allFailing.filter(({ annotations }) => !annotations?.neverPassed);
  const failing = passing.length + regressed.length > 0 ? regressed : allFailing;
  const unhealthy = [...withCondition(local, 'timed_out'), ...failing];
  const selectBeside = (healthy: readonly T[]) =>
    selectInPools(healthy, versions, (isInPool) => {
      const healthyCount = countInstances(healthy.filter(isInPool));
      const pool = unhealthy.filter(isInPool);
      const isShort =
        healthyCount * PERCENT < minimumHealthy * (healthyCount + countInstances(pool));
      if (isShort) return pool;
      if (healthyCount > 0) return [];
      return pool.filter((it) => lastResort.has(it) || getCondition(it) === 'failing');
    });
  // Restored instances count as healthy for fail-open, but not when selecting timed-out ones.
  const timedOut = withCondition(selectBeside(withCondition(local, 'healthy')), 'timed_out');
  if (!failOpen) return { timedOut, failOpen: [] };
  return { timedOut, failOpen: withCondition(selectBeside(passing), 'failing') };
}

/** Calls `select` for the versions that should have the traffic, and then for their substitutes. */
function selectInPools<T extends Candidate>(
  healthy: readonly T[],
  versions: VersionPolicy | undefined,
  select: (isInPool: (instance: T) => boolean) => readonly T[],
): readonly T[] {
  const { split, approved } = versions ?? {};
  const isIn =
    (...pools: Pool[]) =>
    (instance: T) =>
      pools.includes(getPool(instance, versions));
  if (healthy.some(isIn('canary'))) return select(isIn('active', 'canary'));
  const hasActive = healthy.some(isIn('active'));
  // A healthy inactive version outranks the fallback only if it has had the traffic before.
  const isOutranked =
    split?.weight === 100 && healthy.some((it) => getNamedSide(it, split) === 'old');
  const preferred = hasActive ? isIn('active') : isIn('active', 'canary');
  const served = isOutranked && !hasActive ? [] : select(preferred);
  if (approved !== undefined)
    return hasActive || served.length > 0 ? served : select(isIn('inactive'));
  if (split === undefined || isShared(split)) return served;
  const isWinner = (instance: T) => getNamedSide(instance, split) === getWinningSide(split);
  // Without its winner the split does not apply, so all other versions are alike.
  return healthy.some(isWinner) || served.some(isWinner) ? served : select((it) => !isWinner(it));
}

export interface Suspect extends Candidate {
  /** When the instance timed out, in Unix milliseconds by the leader's clock. */
  readonly timedOutAt: number;
}

export interface SuspectPolicy extends FallbackPolicy {
  /** True if servers other than the given ones can take the traffic, such as another region's. */
  readonly hasSubstitute?: boolean;
}

/** Returns the suspects that `selectFallback` serves. `instances` is read only as far as needed. */
export function listServedSuspects<S extends Suspect>(
  instances: Iterable<Routable>,
  suspects: readonly S[],
  policy: SuspectPolicy,
): readonly S[] {
  const others: Routable[] = [];
  for (const instance of instances) {
    if (rulesOutFallback(instance, policy)) return [];
    if (!hasTimeout(instance)) others.push(instance);
  }
  const candidates: Candidate[] = [
    ...ServiceCounts.groupOnce(others, policy.versions),
    ...suspects,
  ];
  const lastResort = findLastResort(suspects, policy.hasSubstitute || others.some(isLocalHealthy));
  const served = new Set(selectFallback(candidates, policy, lastResort).timedOut);
  return suspects.filter((suspect) => served.has(suspect));
}

/** Returns the list that callers would see under another policy, without the leader's holds. */
export function predictInstances(
  service: { instances: readonly Instance[]; suspects: readonly RememberedSuspect[] },
  policy: FallbackPolicy,
): Instance[] {
  const suspects = service.suspects.map((it) => ({ ...it.instance, timedOutAt: it.timedOutAt }));
  const all = [...new Map([...service.instances, ...suspects].map((it) => [it.id, it])).values()];
  const lastResort = findLastResort(suspects, all.some(isLocalHealthy));
  const { timedOut, failOpen } = selectFallback(all, policy, lastResort);
  const served = new Set([...timedOut, ...failOpen]);
  return all.flatMap((it): Instance | [] => {
    if (served.has(it)) return { ...it, state: 'UP', suspect: true };
    if (hasTimeout(it) && !it.region) return [];
    return it.annotations?.failOpen ? { ...it, state: 'DOWN' } : it;
  });
}

function rulesOutFallback(
  instance: Routable,
  { versions, minimumHealthy }: FallbackPolicy,
): boolean {
  return (
    minimumHealthy === 0 && isLocalHealthy(instance) && getPool(instance, versions) === 'active'
  );
}

export function isLocalHealthy(instance: Candidate): boolean {
  return getCondition(instance) === 'healthy' && instance.region === undefined;
}

/**
 * Returns the suspects that are served if their versions have no healthy instance: all of them,
 * unless there is a substitute, such as a healthy idle version. Only a burst of timeouts outranks
 * that, because it indicates a partition, which must not release an untested version. Restored
 * instances time out together in any case.
 */
function findLastResort<S extends Suspect>(
  suspects: readonly S[],
  hasSubstitute: boolean,
): ReadonlySet<S> {
  if (!hasSubstitute) return new Set(suspects);
  const sortedSuspects = suspects
    .filter((it) => !hasReason(it, 'restored'))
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
