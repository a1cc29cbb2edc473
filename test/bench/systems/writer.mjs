/**
 * A sequential writer with failover: it stays with the member that last responded, and tries the
 * next one after any failure.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** Timeout of one attempt, after which another member is tried. */
export const ATTEMPT_MS_MAX = 250;
/** Total timeout of a write, across all attempts. */
const WRITE_MS_MAX = 5_000;
/**
 * Delay between attempts, so that immediate rejections do not take CPU from the members that are
 * electing a leader.
 */
const RETRY_MS = 5;

/** Returns a write function. `attempt(i)` sends the write to member `i` of `count`. */
export function createFailoverWriter(count, attempt) {
  let memberIndex = 0;
  return async () => {
    const deadline = performance.now() + WRITE_MS_MAX;
    for (;;) {
      try {
        return await attempt(memberIndex);
      } catch (error) {
        memberIndex = (memberIndex + 1) % count;
        if (performance.now() > deadline) throw error;
        await sleep(RETRY_MS);
      }
    }
  };
}
