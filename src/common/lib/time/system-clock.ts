/**
 * The system clock and real timers. Code that runs in virtual time is given a different `Time`
 * implementation.
 */
import type { Time } from '../environment.js';

/**
 * The real timer functions, captured when this module loads. Client connections and in-memory test
 * clusters therefore keep running when an application's test installs fake timers later.
 */
export const realTimers = {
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

/** Maximum timer delay (about 24 days). Node.js fires a timer with a longer delay immediately. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

export const systemTime: Time = {
  nowMs: realTimers.now,
  wallMs: realTimers.dateNow,
  defer: (run) => void realTimers.setImmediate(run),
  after(ms, run) {
    const timer = realTimers.setTimeout(run, clampDelay(ms)).unref();
    return () => realTimers.clearTimeout(timer);
  },
  every(ms, run) {
    const timer = realTimers.setInterval(run, clampDelay(ms));
    return () => realTimers.clearInterval(timer);
  },
};

function clampDelay(ms: number): number {
  return Math.min(TIMER_MS_MAX, Math.max(0, Math.ceil(ms)));
}

/**
 * Starts a timeout for a response from a peer. Node.js runs timers before it reads sockets, so
 * after a pause of this process the response may already be in the socket buffer. The callback is
 * therefore deferred until the sockets have been read.
 *
 * Returns a function that cancels the timeout.
 */
export function startResponseTimeout(ms: number, onTimeout: () => void): () => void {
  let immediate: NodeJS.Immediate | undefined;
  const timer = setTimeout(() => {
    immediate = setImmediate(onTimeout);
  }, ms);
  return () => {
    clearTimeout(timer);
    clearImmediate(immediate);
  };
}

/**
 * Calls back after the event loop has polled its sockets, so that what arrived while this process
 * was busy has been read. One immediate is not enough, because the current poll may predate that.
 */
export function afterNextPoll(callback: () => void): void {
  realTimers.setImmediate(() => realTimers.setImmediate(callback));
}
