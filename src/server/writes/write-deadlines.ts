/**
 * Cancellation of writes that their caller no longer waits for (guarantee C8). The caller may since
 * have repeated such a write at another member and written a newer value, which it would overwrite.
 */
import { REQUEST_TIMEOUT_MS_MAX } from '../../model/limits.js';
import { notApplied, type Slot, unknownOutcome } from '../clients/connection.js';

/** The failure of a write that is not in any log, and never will be. */
export const WRITE_CANCELLED = notApplied(
  'TIMEOUT',
  'the write did not reach a leader before the deadline, and was not applied: try again',
);

const WRITE_UNCONFIRMED = unknownOutcome(
  'TIMEOUT',
  'the write was not applied before the deadline; it may still be applied',
);

/** Returns for how long a leader may still append the write: 0 if it is cancelled. */
export function getProposalTimeoutMs(slot: Slot, nowMs: number): number {
  if (!isCancellable(slot)) return REQUEST_TIMEOUT_MS_MAX;
  if (slot.done !== undefined || slot.connection.isClosed) return 0;
  return Math.max(0, Math.floor(slot.proposeByMs - nowMs));
}

export function failOverdueWrite(slot: Slot, wasSent: boolean): void {
  slot.connection.fail(slot, wasSent || !isCancellable(slot) ? WRITE_UNCONFIRMED : WRITE_CANCELLED);
}

function isCancellable({ proposeByMs }: Slot): boolean {
  return proposeByMs !== Number.POSITIVE_INFINITY;
}
