/**
 * Runs the health check of a healthy server before, while and after this process is out of file
 * descriptors. Argument: the URL to probe. Prints the statuses reported to the catalog and
 * the messages shown to the user.
 */
import { closeSync, openSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { CheckMonitor } from '../../../dist/common/health/local/check-monitor.js';

const states = [];
const messages = [];
const descriptors = [];
let isExhausted = false;
const takeFreeDescriptors = () => {
  try {
    for (;;) descriptors.push(openSync('/dev/null'));
  } catch (error) {
    if (error.code !== 'EMFILE') throw error;
  }
};
const monitor = new CheckMonitor({
  checks: [{ id: 'a', probe: process.argv[2], intervalMs: 50, timeoutMs: 30_000 }],
  // Each probe calls this first. An earlier probe may free its descriptor at any time.
  getEndpoint: () => {
    if (isExhausted) takeFreeDescriptors();
    return undefined;
  },
  log: (_, text) => messages.push(text),
});
monitor.reportTo({
  reportCheck: async ({ status }) => {
    states.push(status);
    return { revision: 1 };
  },
  markStarted: async () => ({ revision: 2 }),
  onRecheck: () => {},
});
void monitor.start();
const waitUntil = async (condition) => {
  while (!condition()) await sleep(5);
};
await waitUntil(() => states.length === 1);
isExhausted = true;
await waitUntil(() => messages.length >= 2);
await sleep(250);
isExhausted = false;
for (const descriptor of descriptors) closeSync(descriptor);
await sleep(250);
monitor.stop();
process.stdout.write(JSON.stringify({ states, messages }));
process.exit();
