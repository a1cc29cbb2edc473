/**
 * Combines the results of generators that ran concurrently: rates are summed, and latencies take
 * the worst value.
 */
export function together(answers) {
  const worst = (pick) => Math.max(...answers.map((answer) => pick(answer) ?? 0));
  const sum = (pick) => answers.reduce((total, answer) => total + pick(answer), 0);
  const failed = sum((answer) => answer.failed);
  return {
    value: sum(({ perSecond }) => perSecond),
    details: { p50Ms: worst(({ p50Ms }) => p50Ms), p99Ms: worst(({ p99Ms }) => p99Ms) },
    generatorCpu: worst(({ generatorCpu }) => generatorCpu),
    notes: failed > 0 ? [`${failed} requests failed`] : [],
  };
}
