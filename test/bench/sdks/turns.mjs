/** Compares two contenders in short turns, so that a change in the machine's speed affects both. */
import { quantile } from '../generators/generator.mjs';
import { median } from '../summary.mjs';

const WARM_UP_PAIRS = 2;

/**
 * Runs pairs of turns, in alternating order. A turn returns its figures by name. For each name, the
 * result has both medians, and the quartiles of the pairs' ratios of the first to the second.
 */
export async function compareInTurns(contenders, pairCount, runTurn) {
  const pairs = [];
  for (let i = -WARM_UP_PAIRS; i < pairCount; i++) {
    const pair = [];
    for (const index of i % 2 === 0 ? [0, 1] : [1, 0])
      pair[index] = await runTurn(contenders[index]);
    if (i >= 0) pairs.push(pair);
  }
  return Object.keys(pairs[0][0]).map((name) => {
    const [own, other] = [0, 1].map((index) => median(pairs.map((pair) => pair[index][name])));
    const ratios = pairs.map(([a, b]) => a[name] / b[name]).sort((a, b) => a - b);
    const [low, high] = [0.25, 0.75].map((q) => quantile(ratios, q));
    return { name, own, other, ratio: median(ratios), low, high };
  });
}
