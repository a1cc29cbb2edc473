/**
 * Computes the range of revisions that a call without a reported revision can have observed. It
 * relies only on the revisions that other calls returned, and when.
 */
import { parentPath } from '../../../src/model/path.js';
import type { History, OperationRecord } from './history.js';
import { revisionOf } from './model/replay.js';

interface Told {
  readonly atMs: number;
  readonly revision: number;
}

export class Windows {
  readonly #truth: History['truth'];
  /**
   * The newest revision returned up to each point in time, sorted by the end time of the
   * operations.
   */
  readonly #over: readonly Told[];
  /**
   * The oldest revision among the writes that started at or after each point in time, sorted by
   * start time.
   */
  readonly #toCome: readonly Told[];
  /** When each revision was first applied by any member. */
  readonly #applied: readonly Told[] | undefined;
  /** For each path, the revisions at which it or a descendant changed. */
  readonly #changes = new Map<string, number[]>();

  constructor({ operations, truth }: History) {
    this.#truth = truth;
    const told = operations.filter((operation) => revisionOf(operation) > 0);
    this.#over = newestSoFar(told);
    this.#toCome = oldestFromHere(told.filter(({ request }) => request.type === 'change'));
    this.#applied = truth.entries?.map(({ revision, appliedMs }) => ({
      revision,
      atMs: appliedMs,
    }));
    for (const { revision, events } of truth.batches)
      for (const { path } of events) this.#noteChange(path, revision);
  }

  of({ request, startMs, endMs }: OperationRecord): readonly [number, number] {
    const isStale = request.type === 'read' && request.consistency === 'session';
    const { from, to } = this.#truth;
    // A session-consistent read is bounded only by what its own session has seen, which another
    // checker verifies.
    const over = isStale ? 0 : count(this.#over, ({ atMs }) => atMs < startMs);
    const first = Math.max(from, this.#over[over - 1]?.revision ?? 0);
    return [first, Math.max(first, Math.min(to, this.#newestAt(endMs ?? Infinity)))];
  }

  /**
   * Yields both ends of the window, and each revision in between at which one of the paths or its
   * subtree changed, newest first.
   */
  *looks(paths: readonly string[], [from, to]: readonly [number, number]): Iterable<number> {
    yield to;
    for (const path of new Set(paths)) {
      const revisions = this.#changes.get(path) ?? [];
      for (let i = count(revisions, (revision) => revision <= to) - 1; i >= 0; i--) {
        if (revisions[i]! <= from) break;
        yield revisions[i]!;
      }
    }
    yield from;
  }

  #noteChange(path: string, revision: number): void {
    for (let at: string | undefined = path; at !== undefined; at = parentPath(at)) {
      const revisions = this.#changes.get(at);
      if (revisions === undefined) this.#changes.set(at, [revision]);
      else if (revisions.at(-1) !== revision) revisions.push(revision);
    }
  }

  /**
   * Returns the newest revision that a call ending at `ms` can have observed. It is below any write
   * that started later, and some member must have applied it.
   */
  #newestAt(ms: number): number {
    const later = this.#toCome[count(this.#toCome, ({ atMs }) => atMs <= ms)];
    const newest = later === undefined ? Infinity : later.revision - 1;
    if (this.#applied === undefined) return newest;
    const applied = this.#applied[count(this.#applied, ({ atMs }) => atMs <= ms) - 1];
    return Math.min(newest, applied?.revision ?? this.#truth.from);
  }
}

function newestSoFar(told: readonly OperationRecord[]): readonly Told[] {
  const over = told.map((one) => ({ atMs: one.endMs!, revision: revisionOf(one) }));
  over.sort((a, b) => a.atMs - b.atMs);
  let newest = 0;
  return over.map(({ atMs, revision }) => {
    newest = Math.max(newest, revision);
    return { atMs, revision: newest };
  });
}

function oldestFromHere(changes: readonly OperationRecord[]): readonly Told[] {
  const begun = changes.map((one) => ({ atMs: one.startMs, revision: revisionOf(one) }));
  begun.sort((a, b) => b.atMs - a.atMs);
  let oldest = Infinity;
  const falling = begun.map(({ atMs, revision }) => {
    oldest = Math.min(oldest, revision);
    return { atMs, revision: oldest };
  });
  return falling.reverse();
}

/**
 * Returns the length of the list's prefix that satisfies the predicate, by binary search. All
 * matching items must come first.
 */
export function count<T>(list: readonly T[], isSo: (one: T) => boolean): number {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isSo(list[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}
