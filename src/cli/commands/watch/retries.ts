/** The retry loop of `rollcall watch --exec` and `rollcall render`. */

import { exponentialDelayMs } from '../../../common/lib/backoff.js';
import type { Time } from '../../../common/lib/environment.js';
import { withTimeout } from '../../../common/lib/time/timeout.js';

/** Delay before the first retry. It doubles after each further failure. */
const RETRY_BACKOFF = { baseMs: 1_000, maxMs: 60_000 };

/**
 * Calls `run` for each value. A failed run is repeated with a backoff, until it succeeds or the next
 * value replaces it. Returns when the values end, which they must once `signal` aborts.
 */
export async function runWithRetries<T>(
  values: AsyncIterator<T>,
  { time, signal }: { readonly time: Time; readonly signal: AbortSignal },
  run: (value: T) => Promise<'succeeded' | 'failed' | 'stop'>,
): Promise<void> {
  let current = await values.next();
  /** It stays pending across retries, because a second `next` would skip a value. */
  let pending: Promise<IteratorResult<T>> | undefined;
  let failures = 0;
  while (current.done !== true && !signal.aborted) {
    const result = await run(current.value);
    if (result === 'stop' || signal.aborted) return;
    failures = result === 'failed' ? failures + 1 : 0;
    pending ??= values.next();
    const next =
      failures === 0
        ? await pending
        : await withTimeout(time, exponentialDelayMs(RETRY_BACKOFF, failures - 1), pending);
    if (next === undefined) continue;
    current = next;
    pending = undefined;
  }
}
