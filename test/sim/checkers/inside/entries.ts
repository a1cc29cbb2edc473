/**
 * Records every entry that has appeared in any log, to check the Log Matching property (I2). If an
 * index and term always identify one entry with one predecessor, then two logs that agree at one
 * index agree on all earlier entries, however long they are.
 */
import { decodeConfiguration } from '../../../../src/common/codec/log-batch.js';
import type {
  Configuration,
  LogBatch,
  LogBatchKind,
} from '../../../../src/common/model/raft-log.js';
import type { ReportViolation } from '../../interfaces.js';

export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: LogBatchKind;
  readonly time: number;
  readonly bytes: Uint8Array;
  /**
   * The term of the preceding entry. Undefined if only logs that start at this entry were observed.
   */
  previousTerm: number | undefined;
}

export interface RecordedConfiguration {
  readonly entry: Entry;
  readonly configuration: Configuration;
}

/** An upper bound on the terms of any simulation run, used to pack index and term into one key. */
const TERMS_MAX = 2 ** 20;

export class EntryRegistry {
  readonly #reportViolation: ReportViolation;
  readonly #byKey = new Map<number, Entry>();
  /** The configuration entries, in the order in which they first appeared in a log. */
  readonly configurations: RecordedConfiguration[] = [];

  constructor(reportViolation: ReportViolation) {
    this.#reportViolation = reportViolation;
  }

  get(index: number, term: number): Entry | undefined {
    return this.#byKey.get(index * TERMS_MAX + term);
  }

  /** Records that a log contains this batch after an entry with the given term. */
  add(batch: LogBatch, previousTerm: number | undefined): void {
    for (let i = 0; i < batch.count; i++)
      this.#addOne(batch, i, i === 0 ? previousTerm : batch.term);
  }

  #addOne(batch: LogBatch, i: number, previousTerm: number | undefined): void {
    const { term, kind, time } = batch;
    const index = batch.first + i;
    const key = index * TERMS_MAX + term;
    const bytes = batch.bytes.subarray(batch.offsets[i], batch.offsets[i + 1]);
    const existing = this.#byKey.get(key);
    if (existing === undefined) {
      const entry = { index, term, kind, time, bytes, previousTerm };
      this.#byKey.set(key, entry);
      if (kind === 'configuration')
        this.configurations.push({ entry, configuration: decodeConfiguration(bytes)! });
      return;
    }
    if (kind !== existing.kind || time !== existing.time || !isSameBytes(bytes, existing.bytes))
      this.#reportViolation(`I2: two logs hold different entries at ${index} of term ${term}`);
    existing.previousTerm ??= previousTerm;
    if (previousTerm !== undefined && previousTerm !== existing.previousTerm)
      this.#reportViolation(`I2: two logs hold ${index} of term ${term} behind different entries`);
  }
}

function isSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}
