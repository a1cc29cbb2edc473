/**
 * Prints the mirror's progress: catalog changes to standard output and problems to standard error,
 * each only once.
 */

import { count, describeDuration } from '../../../common/format/units.js';
import { MIRROR_MASS_LOSS_GRACE_MS } from '../../../common/model/client-limits.js';
import { toErrorMessage } from '../../../common/model/errors.js';
import { LOG_LINE_CHARACTERS_MAX } from '../../../common/model/limits.js';
import { note, printable, printLine } from '../../output.js';
import type { ApplyResult } from './copy-registrations.js';

/** Maximum number of errors printed individually. The rest are only counted. */
const REPORTED_ERRORS_MAX = 20;

interface ReconcileStats {
  /** Number of mirrored instances that are currently registered. */
  readonly size: number;
  /** Number of source instances that now register themselves directly. */
  readonly moved: number;
  /**
   * Number of instances that disappeared from the mirrored registry but stay registered for now,
   * because the registry itself may have failed.
   */
  readonly retained: number;
  /** Whether this pass processed a new update from the source. */
  readonly hasUpdate: boolean;
}

export class MirrorReporter {
  readonly #name: string;
  readonly #tag: string;
  #isUnreachable = false;
  /** True until the first summary of the source's instances has been printed. */
  #isBeforeFirstReport = true;
  #retained = 0;
  #skipped: ReadonlySet<string> = new Set();

  constructor(name: string, tag: string) {
    this.#name = printable(name);
    this.#tag = tag;
  }

  reportReachable(): void {
    if (this.#isUnreachable) note(`rollcall: ${this.#name} is reachable again`);
    this.#isUnreachable = false;
  }

  reportUnreachable(error: unknown): void {
    if (this.#isUnreachable) return;
    this.#isUnreachable = true;
    const reason = printable(toErrorMessage(error));
    const truncatedReason = reason.slice(0, LOG_LINE_CHARACTERS_MAX);
    note(`rollcall: cannot watch ${this.#name}: ${truncatedReason}; its instances stay registered`);
  }

  /** Takes the errors of all instances that cannot be copied, and prints those that are new. */
  reportSkipped(errors: readonly string[]): void {
    printErrors(
      'skipped',
      errors.filter((error) => !this.#skipped.has(error)),
    );
    this.#skipped = new Set(errors);
  }

  reportReconcile(
    { joined, changed, left, rejections }: ApplyResult,
    { size, retained, moved, hasUpdate }: ReconcileStats,
  ): void {
    printErrors('rejected', rejections);
    if (retained > this.#retained) {
      const duration = describeDuration(MIRROR_MASS_LOSS_GRACE_MS);
      note(
        `rollcall: ${this.#name} lost ${retained} instances at once; keeping them for ${duration} in case they return`,
      );
    }
    this.#retained = retained;
    if (joined + changed + left === 0 && !(hasUpdate && this.#isBeforeFirstReport)) return;
    this.#isBeforeFirstReport &&= !hasUpdate;
    const skippedCount = this.#skipped.size;
    const parts = [
      `${joined} joined, ${changed} changed, ${left} left`,
      ...(moved > 0 ? [`${moved} registered directly`] : []),
      ...(skippedCount > 0 ? [`${skippedCount} skipped`] : []),
    ];
    const total = count(size, 'instance');
    printLine(`${this.#tag}: ${total} mirrored from ${this.#name}: ${parts.join(', ')}`);
  }
}

function printErrors(label: string, errors: readonly string[]): void {
  for (const error of errors.slice(0, REPORTED_ERRORS_MAX))
    note(printable(`rollcall: ${label}: ${error}`));
  const omittedCount = errors.length - REPORTED_ERRORS_MAX;
  if (omittedCount > 0) note(`rollcall: ${label}: ${omittedCount} more`);
}
