/**
 * Generates writes at a steady rate, one at a time per writer, and measures the longest gap between
 * acknowledgements.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** Starts the writers. `paceMs` is the interval between two writes of one writer. */
export function startWrites(writers, paceMs) {
  let stopping = false;
  let ackTimes = [];
  const writerLoops = writers.map(async (writer) => {
    while (!stopping) {
      const nextMs = performance.now() + paceMs;
      // Ignore errors. A failed write appears as a gap between the acknowledgement times.
      await writer.write().then(
        () => ackTimes.push(performance.now()),
        () => {},
      );
      await sleep(Math.max(0, nextMs - performance.now()));
    }
  });
  return {
    lastMs: () => ackTimes.at(-1) ?? 0,
    longestGapMs: (fromMs) => {
      const gaps = ackTimes
        .slice(1)
        .map((timeMs, i) => (timeMs > fromMs ? timeMs - ackTimes[i] : 0));
      ackTimes = ackTimes.slice(-1);
      return gaps.reduce((longest, gap) => Math.max(longest, gap), 0);
    },
    stop: async () => {
      stopping = true;
      await Promise.all(writerLoops);
      await Promise.all(writers.map((writer) => writer.close()));
    },
  };
}
