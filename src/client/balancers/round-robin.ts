/** Round-robin and weighted round-robin load-balancing policies. */
import type { Random } from '../../lib/environment.js';
import type { Pick, Picker, PickRequest, Policy, PolicyTerms } from './balancer.js';
import type { Load } from './loads.js';
import {
  choiceBy,
  type Exclusion,
  exclusionIn,
  isExcluded,
  usableOf,
  weightsOf,
} from './weights.js';

/**
 * Creates the round-robin policy, which ignores weights. It starts at a random index so that
 * clients do not all begin with the same instance. After a list change, it continues after the most
 * recently picked instance that is still present.
 */
export function createRoundRobin({ random }: PolicyTerms): Policy {
  let current = new RoundRobinPicker([], 0);
  return {
    picker(picks) {
      const usable = usableOf(picks);
      const next = current.nextIn(usable);
      const isNew = next < 0 && usable.length > 0;
      current = new RoundRobinPicker(usable, isNew ? random.below(usable.length) : next);
      return current;
    },
  };
}

class RoundRobinPicker implements Picker {
  readonly #picks: readonly Pick[];
  #next: number;

  constructor(picks: readonly Pick[], next: number) {
    this.#picks = picks;
    this.#next = next;
  }

  pick(request?: PickRequest): Pick | undefined {
    const picks = this.#picks;
    const exclusion = exclusionIn(request);
    for (let tries = 0; tries < picks.length; tries++) {
      const pick = picks[this.#next]!;
      this.#next = this.#next + 1 === picks.length ? 0 : this.#next + 1;
      if (exclusion === undefined || !isExcluded(pick, exclusion)) return pick;
    }
    return undefined;
  }

  /**
   * Returns the index in the new list that follows the most recently picked endpoint that is still
   * present, or -1 if none is.
   */
  nextIn(picks: readonly Pick[]): number {
    const { length } = this.#picks;
    if (length === 0) return -1;
    const latest = this.#picks.at(this.#next - 1)!.load;
    const place = picks.findIndex(({ load }) => load === latest);
    if (place >= 0) return (place + 1) % picks.length;
    const places = new Map(picks.map(({ load }, at) => [load, at]));
    for (let back = 2; back <= length; back++) {
      const found = places.get(this.#picks.at((this.#next - back) % length)!.load);
      if (found !== undefined) return (found + 1) % picks.length;
    }
    return -1;
  }
}

/** Resolution of the random initial offset of an instance's schedule. */
const SCALE = 2 ** 30;

/**
 * Time until an instance's next pick, as a fraction of its own period (1 / weight). 0 means that it
 * is due now.
 */
interface Wait {
  turns: number;
}

/**
 * Creates the weighted round-robin policy, using earliest deadline first (EDF) scheduling. Each
 * instance is due 1 / weight after its last pick, and the earliest deadline wins, which spreads
 * picks evenly. Each client starts at a random point of the schedule, so many clients with few
 * requests each still produce the right shares. A list change does not shift the other instances'
 * deadlines.
 */
export function createWeightedRoundRobin({ random }: PolicyTerms): Policy {
  const waits = new Waits(random);
  let current: ReturnType<typeof weightedRoundRobinPicker> | undefined;
  return {
    picker(picks) {
      current?.save();
      const usable = usableOf(picks);
      if (!usable.some((pick) => waits.has(pick))) waits.begin(usable);
      current = weightedRoundRobinPicker(usable, waits);
      return current;
    },
  };
}

/** The schedule offsets of all instances, retained across pickers. */
class Waits {
  readonly #byLoad = new WeakMap<Load, Wait>();
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  has({ load }: Pick): boolean {
    return this.#byLoad.has(load);
  }

  /**
   * Starts the schedule with an endpoint sampled by weight; all others get a random offset.
   * Otherwise the heaviest endpoint would come first more often than its share warrants.
   */
  begin(picks: readonly Pick[]): void {
    if (picks.length === 0) return;
    const first = choiceBy(weightsOf(picks), this.#random)();
    this.#byLoad.set(picks[first]!.load, { turns: 0 });
  }

  of({ load }: Pick): Wait {
    let wait = this.#byLoad.get(load);
    if (wait === undefined) {
      wait = { turns: this.#random.below(SCALE) / SCALE };
      this.#byLoad.set(load, wait);
    }
    return wait;
  }
}

function weightedRoundRobinPicker(picks: readonly Pick[], waits: Waits) {
  const weights = weightsOf(picks);
  const waitOf = picks.map((pick) => waits.of(pick));
  /** The time of each endpoint's next pick. */
  const turns = weights.map((weight, place) => waitOf[place]!.turns / weight);
  /**
   * Min-heap of endpoint indexes, ordered by deadline. Invariant: no deadline is earlier than that
   * of its parent at (i - 1) >> 1.
   */
  const heap = Int32Array.from(picks.keys());
  for (let at = (picks.length >> 1) - 1; at >= 0; at--) sink(heap, turns, at);
  /** Virtual time of the most recent pick. */
  let now = 0;
  /**
   * Returns the heap position of the earliest endpoint that is not excluded, or -1 if all are
   * excluded.
   */
  const earliestBut = (exclusion: Exclusion): number => {
    let earliest = -1;
    for (let at = 0; at < heap.length; at++) {
      const place = heap[at]!;
      if (earliest >= 0 && turns[place]! >= turns[heap[earliest]!]!) continue;
      if (isExcluded(picks[place]!, exclusion)) continue;
      if (at === 0) return 0;
      earliest = at;
    }
    return earliest;
  };
  return {
    pick(request?: PickRequest): Pick | undefined {
      const exclusion = exclusionIn(request);
      const at = exclusion === undefined ? 0 : earliestBut(exclusion);
      const place = heap[at];
      if (place === undefined) return undefined;
      // An endpoint that was excluded has missed its deadlines. Schedule it from now, so that it
      // does not catch up in a burst.
      now = Math.max(now, turns[place]!);
      turns[place] = now + 1 / weights[place]!;
      sink(heap, turns, at);
      return picks[place];
    },
    /** Saves each endpoint's remaining offset for the next picker. */
    save(): void {
      for (const [place, wait] of waitOf.entries())
        wait.turns = Math.max(0, (turns[place]! - now) * weights[place]!);
    },
  };
}

function sink(heap: Int32Array, turns: Float64Array, start: number): void {
  const place = heap[start]!;
  const turn = turns[place]!;
  let at = start;
  for (let child = 2 * at + 1; child < heap.length; child = 2 * at + 1) {
    const right = child + 1;
    if (right < heap.length && turns[heap[right]!]! < turns[heap[child]!]!) child = right;
    if (turns[heap[child]!]! >= turn) break;
    heap[at] = heap[child]!;
    at = child;
  }
  heap[at] = place;
}
