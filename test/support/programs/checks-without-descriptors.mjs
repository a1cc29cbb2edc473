/**
 * Runs the health check of a healthy server before, while and after this process is out of file
 * descriptors. Argument: the check target as JSON. Prints the states reported to the catalog and
 * the messages shown to the user.
 */
import { closeSync, openSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { followCheck } from '../../../dist/cli/check/runner.js';

const target = JSON.parse(process.argv[2]);
const over = new AbortController();
const states = [];
const said = [];
const registration = {
  signal: over.signal,
  setState: async (state) => {
    states.push(state);
    return { revision: 1 };
  },
};
const say = (text) => said.push(text);
const terms = { target, say, intervalMs: 10, timeoutMs: 2_000, rise: 1, fall: 2 };
const following = followCheck(registration, terms, over.signal);
const isTrue = async (holds) => {
  while (!holds()) await sleep(5);
};
await isTrue(() => states.length === 1);
const held = [];
try {
  for (;;) held.push(openSync('/dev/null'));
} catch (error) {
  if (error.code !== 'EMFILE') throw error;
}
await isTrue(() => said.length === 2);
await sleep(100);
for (const descriptor of held) closeSync(descriptor);
await sleep(100);
over.abort();
await following;
process.stdout.write(JSON.stringify({ states, said }));
process.exit();
