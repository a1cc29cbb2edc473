/**
 * Generates writes at a steady rate, one at a time, and measures the longest gap between
 * acknowledgements.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** Starts the writer. `paceMs` is the interval between two writes. */
export function startWrites(writer, paceMs) {
  let stopping = false;
  let ackTimes = [];
  const writeUntilStopped = async () => {
    while (!stopping) {
      const nextMs = performance.now() + paceMs;
      // Ignore errors. A failed write appears as a gap between the acknowledgement times.
      await writer.write().then(
        () => ackTimes.push(performance.now()),
        () => {},
      );
      await sleep(Math.max(0, nextMs - performance.now()));
    }
  };
  const writing = writeUntilStopped();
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
      await writing;
      await writer.close();
    },
  };
}
