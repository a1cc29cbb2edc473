/**
 * Cancellation of writes that their caller no longer waits for (guarantee C8). The caller may since
 * have repeated such a write at another member and written a newer value, which it would overwrite.
 */
import type { Envelope } from '../../../common/model/command.js';
import type { Outcome } from '../../../common/model/command-outcome.js';
import { REQUEST_TIMEOUT_MS_MAX } from '../../../common/model/limits.js';
import { notApplied, type Slot, unknownOutcome } from '../clients/connection.js';

/** The failure of a write that is not in any log, and never will be. */
const WRITE_CANCELLED = notApplied(
  'TIMEOUT',
  'the write did not reach a leader before the deadline, and was not applied: try again',
);

const WRITE_SKIPPED = notApplied(
  'ABORTED',
  'the write did not reach a leader within its proposal timeout, and was not applied',
);

const WRITE_UNCONFIRMED = unknownOutcome(
  'TIMEOUT',
  'the write was not applied before the deadline; it may still be applied',
);

/** Returns for how long a leader may still append the write: 0 if it is cancelled. */
export function getProposalTimeoutMs(slot: Slot, nowMs: number): number {
  if (!isCancellable(slot)) return REQUEST_TIMEOUT_MS_MAX;
  if (slot.isDone || slot.connection.isClosed || slot.call?.isOver === true) return 0;
  return Math.max(0, Math.floor(slot.proposeByMs - nowMs));
}

/**
 * Returns whether a cancelled write still uses its session sequence number. It does if its client
 * has set a proposal timeout, and so will not retry it. A gap would make that client resend all
 * later writes, of which the oldest would be late in turn. After a disconnect the number stays
 * unused, because the client may resend the write to another member.
 */
export function usesSeqIfCancelled({ proposeByMs, deadlineMs, isDone, connection }: Slot): boolean {
  return proposeByMs < deadlineMs && !isDone && !connection.isClosed;
}

/** Fails a write whose no-op was applied, unless its session has rejected that no-op. */
export function failCancelledWrite(slot: Slot, { seq }: Envelope, outcome: Outcome): void {
  if (seq === 0) slot.connection.fail(slot, WRITE_CANCELLED);
  else if (outcome.type !== 'refused') slot.connection.fail(slot, WRITE_SKIPPED);
}

export function failOverdueWrite(slot: Slot, wasSent: boolean): void {
  slot.connection.fail(slot, wasSent || !isCancellable(slot) ? WRITE_UNCONFIRMED : WRITE_CANCELLED);
}

function isCancellable({ proposeByMs }: Slot): boolean {
  return proposeByMs !== Number.POSITIVE_INFINITY;
}
