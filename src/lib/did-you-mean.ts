/**
 * "Did you mean" suggestions for a name that was not found. The work is bounded: it checks a
 * limited number of candidates, each with a banded edit distance.
 */

/** Maximum number of candidates to check, so that reporting a typo never takes seconds. */
const CANDIDATES_MAX = 20_000;
const NEAR_MAX = 3;
const DISTANCE_MAX = 3;
/** Minimum input length for prefix matches. A shorter prefix matches too many names. */
const BEGINNING_LENGTH_MIN = 2;

/** Returns up to three similar names, closest first. */
export function nearNames(wanted: string, candidates: Iterable<string>): string[] {
  const text = wanted.toLowerCase();
  // Allow no edits for a single character, because every other character would be within distance
  // 1.
  const limit = text.length < 2 ? 0 : Math.min(DISTANCE_MAX, Math.max(1, (text.length / 3) | 0));
  const found: { name: string; distance: number }[] = [];
  let left = CANDIDATES_MAX;
  for (const name of candidates) {
    if (left-- === 0) break;
    if (name === wanted) continue;
    const distance = closeness(text, name.toLowerCase(), limit);
    if (distance !== undefined) found.push({ name, distance });
  }
  found.sort((a, b) => a.distance - b.distance || (a.name < b.name ? -1 : 1));
  return found.slice(0, NEAR_MAX).map(({ name }) => name);
}

/**
 * Formats suggestions as "; did you mean web or wall?", or returns an empty string if there are
 * none.
 */
export function describeNear(names: readonly string[]): string {
  if (names.length === 0) return '';
  const last = names.at(-1)!;
  const list = names.length === 1 ? last : `${names.slice(0, -1).join(', ')} or ${last}`;
  return `; did you mean ${list}?`;
}

/**
 * Returns the edit distance, or undefined if the name is not similar. A prefix match also counts,
 * but ranks after all typos.
 */
function closeness(wanted: string, name: string, limit: number): number | undefined {
  const distance = editDistance(wanted, name, limit);
  if (distance !== undefined) return distance;
  const begins = wanted.length >= BEGINNING_LENGTH_MIN && name.startsWith(wanted);
  return begins ? DISTANCE_MAX + 1 : undefined;
}

/**
 * Returns the Damerau-Levenshtein distance (insertions, deletions, substitutions and adjacent
 * transpositions), or undefined if it exceeds `limit`.
 */
export function editDistance(a: string, b: string, limit: number): number | undefined {
  if (Math.abs(a.length - b.length) > limit) return undefined;
  let before: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = nextRow(a, b, { i, limit, last, before });
    if (Math.min(...row.slice(Math.max(0, i - limit), i + limit + 1)) > limit) return undefined;
    before = last;
    last = row;
  }
  const distance = last[b.length]!;
  return distance <= limit ? distance : undefined;
}

interface Progress {
  readonly i: number;
  readonly limit: number;
  /** The previous two rows of the edit distance matrix. */
  readonly last: readonly number[];
  readonly before: readonly number[];
}

/**
 * Computes one matrix row, only within the diagonal band. Distances outside the band always exceed
 * the limit.
 */
function nextRow(a: string, b: string, { i, limit, last, before }: Progress): number[] {
  const row = new Array<number>(b.length + 1).fill(limit + 1);
  row[0] = i;
  const end = Math.min(b.length, i + limit);
  for (let j = Math.max(1, i - limit); j <= end; j++) {
    const cost = a[i - 1] === b[j - 1] ? 0 : 1;
    let best = Math.min(last[j]! + 1, row[j - 1]! + 1, last[j - 1]! + cost);
    const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
    if (isSwap) best = Math.min(best, before[j - 2]! + 1);
    row[j] = best;
  }
  return row;
}
