/**
 * Discrete-event simulation core: virtual time, one event heap and one seeded random generator.
 * Nothing in a simulated cluster waits for real time. After each event, all resulting promise
 * callbacks run before the next event. The same seed always produces the same run.
 */
import type { Clock, Random } from '../../src/common/lib/environment.js';

interface Event {
  readonly atMs: number;
  /** Scheduling order, which breaks ties between events at the same time. */
  readonly order: number;
  readonly run: () => void;
}

/**
 * Seeded pseudorandom generator (Mulberry32). It is small, fast and good enough for fault
 * injection.
 */
export class SeededRandom implements Random {
  #state: number;

  constructor(seed: number) {
    this.#state = (seed ^ 0x9e37_79b9) >>> 0;
  }

  below(bound: number): number {
    this.#state = (this.#state + 0x6d2b_79f5) >>> 0;
    let t = this.#state;
    t = Math.imul(t ^ (t >>> 15), t | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return Math.floor((((t ^ (t >>> 14)) >>> 0) / 2 ** 32) * bound);
  }

  /** Returns true with the given probability, out of 10,000. */
  chance(probability: number): boolean {
    return this.below(10_000) < probability;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)]!;
  }
}

/** Maximum number of events without time advancing. Exceeding it indicates a livelock. */
const EVENTS_PER_INSTANT_MAX = 50_000;

export class World implements Clock {
  readonly seed: number;
  readonly random: SeededRandom;
  #nowMs = 0;
  #order = 0;
  #heap: Event[] = [];
  #eventsAtInstant = 0;
  /** Running hash of everything that happens. It is identical for identical runs. */
  #trace = 0x811c_9dc5;
  events = 0;
  /** Named counters of faults, operations, elections and other events. */
  readonly counts = new Map<string, number>();

  constructor(seed: number) {
    this.seed = seed;
    this.random = new SeededRandom(seed);
  }

  /**
   * Returns an independent random stream for one purpose, unaffected by draws from other streams.
   * The same name returns the same sequence from its start. The name seeds the stream, so renaming
   * it changes what every seed generates, including those in `regression-seeds.txt`.
   */
  stream(name: string): SeededRandom {
    return new SeededRandom(hashText(name, this.seed));
  }

  nowMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return 1_700_000_000_000 + Math.floor(this.#nowMs);
  }

  get traceHash(): number {
    return this.#trace >>> 0;
  }

  note(text: string): void {
    this.#trace = hashText(text, this.#trace);
  }

  noteNumber(number: number): void {
    this.#trace = Math.imul(this.#trace ^ (number | 0), 0x0100_0193);
  }

  count(counter: string, times = 1): void {
    this.counts.set(counter, (this.counts.get(counter) ?? 0) + times);
  }

  schedule(delayMs: number, run: () => void): void {
    this.#push({ atMs: this.#nowMs + delayMs, order: this.#order++, run });
  }

  /** Runs a callback periodically. Returns a function that stops it. */
  every(intervalMs: number, run: () => void): () => void {
    let stopped = false;
    const tick = () => {
      if (stopped) return;
      run();
      this.schedule(intervalMs, tick);
    };
    this.schedule(intervalMs, tick);
    return () => {
      stopped = true;
    };
  }

  /** Runs everything due within the next `ms`, calling `check` after each event. */
  async run(ms: number, check: () => void = () => {}): Promise<void> {
    const end = this.#nowMs + ms;
    for (let next = this.#heap[0]; next !== undefined && next.atMs <= end; next = this.#heap[0]) {
      this.#pop();
      this.#moveTo(next.atMs);
      this.events++;
      next.run();
      await flushMicrotasks();
      check();
    }
    this.#nowMs = end;
  }

  #moveTo(atMs: number): void {
    this.#eventsAtInstant = atMs > this.#nowMs ? 1 : this.#eventsAtInstant + 1;
    if (this.#eventsAtInstant > EVENTS_PER_INSTANT_MAX)
      throw new Error(`livelock: virtual time is stuck at ${atMs} ms`);
    this.#nowMs = atMs;
  }

  #push(event: Event): void {
    const heap = this.#heap;
    let i = heap.push(event) - 1;
    while (i > 0) {
      const parent = (i - 1) >> 1;
      if (!isBefore(event, heap[parent]!)) break;
      heap[i] = heap[parent]!;
      i = parent;
    }
    heap[i] = event;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop()!;
    if (heap.length === 0) return;
    let i = 0;
    for (;;) {
      let child = 2 * i + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!isBefore(heap[child]!, last)) break;
      heap[i] = heap[child]!;
      i = child;
    }
    heap[i] = last;
  }
}

export function shuffled<T>(items: readonly T[], random: SeededRandom): T[] {
  const result = [...items];
  for (let i = result.length - 1; i > 0; i--) {
    const j = random.below(i + 1);
    [result[i], result[j]] = [result[j]!, result[i]!];
  }
  return result;
}

/** Hashes a string with FNV-1a, continuing from `start`. */
function hashText(text: string, start: number): number {
  let hash = start;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x0100_0193);
  return hash;
}

function isBefore(a: Event, b: Event): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}

/** Resolves once all pending promise callbacks have run. */
function flushMicrotasks(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
