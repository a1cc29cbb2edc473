/**
 * Records every entry that has appeared in any log, to check the Log Matching property (I2). If an
 * index and term always identify one entry with one predecessor, then two logs that agree at one
 * index agree on all earlier entries, however long they are.
 */
import { decodeConfiguration } from '../../../../src/codec/log-batch.js';
import type { Configuration, Run, RunKind } from '../../../../src/model/raft-log.js';
import type { Problem } from '../../parts.js';

export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: RunKind;
  readonly time: number;
  readonly bytes: Uint8Array;
  /**
   * The term of the preceding entry. Undefined if only logs that start at this entry were observed.
   */
  before: number | undefined;
}

export interface NotedConfiguration {
  readonly entry: Entry;
  readonly configuration: Configuration;
}

/** An upper bound on the terms of any simulation run, used to pack index and term into one key. */
const TERMS_MAX = 2 ** 20;

export class Entries {
  readonly #problem: Problem;
  readonly #known = new Map<number, Entry>();
  /** The configuration entries, in the order in which they first appeared in a log. */
  readonly configurations: NotedConfiguration[] = [];

  constructor(problem: Problem) {
    this.#problem = problem;
  }

  get(index: number, term: number): Entry | undefined {
    return this.#known.get(index * TERMS_MAX + term);
  }

  /** Records that a log contains this batch after an entry with the given term. */
  add(run: Run, before: number | undefined): void {
    for (let i = 0; i < run.count; i++) this.#addOne(run, i, i === 0 ? before : run.term);
  }

  #addOne(run: Run, i: number, before: number | undefined): void {
    const { term, kind, time } = run;
    const index = run.first + i;
    const key = index * TERMS_MAX + term;
    const bytes = run.bytes.subarray(run.offsets[i], run.offsets[i + 1]);
    const known = this.#known.get(key);
    if (known === undefined) {
      const entry = { index, term, kind, time, bytes, before };
      this.#known.set(key, entry);
      if (kind === 'configuration')
        this.configurations.push({ entry, configuration: decodeConfiguration(bytes)! });
      return;
    }
    if (kind !== known.kind || time !== known.time || !isSame(bytes, known.bytes))
      this.#problem(`I2: two logs hold different entries at ${index} of term ${term}`);
    known.before ??= before;
    if (before !== undefined && before !== known.before)
      this.#problem(`I2: two logs hold ${index} of term ${term} behind different entries`);
  }
}

function isSame(one: Uint8Array, other: Uint8Array): boolean {
  return Buffer.compare(one, other) === 0;
}
