/**
 * Power of two choices (P2C) policies. They sample two instances by weight and pick the better one,
 * by in-flight requests or by latency. A failure penalty, the caller's own or a shared one, counts
 * as one in-flight request.
 */

import { PENALTY_INSTANCES_MIN } from '../../common/model/shared-penalty.js';
import type { Load } from './load-tracker.js';
import type { Picker, Policy, PolicyOptions, WeightedEndpoint } from './policy-interfaces.js';
import { type Exclusion, getExclusion, WeightedSampler } from './weighted-sampling.js';

/**
 * Creates the P2C policy, which samples two instances by weight and picks the one with fewer
 * in-flight requests relative to its weight. It balances almost optimally in constant time, and
 * avoids herding when all clients see the same list.
 */
export function createP2c(options: PolicyOptions): Policy {
  return {
    createPicker: (endpoints) =>
      createP2cPicker(new WeightedSampler(endpoints, options.random), options),
  };
}

/**
 * Returns a function that yields 1 if an endpoint has a penalty, and otherwise 0. Each call uses up
 * one of the penalty's comparisons. The clock is read only if the endpoint's last call failed.
 */
function createPenaltyCounter(
  { endpoints }: WeightedSampler,
  { nowMs, hasSharedPenalty }: PolicyOptions,
): (endpoint: WeightedEndpoint) => number {
  const hasShared = endpoints.length >= PENALTY_INSTANCES_MIN ? hasSharedPenalty : undefined;
  return ({ instance, load }) =>
    load.failurePenalty?.tryApply(instance, nowMs()) || hasShared?.(instance.id) ? 1 : 0;
}

/** A ratio of latencies that equal servers rarely reach by chance. */
const SLOWER_FACTOR = 4;

/** Compares the latencies as of their last samples, which needs no clock. */
function isMuchSlower({ latency }: Load, other: Load): boolean {
  return latency.valueAt(-Infinity) > SLOWER_FACTOR * other.latency.valueAt(-Infinity);
}

function createP2cPicker(sampler: WeightedSampler, options: PolicyOptions): Picker {
  const { endpoints } = sampler;
  const applyPenalty = createPenaltyCounter(sampler, options);
  const countRequests = (index: number): number =>
    endpoints[index]!.load.active + applyPenalty(endpoints[index]!);
  /**
   * Samples two endpoints by weight and returns the index of the less loaded one. If the first has
   * no requests in flight, it wins immediately, so a caller whose calls do not overlap spreads them
   * as evenly as round robin.
   */
  const choose = (exclusion: Exclusion | undefined): number => {
    const firstIndex = sampler.sampleInRounds(exclusion);
    const firstCount = firstIndex < 0 ? 0 : countRequests(firstIndex);
    if (firstCount <= 0) return firstIndex;
    const { load } = endpoints[firstIndex]!;
    const secondIndex = sampler.sampleInRounds(exclusion);
    const index = compare(firstIndex, firstCount, secondIndex, exclusion);
    const winner = endpoints[index]!.load;
    if (load.active > 0 && winner.active === 0 && isMuchSlower(load, winner))
      sampler.skip(firstIndex);
    return index;
  };
  /**
   * If the same endpoint is sampled twice, it is compared with another one chosen uniformly, so that
   * a hung instance cannot win by default. That one's load is scaled up if its weight is lower.
   */
  const compare = (
    firstIndex: number,
    firstCount: number,
    secondIndex: number,
    exclusion?: Exclusion,
  ): number => {
    if (secondIndex !== firstIndex)
      return countRequests(secondIndex) * sampler.weightAt(firstIndex) <
        firstCount * sampler.weightAt(secondIndex)
        ? secondIndex
        : firstIndex;
    const otherIndex = sampler.sampleOther(firstIndex, exclusion);
    const factor = Math.max(1, sampler.weightAt(firstIndex) / sampler.weightAt(otherIndex));
    return (countRequests(otherIndex) + 1) * factor < firstCount + 1 ? otherIndex : firstIndex;
  };
  return { pick: (request) => endpoints[choose(getExclusion(request))] };
}

/**
 * Cost per request of an instance that has no latency sample yet. It exceeds any real latency cost.
 */
const UNKNOWN_COST = 1e12;
/**
 * An instance that has not been picked for this long may have recovered, so it is occasionally
 * picked despite its latency, to get a fresh measurement.
 */
const FORCE_AFTER_MS = 1_000;
/**
 * At most one in this many picks goes to the slower instance to remeasure its latency, which is
 * rare enough not to affect p99 latency.
 */
const FORCE_EVERY = 200;

