/**
 * Custom Prometheus collector for metrics whose values are stored elsewhere and read at scrape
 * time. It is needed because prom-client's own metric classes must be updated on every change, and
 * its counters cannot be set to a value.
 */
import type { Metric, Registry } from 'prom-client';

export interface Sample {
  readonly metricName?: string;
  readonly value: number;
  readonly labels: Readonly<Record<string, string | number>>;
}

export interface CustomMetric {
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly values: () => Sample[] | Promise<Sample[]>;
}

/**
 * Registers a metric that is read at scrape time. The registry only calls `get`, so a cast
 * satisfies the library's class type.
 */
export function registerCustomMetric(
  registry: Registry,
  { name, help, type, values }: CustomMetric,
): void {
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
 * Sliding maximum over the last one to two minutes, which reveals outliers that averages and
 * buckets hide. The window rotates on read, so recording costs one comparison and a value is kept
 * until it has been read.
 */
export class RecentMax {
  #previousWindowMax = 0;
  #currentWindowMax = 0;
  #windowStartMs: number;

  constructor(nowMs: number) {
    this.#windowStartMs = nowMs;
  }

  observe(value: number): void {
    if (value > this.#currentWindowMax) this.#currentWindowMax = value;
  }

  /**
   * Returns the recent maximum. Reading does not reset it, so any number of scrapers see the same
   * value.
   */
  read(nowMs: number): number {
    const recentMax = Math.max(this.#previousWindowMax, this.#currentWindowMax);
    if (nowMs - this.#windowStartMs >= MINUTE_MS) {
      this.#previousWindowMax = this.#currentWindowMax;
      this.#currentWindowMax = 0;
      this.#windowStartMs = nowMs;
    }
    return recentMax;
  }
}
