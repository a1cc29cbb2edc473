/**
 * "Did you mean" suggestions for a name that was not found. The work is bounded: it checks a
 * limited number of candidates, each with a banded edit distance.
 */

/** Maximum number of candidates to check, so that reporting a typo never takes seconds. */
const CANDIDATES_MAX = 20_000;
const SUGGESTIONS_MAX = 3;
const DISTANCE_MAX = 3;
/** Minimum input length for prefix matches. A shorter prefix matches too many names. */
const PREFIX_LENGTH_MIN = 2;

/** Returns up to three similar names, closest first. */
export function findSimilarNames(input: string, candidates: Iterable<string>): string[] {
  const text = input.toLowerCase();
  // Allow no edits for a single character, because every other character would be within distance
  // 1.
  const limit = text.length < 2 ? 0 : Math.min(DISTANCE_MAX, Math.max(1, (text.length / 3) | 0));
  const matches: { name: string; distance: number }[] = [];
  let remainingCandidates = CANDIDATES_MAX;
  for (const name of candidates) {
    if (remainingCandidates-- === 0) break;
    if (name === input) continue;
    const distance = similarityDistance(text, name.toLowerCase(), limit);
    if (distance !== undefined) matches.push({ name, distance });
  }
  matches.sort((a, b) => a.distance - b.distance || (a.name < b.name ? -1 : 1));
  return matches.slice(0, SUGGESTIONS_MAX).map(({ name }) => name);
}

/**
 * Formats suggestions as "; did you mean web or wall?", or returns an empty string if there are
 * none.
 */
export function formatDidYouMean(names: readonly string[]): string {
  if (names.length === 0) return '';
  const lastName = names.at(-1)!;
  const list = names.length === 1 ? lastName : `${names.slice(0, -1).join(', ')} or ${lastName}`;
  return `; did you mean ${list}?`;
}

/**
 * Returns the edit distance, or undefined if the name is not similar. A prefix match also counts,
 * but ranks after all typos.
 */
function similarityDistance(input: string, name: string, limit: number): number | undefined {
  const distance = editDistance(input, name, limit);
  if (distance !== undefined) return distance;
  const isPrefix = input.length >= PREFIX_LENGTH_MIN && name.startsWith(input);
  return isPrefix ? DISTANCE_MAX + 1 : undefined;
}

/**
 * Returns the Damerau-Levenshtein distance (insertions, deletions, substitutions and adjacent
 * transpositions), or undefined if it exceeds `limit`.
 */
export function editDistance(a: string, b: string, limit: number): number | undefined {
  if (Math.abs(a.length - b.length) > limit) return undefined;
  let secondLastRow: number[] = [];
  let lastRow = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = computeRow(a, b, { i, limit, lastRow, secondLastRow });
    if (Math.min(...row.slice(Math.max(0, i - limit), i + limit + 1)) > limit) return undefined;
    secondLastRow = lastRow;
    lastRow = row;
  }
  const distance = lastRow[b.length]!;
  return distance <= limit ? distance : undefined;
}

interface RowContext {
  readonly i: number;
  readonly limit: number;
  /** The previous two rows of the edit distance matrix. */
  readonly lastRow: readonly number[];
  readonly secondLastRow: readonly number[];
}

/**
 * Computes one matrix row, only within the diagonal band. Distances outside the band always exceed
 * the limit.
 */
function computeRow(
  a: string,
  b: string,
  { i, limit, lastRow, secondLastRow }: RowContext,
): number[] {
  const row = new Array<number>(b.length + 1).fill(limit + 1);
  row[0] = i;
  const lastColumn = Math.min(b.length, i + limit);
  for (let j = Math.max(1, i - limit); j <= lastColumn; j++) {
    const cost = a[i - 1] === b[j - 1] ? 0 : 1;
    let minDistance = Math.min(lastRow[j]! + 1, row[j - 1]! + 1, lastRow[j - 1]! + cost);
    const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
    if (isSwap) minDistance = Math.min(minDistance, secondLastRow[j - 2]! + 1);
    row[j] = minDistance;
  }
  return row;
}