/**
 * Creates the latency-aware P2C policy. It samples two instances by weight and picks the one with
 * the lower cost, (latency + 1) * (in-flight requests + 1) / weight, where latency is Finagle's
 * peak EWMA. Unlike some implementations it does not take the square root of the latency, because
 * two in-flight requests would then make a server that is ten times slower look better.
 *
 * An unused instance costs nothing for its first request and is very expensive until it responds,
 * so a new instance is probed quickly with a single request. An instance that has not been picked
 * for a second is occasionally picked anyway (go-zero's forced pick).
 */
export function createP2cEwma(options: PolicyOptions): Policy {
  const pickHistory = new PickHistory();
  return {
    createPicker: (endpoints) =>
      createP2cEwmaPicker(new WeightedSampler(endpoints, options.random), pickHistory, options),
  };
}

interface LastPick {
  atMs: number;
}

/**
 * Tracks when each instance was last picked, so that a slow instance that has gone unused is
 * occasionally picked to remeasure its latency.
 */
class PickHistory {
  readonly #byLoad = new WeakMap<Load, LastPick>();
  #picksSinceForced = 0;

  getLastPick({ load }: WeightedEndpoint): LastPick {
    return this.#byLoad.getOrInsertComputed(load, () => ({ atMs: Number.NEGATIVE_INFINITY }));
  }

  shouldForcePick(loser: WeightedEndpoint, lastPick: LastPick, nowMs: number): boolean {
    this.#picksSinceForced++;
    if (this.#picksSinceForced < FORCE_EVERY || loser.load.active > 0) return false;
    if (nowMs - lastPick.atMs < FORCE_AFTER_MS) return false;
    this.#picksSinceForced = 0;
    return true;
  }
}

/**
 * Creates a latency-aware power-of-two-choices (P2C) picker. If the same endpoint is sampled twice,
 * it is compared with another one chosen uniformly at random.
 */
function createP2cEwmaPicker(
  sampler: WeightedSampler,
  pickHistory: PickHistory,
  options: PolicyOptions,
): Picker {
  const { endpoints } = sampler;
  const applyPenalty = createPenaltyCounter(sampler, options);
  const lastPicks = endpoints.map((endpoint) => pickHistory.getLastPick(endpoint));
  /**
   * Returns an endpoint's cost in one comparison. With a failure penalty, it counts as no faster
   * than the other endpoint, because its average decays toward zero while its calls fail quickly.
   */
  const computeCost = (endpoint: WeightedEndpoint, ownMs: number, otherMs: number): number => {
    const penalty = applyPenalty(endpoint);
    const latencyMs = penalty > 0 && otherMs > ownMs ? otherMs : ownMs;
    const count = endpoint.load.active + penalty;
    if (Number.isNaN(latencyMs)) return count <= 0 ? 0 : UNKNOWN_COST * (count + 1);
    return (latencyMs + 1) * (count + 1);
  };
  /**
   * Picks the endpoint with the lower cost (latency times load), except when the other one is due
   * for a latency remeasurement. `factor` multiplies the second endpoint's cost.
   */
  const choose = (firstIndex: number, secondIndex: number, factor: number): WeightedEndpoint => {
    const nowMs = options.nowMs();
    const first = endpoints[firstIndex]!;
    const second = endpoints[secondIndex]!;
    const firstMs = first.load.latency.valueAt(nowMs);
    const secondMs = second.load.latency.valueAt(nowMs);
    const isSecondCheaper =
      computeCost(second, secondMs, firstMs) * factor < computeCost(first, firstMs, secondMs);
    const loser = isSecondCheaper ? firstIndex : secondIndex;
    const isForced = pickHistory.shouldForcePick(endpoints[loser]!, lastPicks[loser]!, nowMs);
    const index = isForced === isSecondCheaper ? firstIndex : secondIndex;
    lastPicks[index]!.atMs = nowMs;
    return endpoints[index]!;
  };
  return {
    pick(request) {
      const exclusion = getExclusion(request);
      const firstIndex = sampler.sample(exclusion);
      if (firstIndex < 0) return undefined;
      const secondIndex = sampler.sample(exclusion);
      const otherIndex =
        secondIndex === firstIndex ? sampler.sampleOther(firstIndex, exclusion) : secondIndex;
      const weightRatio = sampler.weightAt(firstIndex) / sampler.weightAt(otherIndex);
      if (secondIndex === firstIndex)
        return choose(firstIndex, otherIndex, Math.max(1, weightRatio));
      // If both endpoints are idle, do not apply the weights again: the sampling has already
      // accounted for them.
      const isIdle =
        endpoints[firstIndex]!.load.active <= 0 && endpoints[secondIndex]!.load.active <= 0;
      return choose(firstIndex, secondIndex, isIdle ? 1 : weightRatio);
    },
  };
}
