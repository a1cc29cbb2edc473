/**
 * Uses strace to slow down or fail the disk writes of a running member, if this machine allows it.
 */
import { DISK_CALLS, injectFault, straceSkipReason } from './strace.js';

export const canInjectSyncFaults = straceSkipReason === undefined;

/** Delays the member's disk writes until the returned function is called. */
export function withSlowSyncs(pid: number, delayMs: number): Promise<() => Promise<void>> {
  return injectFault(
    pid,
    { calls: DISK_CALLS, inject: `delay_exit=${delayMs * 1_000}` },
    noCleanup,
  );
}

/**
 * Makes the member's disk writes fail with EIO from the next one on. The member must detect the
 * failure.
 */
export function withFailingSync(pid: number): Promise<() => Promise<void>> {
  return injectFault(pid, { calls: DISK_CALLS, inject: 'error=EIO:when=1+' }, noCleanup);
}

/**
 * A cleanup hook that does nothing. This code may run outside a test, so the caller must stop the
 * fault itself.
 */
function noCleanup(): void {}
