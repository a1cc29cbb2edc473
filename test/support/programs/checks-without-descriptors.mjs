/**
 * Runs the health check of a healthy server before, while and after this process is out of file
 * descriptors. Argument: the check target as JSON. Prints the states reported to the catalog and
 * the messages shown to the user.
 */
import { closeSync, openSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { runHealthCheck } from '../../../dist/cli/check/health-check-runner.js';

const target = JSON.parse(process.argv[2]);
const stop = new AbortController();
const states = [];
const messages = [];
const registration = {
  signal: stop.signal,
  setState: async (state) => {
    states.push(state);
    return { revision: 1 };
  },
};
const say = (text) => messages.push(text);
const options = { target, log: say, intervalMs: 10, timeoutMs: 2_000, rise: 1, fall: 2 };
const checking = runHealthCheck(registration, options, stop.signal);
const waitUntil = async (condition) => {
  while (!condition()) await sleep(5);
};
await waitUntil(() => states.length === 1);
const descriptors = [];
try {
  for (;;) descriptors.push(openSync('/dev/null'));
} catch (error) {
  if (error.code !== 'EMFILE') throw error;
}
await waitUntil(() => messages.length === 2);
await sleep(100);
for (const descriptor of descriptors) closeSync(descriptor);
await sleep(100);
stop.abort();
await checking;
process.stdout.write(JSON.stringify({ states, messages }));
process.exit();
