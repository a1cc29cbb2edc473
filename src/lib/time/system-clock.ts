/** The clock and the timers of this machine: what runs in virtual time is handed others. */
import type { Time } from '../environment.js';

/**
 * Taken when this is loaded, whatever a test of an application puts in their place later: the connection to a cluster, and a
 * cluster in memory, go on all the same.
 */
export const ownTimers = {
  setTimeout: globalThis.setTimeout,
  clearTimeout: globalThis.clearTimeout,
  setInterval: globalThis.setInterval,
  clearInterval: globalThis.clearInterval,
  setImmediate: globalThis.setImmediate,
  queueMicrotask: globalThis.queueMicrotask,
  nextTick: process.nextTick.bind(process),
  now: performance.now.bind(performance),
  dateNow: Date.now,
};

/** 24 days: with more, a timer of Node rings at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

export const systemTime: Time = {
  nowMs: ownTimers.now,
  wallMs: ownTimers.dateNow,
  defer: (run) => void ownTimers.setImmediate(run),
  after(ms, run) {
    const timer = ownTimers.setTimeout(run, whole(ms)).unref();
    return () => ownTimers.clearTimeout(timer);
  },
  every(ms, run) {
    const timer = ownTimers.setInterval(run, whole(ms));
    return () => ownTimers.clearInterval(timer);
  },
};

function whole(ms: number): number {
  return Math.min(TIMER_MS_MAX, Math.max(0, Math.ceil(ms)));
}

/**
 * How long another is waited for. Timers ring before sockets are read: where this very process stood still, what the
 * other said meanwhile lies there, and is read before the verdict.
 *
 * Answers how to call it off.
 */
export function afterSilence(ms: number, act: () => void): () => void {
  let verdict: NodeJS.Immediate | undefined;
  const timer = setTimeout(() => {
    verdict = setImmediate(act);
  }, ms);
  return () => {
    clearTimeout(timer);
    clearImmediate(verdict);
  };
}
