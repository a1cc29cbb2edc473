/**
 * Open-loop request arrivals: each request starts when it is due, regardless of earlier ones.
 * Scheduling delay in the load process counts towards latency, and is also reported separately as
 * lag.
 */

/**
 * Calls `sendRequest(n, dueMs)` for each arrival until aborted. Times are wall-clock milliseconds
 * since `startMs`. Before `startMs` the rate ramps up linearly, so that everything is warm when
 * measurement begins.
 */
export function generateArrivals({ rate, startMs, signal }, sendRequest) {
  return new Promise((resolve) => {
    const getDueMs = createSchedule(rate, nowMs() - startMs);
    let sent = 0;
    const tick = () => {
      if (signal.aborted) return resolve(undefined);
      const sinceMs = nowMs() - startMs;
      for (;;) {
        const dueMs = getDueMs(sent);
        if (dueMs > sinceMs) break;
        sendRequest(sent, dueMs);
        sent++;
      }
      setTimeout(tick, 1);
    };
    tick();
  });
}

/**
 * Returns a function that gives the due time of the nth request, for a schedule that starts at
 * `fromMs`.
 */
function createSchedule(rate, fromMs) {
  const rampMs = Math.max(0, -fromMs);
  const rampRequests = (rate * rampMs) / 2000;
  const fullMs = fromMs + rampMs;
  return (n) =>
    n < rampRequests
      ? fromMs + Math.sqrt((2000 * rampMs * n) / rate)
      : fullMs + ((n - rampRequests) * 1000) / rate;
}

export const nowMs = () => performance.timeOrigin + performance.now();
