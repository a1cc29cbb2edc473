/** Round-robin and weighted round-robin load-balancing policies. */
import type { Load } from './load-tracker.js';
import type {
  Picker,
  PickRequest,
  Policy,
  PolicyOptions,
  WeightedEndpoint,
} from './policy-interfaces.js';
import {
  createAliasSampler,
  type Exclusion,
  filterPositiveWeight,
  getExclusion,
  isExcluded,
  normalizeWeights,
} from './weighted-sampling.js';

/**
 * Creates the round-robin policy, which ignores weights. It starts at a random index so that
 * clients do not all begin with the same instance. After a list change, it continues after the most
 * recently picked instance that is still present.
 */
export function createRoundRobin({ random }: PolicyOptions): Policy {
  let currentPicker = new RoundRobinPicker([], 0);
  return {
    createPicker(endpoints) {
      const usableEndpoints = filterPositiveWeight(endpoints);
      const nextIndex = currentPicker.findResumeIndex(usableEndpoints);
      const needsRandomStart = nextIndex < 0 && usableEndpoints.length > 0;
      currentPicker = new RoundRobinPicker(
        usableEndpoints,
        needsRandomStart ? random.below(usableEndpoints.length) : nextIndex,
      );
      return currentPicker;
    },
  };
}

class RoundRobinPicker implements Picker {
  readonly #endpoints: readonly WeightedEndpoint[];
  #next: number;

  constructor(endpoints: readonly WeightedEndpoint[], nextIndex: number) {
    this.#endpoints = endpoints;
    this.#next = nextIndex;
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
  const offsets = new WeakMap<Load, ScheduleOffset>();
  const addOffset = (load: Load, periods = random.below(SCALE) / SCALE): ScheduleOffset => {
    const offset = { periods };
    offsets.set(load, offset);
    return offset;
  };
  let currentPicker: ReturnType<typeof createWeightedRoundRobinPicker> | undefined;
  return {
    createPicker(endpoints) {
      currentPicker?.save();
      const usableEndpoints = filterPositiveWeight(endpoints);
      const loads = usableEndpoints.map(({ load }) => load);
      // Start a new schedule with an endpoint sampled by weight. With only random offsets, the
      // heaviest endpoint would come first more often than its share warrants.
      if (loads.length > 0 && !loads.some((load) => offsets.has(load)))
        addOffset(loads[createAliasSampler(normalizeWeights(usableEndpoints), random)()]!, 0);
      const endpointOffsets = loads.map((load) => offsets.get(load) ?? addOffset(load));
      currentPicker = createWeightedRoundRobinPicker(usableEndpoints, endpointOffsets);
      return currentPicker;
    },
  };
}

function createWeightedRoundRobinPicker(
  endpoints: readonly WeightedEndpoint[],
  endpointOffsets: readonly ScheduleOffset[],
) {
  const weights = normalizeWeights(endpoints);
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
  let virtualTime = 0;
  /**
   * Returns the heap position of the earliest endpoint that is not excluded, or -1 if all are
   * excluded.
   */
  const findEarliestEligible = (exclusion: Exclusion): number => {
    let earliestPosition = -1;
    for (let position = 0; position < heap.length; position++) {
      const index = heap[position]!;
      if (earliestPosition >= 0 && deadlines[index]! >= deadlines[heap[earliestPosition]!]!)
        continue;
      if (isExcluded(endpoints[index]!, exclusion)) continue;
      if (position === 0) return 0;
      earliestPosition = position;
    }
    return earliestPosition;
  };
  return {
    pick(request?: PickRequest): WeightedEndpoint | undefined {
      const exclusion = getExclusion(request);
      const position = exclusion === undefined ? 0 : findEarliestEligible(exclusion);
      const index = heap[position];
      if (index === undefined) return undefined;
      // An endpoint that was excluded has missed its deadlines. Schedule it from now, so that it
      // does not catch up in a burst.
      virtualTime = Math.max(virtualTime, deadlines[index]!);
      deadlines[index] = virtualTime + 1 / weights[index]!;
      siftDown(heap, deadlines, position);
      return endpoints[index];
    },
    /**
     * Saves each endpoint's remaining time until its next turn, so that the picker for the next
     * instance list continues the schedule.
     */
    save(): void {
      for (const [index, offset] of endpointOffsets.entries())
        offset.periods = Math.max(0, (deadlines[index]! - virtualTime) * weights[index]!);
    },
  };
}

function siftDown(heap: Int32Array, deadlines: Float64Array, start: number): void {
  const index = heap[start]!;
  const deadline = deadlines[index]!;
  let position = start;
  for (
    let childPosition = 2 * position + 1;
    childPosition < heap.length;
    childPosition = 2 * position + 1
  ) {
    const rightChildPosition = childPosition + 1;
    if (
      rightChildPosition < heap.length &&
      deadlines[heap[rightChildPosition]!]! < deadlines[heap[childPosition]!]!
    )
      childPosition = rightChildPosition;
    if (deadlines[heap[childPosition]!]! >= deadline) break;
    heap[position] = heap[childPosition]!;
    position = childPosition;
  }
  heap[position] = index;
}
