/**
 * The load process: sends open-loop requests through one contender. IPC protocol: `open` carries
 * the config and is acknowledged by `ready`; `go` starts the load; `stop` ends it, and `done`
 * returns all records once the last request has finished.
 */
import { once } from 'node:events';
import { arrive, nowMs } from './arrivals.mjs';
import { open } from './contenders/index.mjs';
import { Records } from './records.mjs';

process.once('disconnect', () => process.exit(1));

async function hear(type) {
  for (;;) {
    const [message] = await once(process, 'message');
    if (message.type === type) return message;
  }
}

const { config } = await hear('open');
const { rate } = config;
/** Wall-clock start time, shared by all load processes of a run. */
let { startMs = nowMs() } = config;
const records = new Records();
const sinceStart = () => nowMs() - startMs;
const notes = [];
const contender = await open(config, {
  attempt: (place) => records.attempt(sinceStart(), place),
  attemptFromNow: () => {
    const atMs = sinceStart();
    return (place) => records.attempt(atMs, place);
  },
  note: (text) => notes.push({ atMs: sinceStart(), text }),
});
const underWay = new Set();

async function ask(n, dueMs) {
  const lagMs = sinceStart() - dueMs;
  const row = { atMs: dueMs, lagMs };
  try {
    row.place = await contender.ask(n);
  } catch (error) {
    row.error = error ?? new Error('no reason');
  }
  records.request({ ...row, latencyMs: sinceStart() - dueMs });
}

function begin(n, dueMs) {
  const asked = ask(n, dueMs).finally(() => underWay.delete(asked));
  underWay.add(asked);
}

process.send({ type: 'ready' });
({ startMs } = await hear('go'));
const over = new AbortController();
const arrived = arrive({ rate, startMs, signal: over.signal }, begin);
await hear('stop');
over.abort();
await arrived;
await Promise.all(underWay);
process.send({ type: 'done', ...records.all, notes }, () => process.exit(0));
