/**
 * Between which revisions a call whose revision is not told must have looked: nothing is believed but what other
 * calls were told, and when.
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
  /** By their ends, the newest that was told up to there. */
  readonly #over: readonly Told[];
  /** By their beginnings, the oldest change that began there or later. */
  readonly #toCome: readonly Told[];
  /** When each revision was there for the first member. */
  readonly #applied: readonly Told[] | undefined;
  /** Of each path, where it or something below it changed. */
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
    // What a session has seen goes for it alone, and is judged elsewhere.
    const over = isStale ? 0 : count(this.#over, ({ atMs }) => atMs < startMs);
    const first = Math.max(from, this.#over[over - 1]?.revision ?? 0);
    return [first, Math.max(first, Math.min(to, this.#newestAt(endMs ?? Infinity)))];
  }

  /** Where something changed at or below one of the paths, newest first; both ends are among them. */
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

  /** Changes that began later are newer; and what nobody had applied was not shown. */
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

/** How many at the beginning of the list are so; all that are stand there. */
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
