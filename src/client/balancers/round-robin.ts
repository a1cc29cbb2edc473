/** Round-robin and weighted round-robin load-balancing policies. */
import type { Random } from '../../lib/environment.js';
import type { Picker, PickRequest, Policy, PolicyOptions, WeightedEndpoint } from './balancer.js';
import type { Load } from './loads.js';
import {
  createAliasSampler,
  type Exclusion,
  filterPositiveWeight,
  getExclusion,
  isExcluded,
  normalizeWeights,
} from './weights.js';

/**
 * Creates the round-robin policy, which ignores weights. It starts at a random index so that
 * clients do not all begin with the same instance. After a list change, it continues after the most
 * recently picked instance that is still present.
 */
export function createRoundRobin({ random }: PolicyOptions): Policy {
  let current = new RoundRobinPicker([], 0);
  return {
    createPicker(endpoints) {
      const usable = filterPositiveWeight(endpoints);
      const next = current.findResumeIndex(usable);
      const needsRandomStart = next < 0 && usable.length > 0;
      current = new RoundRobinPicker(usable, needsRandomStart ? random.below(usable.length) : next);
      return current;
    },
  };
}

class RoundRobinPicker implements Picker {
  readonly #endpoints: readonly WeightedEndpoint[];
  #next: number;

  constructor(endpoints: readonly WeightedEndpoint[], next: number) {
    this.#endpoints = endpoints;
    this.#next = next;
  }

  pick(request?: PickRequest): WeightedEndpoint | undefined {
    const endpoints = this.#endpoints;
    const exclusion = getExclusion(request);
    for (let tries = 0; tries < endpoints.length; tries++) {
      const endpoint = endpoints[this.#next]!;
      this.#next = this.#next + 1 === endpoints.length ? 0 : this.#next + 1;
      if (exclusion === undefined || !isExcluded(endpoint, exclusion)) return endpoint;
    }
    return undefined;
  }

  /**
   * Returns the index in the new list that follows the most recently picked endpoint that is still
   * present, or -1 if none is.
   */
  findResumeIndex(endpoints: readonly WeightedEndpoint[]): number {
    const { length } = this.#endpoints;
    if (length === 0) return -1;
    const lastPickedLoad = this.#endpoints.at(this.#next - 1)!.load;
    const index = endpoints.findIndex(({ load }) => load === lastPickedLoad);
    if (index >= 0) return (index + 1) % endpoints.length;
    const indexByLoad = new Map(endpoints.map(({ load }, position) => [load, position]));
    for (let stepsBack = 2; stepsBack <= length; stepsBack++) {
      const foundIndex = indexByLoad.get(
        this.#endpoints.at((this.#next - stepsBack) % length)!.load,
      );
      if (foundIndex !== undefined) return (foundIndex + 1) % endpoints.length;
    }
    return -1;
  }
}

/**
 * Number of distinct random values for an instance's initial offset in the weighted round-robin
 * schedule.
 */
const SCALE = 2 ** 30;

/**
 * Time until an instance's next pick, as a fraction of its own period (1 / weight). 0 means that it
 * is due now.
 */
interface ScheduleOffset {
  periods: number;
}

/**
 * Creates the weighted round-robin policy, using earliest deadline first (EDF) scheduling. Each
 * instance is due 1 / weight after its last pick, and the earliest deadline wins, which spreads
 * picks evenly. Each client starts at a random point of the schedule, so many clients with few
 * requests each still produce the right shares. A list change does not shift the other instances'
 * deadlines.
 */
export function createWeightedRoundRobin({ random }: PolicyOptions): Policy {
  const offsets = new ScheduleOffsets(random);
  let current: ReturnType<typeof createWeightedRoundRobinPicker> | undefined;
  return {
    createPicker(endpoints) {
      current?.save();
      const usable = filterPositiveWeight(endpoints);
      if (!usable.some((endpoint) => offsets.has(endpoint))) offsets.initialize(usable);
      current = createWeightedRoundRobinPicker(usable, offsets);
      return current;
    },
  };
}

/**
 * Stores each instance's time until its next weighted round-robin turn, so that the schedule
 * survives changes of the instance list.
 */
class ScheduleOffsets {
  readonly #byLoad = new WeakMap<Load, ScheduleOffset>();
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  has({ load }: WeightedEndpoint): boolean {
    return this.#byLoad.has(load);
  }

