/**
 * The load process: sends open-loop requests through one contender. IPC protocol: `open` carries
 * the config and is acknowledged by `ready`; `go` starts the load; `stop` ends it, and `done`
 * returns all records once the last request has finished.
 */
import { once } from 'node:events';
import { generateArrivals, nowMs } from './arrivals.mjs';
import { open } from './contenders/index.mjs';
import { Records } from './records.mjs';

process.once('disconnect', () => process.exit(1));

async function waitForMessage(type) {
  for (;;) {
    const [message] = await once(process, 'message');
    if (message.type === type) return message;
  }
}

const { config } = await waitForMessage('open');
const { rate } = config;
/** Wall-clock start time, shared by all load processes of a run. */
let { startMs = nowMs() } = config;
const records = new Records();
const sinceStart = () => nowMs() - startMs;
const notes = [];
const contender = await open(config, {
  attempt: (slot) => records.attempt(sinceStart(), slot),
  attemptFromNow: () => {
    const atMs = sinceStart();
    return (slot) => records.attempt(atMs, slot);
  },
  note: (text) => notes.push({ atMs: sinceStart(), text }),
});
const inFlight = new Set();

async function sendRequest(n, dueMs) {
  const lagMs = sinceStart() - dueMs;
  const row = { atMs: dueMs, lagMs };
  try {
    row.slot = await contender.request(n);
  } catch (error) {
    row.error = error ?? new Error('no reason');
  }
  records.request({ ...row, latencyMs: sinceStart() - dueMs });
}

function startRequest(n, dueMs) {
  const pending = sendRequest(n, dueMs).finally(() => inFlight.delete(pending));
  inFlight.add(pending);
}

process.send({ type: 'ready' });
({ startMs } = await waitForMessage('go'));
const stopController = new AbortController();
const arrivalsDone = generateArrivals(
  { rate, startMs, signal: stopController.signal },
  startRequest,
);
await waitForMessage('stop');
stopController.abort();
await arrivalsDone;
await Promise.all(inFlight);
process.send({ type: 'done', ...records.all, notes }, undefined, undefined, () => process.exit(0));
