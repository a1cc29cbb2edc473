/**
 * Computes the range of revisions that a call without a reported revision can have observed. It
 * relies only on the revisions that other calls returned, and when.
 */
import { parentPath } from '../../../src/common/model/path.js';
import type { History, OperationRecord } from './history.js';
import { getOperationRevision } from './model/replay.js';

interface TimedRevision {
  readonly atMs: number;
  readonly revision: number;
}

export class RevisionWindows {
  readonly #truth: History['truth'];
  /**
   * The newest revision returned up to each point in time, sorted by the end time of the
   * operations.
   */
  readonly #newestByEndTime: readonly TimedRevision[];
  /**
   * The oldest revision among the writes that started at or after each point in time, sorted by
   * start time.
   */
  readonly #oldestByStartTime: readonly TimedRevision[];
  /** When each revision was first applied by any member. */
  readonly #applied: readonly TimedRevision[] | undefined;
  /** For each path, the revisions at which it or a descendant changed. */
  readonly #changes = new Map<string, number[]>();

  constructor({ operations, truth }: History) {
    this.#truth = truth;
    const withRevision = operations.filter((operation) => getOperationRevision(operation) > 0);
    this.#newestByEndTime = newestSoFar(withRevision);
    this.#oldestByStartTime = oldestFromHere(
      withRevision.filter(({ request }) => request.type === 'change'),
    );
    this.#applied = truth.entries?.map(({ revision, appliedMs }) => ({
      revision,
      atMs: appliedMs,
    }));
    for (const { revision, events } of truth.batches)
      for (const { path } of events) this.#recordChange(path, revision);
  }

  getWindow({ request, startMs, endMs }: OperationRecord): readonly [number, number] {
    const isSessionRead = request.type === 'read' && request.consistency === 'session';
    const { from, to } = this.#truth;
    // A session-consistent read is bounded only by what its own session has seen, which another
    // checker verifies.
    const finishedCount = isSessionRead
      ? 0
      : countPrefix(this.#newestByEndTime, ({ atMs }) => atMs < startMs);
    const first = Math.max(from, this.#newestByEndTime[finishedCount - 1]?.revision ?? 0);
    return [first, Math.max(first, Math.min(to, this.#newestAt(endMs ?? Infinity)))];
  }

  /**
   * Yields both ends of the window, and each revision in between at which one of the paths or its
   * subtree changed, newest first.
   */
  *listCandidateRevisions(
    paths: readonly string[],
    [from, to]: readonly [number, number],
  ): Iterable<number> {
    yield to;
    for (const path of new Set(paths)) {
      const revisions = this.#changes.get(path) ?? [];
      for (let i = countPrefix(revisions, (revision) => revision <= to) - 1; i >= 0; i--) {
        if (revisions[i]! <= from) break;
        yield revisions[i]!;
      }
    }
    yield from;
  }

  #recordChange(path: string, revision: number): void {
    for (
      let ancestor: string | undefined = path;
      ancestor !== undefined;
      ancestor = parentPath(ancestor)
    ) {
      const revisions = this.#changes.get(ancestor);
      if (revisions === undefined) this.#changes.set(ancestor, [revision]);
      else if (revisions.at(-1) !== revision) revisions.push(revision);
    }
  }

  /**
   * Returns the newest revision that a call ending at `ms` can have observed. It is below any write
   * that started later, and some member must have applied it.
   */
  #newestAt(ms: number): number {
    const later =
      this.#oldestByStartTime[countPrefix(this.#oldestByStartTime, ({ atMs }) => atMs <= ms)];
    const newest = later === undefined ? Infinity : later.revision - 1;
    if (this.#applied === undefined) return newest;
    const applied = this.#applied[countPrefix(this.#applied, ({ atMs }) => atMs <= ms) - 1];
    return Math.min(newest, applied?.revision ?? this.#truth.from);
  }
}

function newestSoFar(withRevision: readonly OperationRecord[]): readonly TimedRevision[] {
  const byEndTime = withRevision.map((item) => ({
    atMs: item.endMs!,
    revision: getOperationRevision(item),
  }));
  byEndTime.sort((a, b) => a.atMs - b.atMs);
  let newest = 0;
  return byEndTime.map(({ atMs, revision }) => {
    newest = Math.max(newest, revision);
    return { atMs, revision: newest };
  });
}

function oldestFromHere(changes: readonly OperationRecord[]): readonly TimedRevision[] {
  const byStartTime = changes.map((item) => ({
    atMs: item.startMs,
    revision: getOperationRevision(item),
  }));
  byStartTime.sort((a, b) => b.atMs - a.atMs);
  let oldest = Infinity;
  const runningMinimum = byStartTime.map(({ atMs, revision }) => {
    oldest = Math.min(oldest, revision);
    return { atMs, revision: oldest };
  });
  return runningMinimum.reverse();
}

/**
 * Returns the length of the list's prefix that satisfies the predicate, by binary search. All
 * matching items must come first.
 */
export function countPrefix<T>(list: readonly T[], predicate: (item: T) => boolean): number {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (predicate(list[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}
