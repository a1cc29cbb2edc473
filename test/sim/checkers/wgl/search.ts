/**
 * Linearizability search by the Wing-Gong-Lowe algorithm. It looks for an order of operations that
 * explains all their results, with each operation between its call and its return, and the
 * operations of a chain in chain order. Combinations of completed operations and state are
 * memoized. The search is independent of what the operations do.
 */

export interface Step {
  readonly id: number;
  readonly startMs: number;
  /**
   * When the operation returned. Infinity means that it may have taken effect at any time after its
   * start, or never.
   */
  readonly endMs: number;
  readonly isOptional: boolean;
  /**
   * ID of the ordering chain, or 0 for none. An operation never precedes one of the same chain with
   * a lower index.
   */
  readonly chain: number;
  readonly index: number;
  /**
   * Heuristic for the search order: steps with a lower hint are tried first. It never affects the
   * result's correctness.
   */
  readonly hint: number;
}

/** The model state that the operations act on. */
export interface SearchState<S extends Step> {
  /**
   * Applies a step and returns an undo function. Returns undefined, with no change, if the step's
   * observed result does not fit the state.
   */
  apply(step: S): (() => void) | undefined;
  /** The two halves of the state's hash. Equal states have equal hashes. */
  readonly high: number;
  readonly low: number;
}

export type SearchResult<S extends Step> =
  | { readonly type: 'fits' }
  /**
   * No valid order exists, or none was found within the step limit. `stuck` lists the candidates at
   * the furthest point that the search reached.
   */
  | { readonly type: 'violation' | 'undecided'; readonly stuck: readonly S[] };

interface Link<S> {
  readonly step: S | undefined;
  next: Link<S> | undefined;
  previous: Link<S> | undefined;
}

class StepLimitError extends Error {}

export function search<S extends Step>(
  steps: readonly S[],
  state: SearchState<S>,
  stepsMax: number,
): SearchResult<S> {
  const searcher = new Search(steps, state, stepsMax);
  try {
    return searcher.explore() ? { type: 'fits' } : { type: 'violation', stuck: searcher.stuck };
  } catch (error) {
    if (error instanceof StepLimitError) return { type: 'undecided', stuck: searcher.stuck };
    throw error;
  }
}

class Search<S extends Step> {
  stuck: readonly S[] = [];
  readonly #state: SearchState<S>;
  readonly #head: Link<S>;
  readonly #visited = new Set<string>();
  /** The index of the last completed step in each chain. */
  readonly #lastIndexByChain = new Map<number, number>();
  #stepsLeft: number;
  #requiredLeft: number;
  #fewestRequiredLeft = Infinity;
  #high = 0;
  #low = 0;

  constructor(steps: readonly S[], state: SearchState<S>, stepsMax: number) {
    this.#state = state;
    this.#stepsLeft = stepsMax;
    this.#requiredLeft = steps.filter(({ isOptional }) => !isOptional).length;
    this.#head = { step: undefined, next: undefined, previous: undefined };
    let last = this.#head;
    for (const step of [...steps].sort((a, b) => a.startMs - b.startMs || a.id - b.id)) {
      last.next = { step, next: undefined, previous: last };
      last = last.next;
    }
  }

  explore(): boolean {
    if (this.#requiredLeft === 0) return true;
    if (this.#requiredLeft < this.#fewestRequiredLeft) {
      this.#fewestRequiredLeft = this.#requiredLeft;
      this.stuck = [...this.#candidates()].flatMap(({ step }) => step ?? []);
    }
    const candidates = [...this.#candidates()];
    const readOnlyLink = candidates.find((link) => this.#isReadOnlyMatch(link, candidates));
    if (readOnlyLink !== undefined) return this.#tryStep(readOnlyLink);
    candidates.sort((a, b) => a.step!.hint - b.step!.hint);
    return candidates.some((link) => this.#tryStep(link));
  }

  /**
   * Returns whether a step is required, fits the state and does not change it. If any valid order
   * continues from here, one starts with such a step.
   */
  #isReadOnlyMatch({ step }: Link<S>, candidates: readonly Link<S>[]): boolean {
    const { isOptional, chain, index } = step!;
    const isEarlierInChain = ({ step: other }: Link<S>) =>
      chain !== 0 && other!.chain === chain && other!.index < index;
    if (isOptional || candidates.some(isEarlierInChain)) return false;
    const { high, low } = this.#state;
    const undo = this.#state.apply(step!);
    const isSame = this.#state.high === high && this.#state.low === low;
    undo?.();
    return undo !== undefined && isSame;
  }

  /**
   * Yields the steps that may come next: those that started before any remaining required step
   * returned.
   */
  *#candidates(): Iterable<Link<S>> {
    const blocked = new Set<number>();
    let firstEndMs = Infinity;
    for (let link = this.#head.next; link !== undefined; link = link.next) {
      const { startMs, endMs, chain, index, isOptional } = link.step!;
      if (startMs > firstEndMs) return;
      const isNext = chain === 0 || (!blocked.has(chain) && index > this.#getLastIndex(chain));
      if (isNext) yield link;
      if (isOptional) continue;
      blocked.add(chain);
      firstEndMs = Math.min(firstEndMs, endMs);
    }
  }

  #getLastIndex(chain: number): number {
    return this.#lastIndexByChain.get(chain) ?? -1;
  }

  #tryStep(link: Link<S>): boolean {
    if (--this.#stepsLeft < 0) throw new StepLimitError();
    const step = link.step!;
    const undo = this.#state.apply(step);
    if (undo === undefined) return false;
    const previousIndex = this.#getLastIndex(step.chain);
    this.#markDone(link, step.index);
    const isNew = this.#markVisited();
    if (isNew && this.explore()) return true;
    this.#unmarkDone(link, previousIndex);
    undo();
    return false;
  }

  #markDone({ step, next, previous }: Link<S>, index: number): void {
    const { id, chain, isOptional } = step!;
    previous!.next = next;
    if (next !== undefined) next.previous = previous;
    if (!isOptional) this.#requiredLeft--;
    this.#lastIndexByChain.set(chain, index);
    this.#toggleHash(id);
  }

  #unmarkDone(link: Link<S>, doneBefore: number): void {
    const { id, chain, isOptional } = link.step!;
    link.previous!.next = link;
    if (link.next !== undefined) link.next.previous = link;
    if (!isOptional) this.#requiredLeft++;
    this.#lastIndexByChain.set(chain, doneBefore);
    this.#toggleHash(id);
  }

  #toggleHash(id: number): void {
    this.#high ^= mixHash(id);
    this.#low ^= mixHash(id + 0x9e3779b9);
  }

  #markVisited(): boolean {
    const { high, low } = this.#state;
    const key = `${this.#high}.${this.#low}.${high}.${low}`;
    if (this.#visited.has(key)) return false;
    this.#visited.add(key);
    return true;
  }
}

/** Integer hash function that maps a number to a pseudo-random 32-bit value. */
export function mixHash(n: number): number {
  let x = Math.imul(n ^ (n >>> 16), 0x45d9f3b);
  x = Math.imul(x ^ (x >>> 16), 0x45d9f3b);
  return x ^ (x >>> 16);
}
