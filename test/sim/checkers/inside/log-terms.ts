/**
 * Models a Raft log as the term of the entry at each index, which is enough to identify an entry.
 */

import type { LogBatch, LogWrite } from '../../../../src/common/model/raft-log.js';
import type { RecoveredLog } from '../../../../src/server/storage/wal.js';

/** The term of each log entry after a base index. */
export class LogTerms {
  base = 0;
  baseTerm = 0;
  last = 0;
  #terms: number[] = [];

  copy(): LogTerms {
    const copy = new LogTerms();
    Object.assign(copy, { base: this.base, baseTerm: this.baseTerm, last: this.last });
    copy.#terms = this.#terms.slice();
    return copy;
  }

  /** Returns the term at the base index or at a later entry, or undefined outside that range. */
  at(index: number): number | undefined {
    if (index === this.base) return this.baseTerm;
    return index > this.base && index <= this.last ? this.#terms[index - this.base - 1] : undefined;
  }

  /** Returns whether the log contains this entry, or covers it with its base snapshot. */
  covers(index: number, term: number): boolean {
    return index <= this.base || this.at(index) === term;
  }

  apply({ truncateFrom, runs }: Pick<LogWrite, 'truncateFrom' | 'runs'>): void {
    if (truncateFrom !== undefined) this.truncateFromIndex(truncateFrom);
    for (const run of runs) this.#append(run);
  }

  /**
   * Moves the base to a snapshot. Later entries are kept only if the log contains the snapshot's
   * last entry.
   */
  reset({ index, term }: { readonly index: number; readonly term: number }): void {
    if (this.at(index) === term) this.#terms = this.#terms.slice(index - this.base);
    else this.#terms = [];
    this.base = index;
    this.baseTerm = term;
    this.last = index + this.#terms.length;
  }

  truncateFromIndex(from: number): void {
    if (from > this.last) return;
    this.last = Math.max(this.base, from - 1);
    this.#terms.length = this.last - this.base;
  }

  #append(run: LogBatch): void {
    for (let i = 0; i < run.count; i++) this.#terms.push(run.term);
    this.last += run.count;
  }
}

export function toLogTerms({ base, runs }: Pick<RecoveredLog, 'base' | 'runs'>): LogTerms {
  const terms = new LogTerms();
  terms.reset(base);
  terms.apply({ runs });
  return terms;
}
