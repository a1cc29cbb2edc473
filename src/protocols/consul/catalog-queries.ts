/**
 * Blocking queries on the whole catalog. Its index changes with every instance, so such a query is
 * evaluated at most once per interval, and returns only if its own response has changed.
 */
import type { CatalogWaitOptions } from '../../common/catalog/catalog-reader.js';
import type { Time } from '../../common/lib/environment.js';
import type { ResponseBody } from '../http-common/response-body.js';

const INTERVAL_MS = 1_000;
const EXPENSIVE_INTERVAL_MS = 5_000;
/** Size of a response from which its query is expensive: the checks of about 3,000 instances. */
const EXPENSIVE_BYTES_MIN = 1024 * 1024;

export interface ListResult {
  readonly state: { readonly lastChangeRevision: number; readonly staleMs?: number };
  readonly body: ResponseBody;
}

interface CatalogQuery {
  readonly time: Pick<Time, 'nowMs' | 'after'>;
  /** Waits for a change of the catalog, and returns the response. */
  evaluate(wait: CatalogWaitOptions): Promise<ListResult>;
  /** Called with the maximum notification delay, so that draining servers wait for it. */
  onDelay(delayMs: number): void;
}

export async function waitForNewResponse(
  { time, evaluate, onDelay }: CatalogQuery,
  wait: CatalogWaitOptions & { readonly signal: AbortSignal },
): Promise<ListResult> {
  const { signal } = wait;
  const dueMs = time.nowMs() + wait.waitMs;
  const getRemainingMs = () => Math.max(0, dueMs - time.nowMs());
  let result = await evaluate({ ...wait, waitMs: 0 });
  // An index from another cluster epoch says nothing about what the client has.
  if (wait.after > result.state.lastChangeRevision) return result;
  // The response at an earlier index is unknown, so it counts as changed.
  const known = result.state.lastChangeRevision === wait.after ? result.body : undefined;
  const intervalMs = result.body.length < EXPENSIVE_BYTES_MIN ? INTERVAL_MS : EXPENSIVE_INTERVAL_MS;
  for (let { after } = wait; !signal.aborted; after = result.state.lastChangeRevision) {
    onDelay(intervalMs);
    // Aligned intervals let all clients share one state and its encoding.
    await sleep(time, Math.min(intervalMs - (time.nowMs() % intervalMs), getRemainingMs()), signal);
    result = await evaluate({ after, waitMs: getRemainingMs(), signal });
    const isOver = result.state.lastChangeRevision === after || getRemainingMs() === 0;
    if (isOver || !known?.equals(result.body)) break;
  }
  return result;
}

function sleep(time: Pick<Time, 'after'>, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      cancel();
      signal.removeEventListener('abort', finish);
      resolve();
    };
    const cancel = time.after(Math.ceil(ms), finish);
    signal.addEventListener('abort', finish);
  });
}
