/**
 * Power of two choices (P2C) policies. They sample two instances by weight and pick the better one,
 * by in-flight requests or by latency.
 */
import type { Pick, Picker, Policy, PolicyTerms } from './balancer.js';
import type { Load } from './loads.js';
import { Draws, type Exclusion, exclusionIn } from './weights.js';

/**
 * Creates the P2C policy, which samples two instances by weight and picks the one with fewer
 * in-flight requests relative to its weight. It balances almost optimally in constant time, and
 * avoids herding when all clients see the same list.
 */
export function createP2c({ random }: PolicyTerms): Policy {
  return { picker: (picks) => p2cPicker(new Draws(picks, random)) };
}

function p2cPicker(draws: Draws): Picker {
  const { picks, weights } = draws;
  /** All endpoints belong to one view, so they share one table of in-flight counts. */
  const table = picks[0]?.load.table;
  const rows = new Int32Array(picks.length);
  for (let place = 0; place < picks.length; place++) rows[place] = picks[place]!.load.row;
  const activeAt = (place: number): number => table!.counts[rows[place]!]!;
  /**
   * Returns the index of the chosen endpoint. An idle first sample wins immediately, so weights
   * decide while all endpoints are idle. If both samples are the same endpoint, it is compared with
   * a uniformly chosen other one, so that a hung instance cannot win unopposed. That other endpoint
   * was not sampled by weight, so it is penalized for a lower weight.
   */
  const choose = (exclusion: Exclusion | undefined): number => {
    const first = draws.draw(exclusion);
    const active = first < 0 ? 0 : activeAt(first);
    if (active <= 0) return first;
    const second = draws.draw(exclusion);
    if (second !== first)
      return activeAt(second) * weights[first]! < active * weights[second]! ? second : first;
    const other = draws.other(first, exclusion);
    const handicap = Math.max(1, weights[first]! / weights[other]!);
    return (activeAt(other) + 1) * handicap < active + 1 ? other : first;
  };
  return { pick: (request) => picks[choose(exclusionIn(request))] };
}

/**
 * Cost per request of an instance that has no latency sample yet. It exceeds any real latency cost.
 */
const UNKNOWN_COST = 1e12;
/**
 * An instance that has not been picked for this long may have recovered, so it is eligible for a
 * forced pick.
 */
const FORCE_AFTER_MS = 1_000;
/** At most one in this many picks is forced, which is rare enough not to affect p99 latency. */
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
export function createP2cEwma({ random, nowMs }: PolicyTerms): Policy {
  const uses = new Uses();
  return { picker: (picks) => p2cEwmaPicker(new Draws(picks, random), uses, nowMs) };
}

interface Use {
  atMs: number;
}

/** Tracks when each instance was last picked, across pickers, to decide on forced picks. */
class Uses {
  readonly #byLoad = new WeakMap<Load, Use>();
  #sinceForced = 0;

  of({ load }: Pick): Use {
    let use = this.#byLoad.get(load);
    if (use === undefined) {
      use = { atMs: Number.NEGATIVE_INFINITY };
      this.#byLoad.set(load, use);
    }
    return use;
  }

  maybeForce(loser: Pick, use: Use, nowMs: number): boolean {
    this.#sinceForced++;
    if (this.#sinceForced < FORCE_EVERY || loser.load.active > 0) return false;
    if (nowMs - use.atMs < FORCE_AFTER_MS) return false;
    this.#sinceForced = 0;
    return true;
  }
}

/**
 * Creates a latency-aware P2C picker. If both samples are the same endpoint, it is compared with a
 * uniformly chosen other one, as in plain P2C.
 */
function p2cEwmaPicker(draws: Draws, uses: Uses, now: () => number): Picker {
  const { picks, weights } = draws;
  const useOf = picks.map((pick) => uses.of(pick));
  /**
   * Picks the cheaper of two endpoints, unless a forced pick applies. `penalty` multiplies the
   * second endpoint's cost.
   */
  const choose = (first: number, second: number, handicap: number): Pick => {
    const nowMs = now();
    const secondCost = costOf(picks[second]!.load, nowMs) * handicap;
    const isBetter = secondCost < costOf(picks[first]!.load, nowMs);
    const loser = isBetter ? first : second;
    const isForced = uses.maybeForce(picks[loser]!, useOf[loser]!, nowMs);
    const place = isForced === isBetter ? first : second;
    useOf[place]!.atMs = nowMs;
    return picks[place]!;
  };
  return {
    pick(request) {
      const exclusion = exclusionIn(request);
      const first = draws.draw(exclusion);
      if (first < 0) return undefined;
      const second = draws.draw(exclusion);
      const other = second === first ? draws.other(first, exclusion) : second;
      const ratio = weights[first]! / weights[other]!;
      if (second === first) return choose(first, other, Math.max(1, ratio));
      // If both endpoints are idle, do not apply the weights again: the sampling has already
      // accounted for them.
      const isIdle = picks[first]!.load.active <= 0 && picks[second]!.load.active <= 0;
      return choose(first, second, isIdle ? 1 : ratio);
    },
  };
}

function costOf({ active, latency }: Load, nowMs: number): number {
  const latencyMs = latency.at(nowMs);
  if (Number.isNaN(latencyMs)) return active <= 0 ? 0 : UNKNOWN_COST * (active + 1);
  return (latencyMs + 1) * (active + 1);
}
