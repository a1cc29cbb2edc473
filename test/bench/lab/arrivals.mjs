/**
 * Open-loop arrivals: requests begin when they are due, however the ones before them fare. What the caller's own
 * process is late by is part of a latency, and told apart as lag.
 */

/**
 * `ask(n, dueMs)` for each, until aborted; milliseconds are since `startMs` by the wall clock. Before that they
 * come ever faster, so that nobody is cold when it counts.
 */
export function arrive({ rate, startMs, signal }, ask) {
  return new Promise((resolve) => {
    const dueMsOf = timesOf(rate, nowMs() - startMs);
    let sent = 0;
    const tick = () => {
      if (signal.aborted) return resolve();
      const sinceMs = nowMs() - startMs;
      for (;;) {
        const dueMs = dueMsOf(sent);
        if (dueMs > sinceMs) break;
        ask(sent, dueMs);
        sent++;
      }
      setTimeout(tick, 1);
    };
    tick();
  });
}

/** When the nth is due, of those that begin at `fromMs`. */
function timesOf(rate, fromMs) {
  const rampMs = Math.max(0, -fromMs);
  const inRamp = (rate * rampMs) / 2000;
  const fullMs = fromMs + rampMs;
  return (n) =>
    n < inRamp
      ? fromMs + Math.sqrt((2000 * rampMs * n) / rate)
      : fullMs + ((n - inRamp) * 1000) / rate;
}

export const nowMs = () => performance.timeOrigin + performance.now();
