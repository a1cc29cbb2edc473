/** Runs the many requests that prepare a workload. */
const CONCURRENCY = 200;

/** Calls `task` with each number below `count`, in batches that no system rejects. */
export async function runConcurrently(count, task) {
  for (let from = 0; from < count; from += CONCURRENCY) {
    const length = Math.min(CONCURRENCY, count - from);
    await Promise.all(Array.from({ length }, (_, i) => task(from + i)));
  }
}