  /**
   * Starts the schedule with an endpoint sampled by weight; all others get a random offset.
   * Otherwise the heaviest endpoint would come first more often than its share warrants.
   */
  initialize(endpoints: readonly WeightedEndpoint[]): void {
    if (endpoints.length === 0) return;
    const first = createAliasSampler(normalizeWeights(endpoints), this.#random)();
    this.#byLoad.set(endpoints[first]!.load, { periods: 0 });
  }

  getOrCreate({ load }: WeightedEndpoint): ScheduleOffset {
    let offset = this.#byLoad.get(load);
    if (offset === undefined) {
      offset = { periods: this.#random.below(SCALE) / SCALE };
      this.#byLoad.set(load, offset);
    }
    return offset;
  }
}

function createWeightedRoundRobinPicker(
  endpoints: readonly WeightedEndpoint[],
  offsets: ScheduleOffsets,
) {
  const weights = normalizeWeights(endpoints);
  const endpointOffsets = endpoints.map((endpoint) => offsets.getOrCreate(endpoint));
  /** The time of each endpoint's next pick. */
  const deadlines = weights.map((weight, index) => endpointOffsets[index]!.periods / weight);
  /**
   * Min-heap of endpoint indexes, ordered by deadline. Invariant: no deadline is earlier than that
   * of its parent at (i - 1) >> 1.
   */
  const heap = Int32Array.from(endpoints.keys());
  for (let position = (endpoints.length >> 1) - 1; position >= 0; position--)
    siftDown(heap, deadlines, position);
  /** Virtual time of the most recent pick. */
  let now = 0;
  /**
   * Returns the heap position of the earliest endpoint that is not excluded, or -1 if all are
   * excluded.
   */
  const findEarliestEligible = (exclusion: Exclusion): number => {
    let earliest = -1;
    for (let position = 0; position < heap.length; position++) {
      const index = heap[position]!;
      if (earliest >= 0 && deadlines[index]! >= deadlines[heap[earliest]!]!) continue;
      if (isExcluded(endpoints[index]!, exclusion)) continue;
      if (position === 0) return 0;
      earliest = position;
    }
    return earliest;
  };
  return {
    pick(request?: PickRequest): WeightedEndpoint | undefined {
      const exclusion = getExclusion(request);
      const position = exclusion === undefined ? 0 : findEarliestEligible(exclusion);
      const index = heap[position];
      if (index === undefined) return undefined;
      // An endpoint that was excluded has missed its deadlines. Schedule it from now, so that it
      // does not catch up in a burst.
      now = Math.max(now, deadlines[index]!);
      deadlines[index] = now + 1 / weights[index]!;
      siftDown(heap, deadlines, position);
      return endpoints[index];
    },
    /**
     * Saves each endpoint's remaining time until its next turn, so that the picker for the next
     * instance list continues the schedule.
     */
    save(): void {
      for (const [index, offset] of endpointOffsets.entries())
        offset.periods = Math.max(0, (deadlines[index]! - now) * weights[index]!);
    },
  };
}

function siftDown(heap: Int32Array, deadlines: Float64Array, start: number): void {
  const index = heap[start]!;
  const deadline = deadlines[index]!;
  let position = start;
  for (let child = 2 * position + 1; child < heap.length; child = 2 * position + 1) {
    const right = child + 1;
    if (right < heap.length && deadlines[heap[right]!]! < deadlines[heap[child]!]!) child = right;
    if (deadlines[heap[child]!]! >= deadline) break;
    heap[position] = heap[child]!;
    position = child;
  }
  heap[position] = index;
}
