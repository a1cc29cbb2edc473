/**
 * The throttle of blocking queries on the whole catalog. Its index changes with every instance, so
 * such a query is evaluated at most once per interval.
 */
import type { Time } from '../../common/lib/environment.js';

const INTERVAL_MS = 1_000;
const EXPENSIVE_INTERVAL_MS = 5_000;
/** Size of a response from which its query is expensive: the checks of about 3,000 instances. */
const EXPENSIVE_BYTES_MIN = 1024 * 1024;

/** `declareLag` receives the maximum notification delay, so that draining servers wait for it. */
export function createCatalogThrottle(
  time: Pick<Time, 'nowMs' | 'after'>,
  declareLag: (lagMs: number) => Promise<unknown>,
  signal: AbortSignal,
) {
  return async (bytes: number, remainingMs: number): Promise<void> => {
    const intervalMs = bytes < EXPENSIVE_BYTES_MIN ? INTERVAL_MS : EXPENSIVE_INTERVAL_MS;
    await declareLag(intervalMs);
    // Aligned intervals let all clients share one state and its encoding.
    return sleep(time, Math.min(intervalMs - (time.nowMs() % intervalMs), remainingMs), signal);
  };
}

function sleep(time: Pick<Time, 'after'>, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      cancel();
      signal.removeEventListener('abort', finish);
      resolve();
    };
    const cancel = time.after(Math.ceil(ms), finish);
    if (signal.aborted) finish();
    else signal.addEventListener('abort', finish);
  });
}
