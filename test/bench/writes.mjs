/**
 * Generates writes at a steady rate, one at a time per writer, and measures the longest gap between
 * acknowledgements.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** Starts the writers. `paceMs` is the interval between two writes of one writer. */
export function startWrites(writers, paceMs) {
  let stopping = false;
  let times = [];
  const work = writers.map(async (writer) => {
    while (!stopping) {
      const nextMs = performance.now() + paceMs;
      // Ignore errors. A failed write appears as a gap between the acknowledgement times.
      await writer.write().then(
        () => times.push(performance.now()),
        () => {},
      );
      await sleep(Math.max(0, nextMs - performance.now()));
    }
  });
  return {
    lastMs: () => times.at(-1) ?? 0,
    longestGapMs: (fromMs) => {
      const gaps = times.slice(1).map((at, i) => (at > fromMs ? at - times[i] : 0));
      times = times.slice(-1);
      return gaps.reduce((longest, gap) => Math.max(longest, gap), 0);
    },
    stop: async () => {
      stopping = true;
      await Promise.all(work);
      await Promise.all(writers.map((writer) => writer.close()));
    },
  };
}
