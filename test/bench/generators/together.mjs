/**
 * Combines the results of generators that ran concurrently: rates are summed, and latencies take
 * the worst value.
 */
export function combineResults(results) {
  const worst = (pick) => Math.max(...results.map((result) => pick(result) ?? 0));
  const sum = (pick) => results.reduce((total, result) => total + pick(result), 0);
  const failed = sum((result) => result.failed);
  return {
    value: sum(({ perSecond }) => perSecond),
    details: { p50Ms: worst(({ p50Ms }) => p50Ms), p99Ms: worst(({ p99Ms }) => p99Ms) },
    generatorCpu: worst(({ generatorCpu }) => generatorCpu),
    notes: failed > 0 ? [`${failed} requests failed`] : [],
  };
}
