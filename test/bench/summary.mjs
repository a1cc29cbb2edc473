/**
 * Aggregates benchmark samples into one summary per case and system, over all rounds. It has no
 * side effects.
 */

/** Fraction of a core above which the load generator is the bottleneck. */
const GENERATOR_CPU_MAX = 0.9;

export function median(values) {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

/**
 * Returns `{ workload, case, unit, better, goal, systems: { [name]: summary }, ratios: { [peer]: …
 * } }` for each case, in the order they ran.
 */
export function summarize(samples) {
  const cases = new Map();
  for (const sample of samples) {
    const key = `${sample.workload} ${sample.case}`;
    if (!cases.has(key)) cases.set(key, []);
    cases.get(key).push(sample);
  }
  return [...cases.values()].map(summarizeCase);
}

function summarizeCase(samples) {
  const { workload, case: label, unit, better, goal } = samples[0];
  const names = [...new Set(samples.map(({ system }) => system))].sort(rollcallFirst);
  const summaries = names.map((name) => {
    return [name, summarizeSystem(samples.filter(({ system }) => system === name))];
  });
  const systems = Object.fromEntries(summaries);
  const ratios = computeRatios(samples, better);
  return { workload, case: label, unit, better, goal, systems, ratios };
}

function rollcallFirst(a, b) {
  return Number(b === 'rollcall') - Number(a === 'rollcall') || a.localeCompare(b);
}

function summarizeSystem(samples) {
  const values = samples.flatMap((sample) => sample.values);
  const notes = new Set(samples.flatMap((sample) => sample.notes));
  const generatorCpu = Math.max(...samples.map((sample) => sample.generatorCpu ?? 0));
  if (generatorCpu > GENERATOR_CPU_MAX) {
    notes.add(`the generator is the limit: it took ${Math.round(generatorCpu * 100)} % of a core`);
  }
  if (values.length === 0) return { values, notes: [...notes] };
  const typical = medianRoundCosts(samples.filter((sample) => sample.values.length > 0));
  return {
    ...summarizeValues(values),
    generatorCpu,
    notes: [...notes],
    ...typical,
  };
}

function summarizeValues(values) {
  if (values.length === 0) return undefined;
  const [lowest, highest] = [Math.min(...values), Math.max(...values)];
  return { values, median: median(values), lowest, highest };
}

/**
 * Returns the resource costs of the median round, so that costs from different rounds are not
 * mixed.
 */
function medianRoundCosts(samples) {
  const sorted = [...samples].sort((a, b) => median(a.values) - median(b.values));
  const { details, seconds, costs } = sorted[sorted.length >> 1];
  return { details, seconds, costs };
}

/**
 * Returns how many times better Rollcall is than each other system. Ratios are computed per round,
 * so that a temporary slowdown of the machine affects both sides.
 */
function computeRatios(samples, better) {
  const ours = samples.filter(({ system }) => system === 'rollcall');
  const peers = new Set(samples.map(({ system }) => system).filter((name) => name !== 'rollcall'));
  const ratiosByPeer = [...peers].map((peer) => {
    const theirs = new Map(
      samples.filter(({ system }) => system === peer).map((sample) => [sample.round, sample]),
    );
    const ratios = ours.map((sample) => computeRatio(sample, theirs.get(sample.round), better));
    // A value of 0 was too small to measure, so drop its ratio.
    return [peer, summarizeValues(ratios.filter((ratio) => ratio > 0 && Number.isFinite(ratio)))];
  });
  return Object.fromEntries(ratiosByPeer.filter(([, spread]) => spread !== undefined));
}

function computeRatio(ours, theirs, better) {
  const [ourMedian, peerMedian] = [ours, theirs].map((sample) => median(sample?.values ?? []));
  return better === 'higher' ? ourMedian / peerMedian : peerMedian / ourMedian;
}
