/**
 * Event loop lag, measured as the time by which the member's ticks run late. It replaces the
 * metrics of the same names in prom-client, whose sampling timer wakes the process 100 times a
 * second.
 */
import { createHistogram, type Histogram } from 'node:perf_hooks';
import type { Registry } from 'prom-client';
import { registerCustomMetric } from './custom-collector.js';

const US_PER_MS = 1e3;
const US_PER_SECOND = 1e6;

const STATISTICS: Record<string, (histogram: Histogram) => number> = {
  min: ({ min }) => min,
  max: ({ max }) => max,
  mean: ({ mean }) => mean,
  stddev: ({ stddev }) => stddev,
  p50: (histogram) => histogram.percentile(50),
  p90: (histogram) => histogram.percentile(90),
  p99: (histogram) => histogram.percentile(99),
};

/** Registers the metrics, and returns a function that records a sample in milliseconds. */
export function registerEventLoopLag(registry: Registry, prefix: string): (lagMs: number) => void {
  const histogram = createHistogram();
  Object.entries(STATISTICS).forEach(([statistic, read], i, all) => {
    const name = `${prefix}nodejs_eventloop_lag_${statistic}_seconds`;
    const values = () => {
      const value = histogram.count === 0 ? 0 : read(histogram) / US_PER_SECOND;
      // A scrape collects metrics in registration order, so the last one starts the next period.
      if (i === all.length - 1) histogram.reset();
      return [{ value, labels: {} }];
    };
    const help = `Event loop lag since the last scrape (${statistic}).`;
    registry.removeSingleMetric(name);
    registerCustomMetric(registry, { name, help, type: 'gauge', values });
  });
  // The histogram accepts only positive integers.
  return (lagMs) => histogram.record(Math.max(1, Math.round(lagMs * US_PER_MS)));
}
