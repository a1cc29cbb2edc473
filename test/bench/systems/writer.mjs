/** How a client writes one value at a time: it keeps to the member that answered last, and tries another after any failure. */
import { setTimeout as sleep } from 'node:timers/promises';

/** What an attempt may take before another member is tried. */
export const ATTEMPT_MS_MAX = 250;
/** What a write may take in all. */
const WRITE_MS_MAX = 5_000;
/** Who is refused at once must not take the processor from those who elect a leader. */
const RETRY_MS = 5;

/** `attempt(i)` writes at member `i` of `count`. */
export function steadyWriter(count, attempt) {
  let at = 0;
  return async () => {
    const deadline = performance.now() + WRITE_MS_MAX;
    for (;;) {
      try {
        return await attempt(at);
      } catch (error) {
        at = (at + 1) % count;
        if (performance.now() > deadline) throw error;
        await sleep(RETRY_MS);
      }
    }
  };
}
