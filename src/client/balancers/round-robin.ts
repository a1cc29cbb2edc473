/** Each in turn: whatever its weight, or as often as that says. Pure. */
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
 * Round robin: each in turn, whatever the weights, from a random place on, so that many clients do not all
 * begin with the first. A change of the list does not begin the round anew: it goes on after
 * whoever was the latest and is still there. Pure.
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

  /** The place in `picks` after the latest in turn that is there; -1 when nobody is. */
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

/** Fineness of a first turn. */
const SCALE = 2 ** 30;

/** How far off an instance's next turn is, in its own turns: 0 is now. */
interface Wait {
  turns: number;
}

/**
 * Round robin by weight: each has its next turn at a moment of its own, one over its weight after the last,
 * and the earliest is next, so that turns are spread evenly. A client begins at a random turn of the round: many with
 * few requests each add up to the same shares. A change of the list moves nobody else's turn. Pure.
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

/** Of all instances, across pickers. */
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
   * At a turn drawn by weight, with all others somewhere between two of theirs. Without it the earliest of the first turns
   * would be that of the heaviest more often than its share is.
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
  /** Of each, the moment of its next turn. */
  const turns = weights.map((weight, place) => waitOf[place]!.turns / weight);
  /** Places, the earliest turn first. Invariant: no turn before that of the parent, (i − 1) >> 1. */
  const heap = Int32Array.from(picks.keys());
  for (let at = (picks.length >> 1) - 1; at >= 0; at--) sink(heap, turns, at);
  /** The moment of the latest turn. */
  let now = 0;
  /** A place in the heap; -1 when nobody is left. */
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
      // Who was left out has missed its turns: they are not made up for at once.
      now = Math.max(now, turns[place]!);
      turns[place] = now + 1 / weights[place]!;
      sink(heap, turns, at);
      return picks[place];
    },
    /** For the picker that comes next. */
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
