/**
 * Metrics whose values are kept elsewhere and read when scraped, in Prometheus' shape. The library's own
 * classes want to be told of every change, and its counters can only be added to.
 */
import type { Metric, Registry } from 'prom-client';

export interface Sample {
  readonly metricName?: string;
  readonly value: number;
  readonly labels: Readonly<Record<string, string | number>>;
}

export interface Readable {
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly values: () => Sample[] | Promise<Sample[]>;
}

/** A registry asks its metrics for nothing but `get`; the type wants one of the library's classes. */
export function register(registry: Registry, { name, help, type, values }: Readable): void {
  const metric = {
    name,
    help,
    type,
    get: async () => ({ name, help, type, values: await values(), aggregator: 'sum' }),
    reset: () => {},
  };
  registry.registerMetric(metric as unknown as Metric);
}

const MINUTE_MS = 60_000;

/**
 * The highest of what was measured within the last minute or two. Averages and buckets hide the one request that took
 * seconds. The clock is looked at when somebody reads, so noting costs a comparison; what nobody has read yet stays.
 */
export class RecentMax {
  #before = 0;
  #now = 0;
  #sinceMs: number;

  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
  }

  note(value: number): void {
    if (value > this.#now) this.#now = value;
  }

  /** Several may read, each as often as he likes: nobody takes a value away from the others. */
  read(nowMs: number): number {
    const highest = Math.max(this.#before, this.#now);
    if (nowMs - this.#sinceMs >= MINUTE_MS) {
      this.#before = this.#now;
      this.#now = 0;
      this.#sinceMs = nowMs;
    }
    return highest;
  }
}
