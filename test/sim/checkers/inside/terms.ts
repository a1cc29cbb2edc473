/** Which term the entry at each index of a log has: all that is needed to tell one entry from another. */

import type { LogBatch, LogWrite } from '../../../../src/model/raft-log.js';
import type { RecoveredLog } from '../../../../src/storage/wal.js';

/** The term of each entry behind a base. */
export class Terms {
  base = 0;
  baseTerm = 0;
  last = 0;
  #terms: number[] = [];

  copy(): Terms {
    const copy = new Terms();
    Object.assign(copy, { base: this.base, baseTerm: this.baseTerm, last: this.last });
    copy.#terms = this.#terms.slice();
    return copy;
  }

  /** At the base and behind it; undefined elsewhere. */
  at(index: number): number | undefined {
    if (index === this.base) return this.baseTerm;
    return index > this.base && index <= this.last ? this.#terms[index - this.base - 1] : undefined;
  }

  /** What stands for itself or is covered by the base. */
  covers(index: number, term: number): boolean {
    return index <= this.base || this.at(index) === term;
  }

  apply({ truncateFrom, runs }: Pick<LogWrite, 'truncateFrom' | 'runs'>): void {
    if (truncateFrom !== undefined) this.cut(truncateFrom);
    for (const run of runs) this.#append(run);
  }

  /** Behind a state: what follows its entry stays, if that is there. */
  reset({ index, term }: { readonly index: number; readonly term: number }): void {
    if (this.at(index) === term) this.#terms = this.#terms.slice(index - this.base);
    else this.#terms = [];
    this.base = index;
    this.baseTerm = term;
    this.last = index + this.#terms.length;
  }

  cut(from: number): void {
    if (from > this.last) return;
    this.last = Math.max(this.base, from - 1);
    this.#terms.length = this.last - this.base;
  }

  #append(run: LogBatch): void {
    for (let i = 0; i < run.count; i++) this.#terms.push(run.term);
    this.last += run.count;
  }
}

export function termsOf({ base, runs }: Pick<RecoveredLog, 'base' | 'runs'>): Terms {
  const terms = new Terms();
  terms.reset(base);
  terms.apply({ runs });
  return terms;
}
