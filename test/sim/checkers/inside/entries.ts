/**
 * Every entry that was ever in any log. An index and a term name one entry, and that one has one before it: when
 * that always holds, two logs that agree at one place agree up to there (I2, log matching), however long they are.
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
  /** Of the entry before it; undefined where only what followed was ever seen. */
  before: number | undefined;
}

export interface NotedConfiguration {
  readonly entry: Entry;
  readonly configuration: Configuration;
}

/** No run comes near so many terms. */
const TERMS_MAX = 2 ** 20;

export class Entries {
  readonly #problem: Problem;
  readonly #known = new Map<number, Entry>();
  /** In the order in which logs first held them. */
  readonly configurations: NotedConfiguration[] = [];

  constructor(problem: Problem) {
    this.#problem = problem;
  }

  get(index: number, term: number): Entry | undefined {
    return this.#known.get(index * TERMS_MAX + term);
  }

  /** A log holds this run behind an entry of the term `before`. */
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
