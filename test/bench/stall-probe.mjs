/**
 * Preloaded into a member, to measure its event loop. Each connection to its socket gets the CPU
 * time and the longest stall since the previous one. Both are CPU time of the main thread, so that
 * other processes on the machine do not count. Requires Linux.
 */
import { openSync, readSync } from 'node:fs';
import { createServer } from 'node:net';

/** A stall is overestimated by at most this much. */
const SAMPLE_INTERVAL_MS = 5;

const file = openSync('/proc/thread-self/schedstat', 'r');
const buffer = Buffer.alloc(64);
let previousMs = 0;
let usage = { cpuMs: 0, stallMs: 0 };

function sample() {
  const length = readSync(file, buffer, 0, buffer.length, 0);
  const totalMs = Number.parseInt(buffer.toString('latin1', 0, length), 10) / 1e6;
  usage.cpuMs += totalMs - previousMs;
  usage.stallMs = Math.max(usage.stallMs, totalMs - previousMs);
  previousMs = totalMs;
}

setInterval(sample, SAMPLE_INTERVAL_MS).unref();
const server = createServer((socket) => {
  sample();
  socket.end(JSON.stringify(usage));
  usage = { cpuMs: 0, stallMs: 0 };
});
server.listen(`\0rollcall-stall-probe-${process.pid}`).unref();
