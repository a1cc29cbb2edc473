/**
 * Shared driver of the two rolling restart examples. It starts a cluster and servers, sends
 * requests at a constant rate, restarts each server in turn under that load, and prints request
 * counts. Fails if any request failed.
 */
import { resolve } from 'node:path';
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from 'rollcall';
import { startCluster } from './children.mjs';
import { Fleet } from './fleet.mjs';
import { Tally } from './tally.mjs';

const TICK_MS = 10;
const DEFAULTS = { servers: '10', seconds: '20', rounds: '1', rate: '500' };

function readOptions() {
  const numericOptions = Object.entries(DEFAULTS).map(([name, text]) => [
    name,
    { type: 'string', default: text },
  ]);
  const options = { ...Object.fromEntries(numericOptions), program: { type: 'string' } };
  const { values, positionals: args } = parseArgs({ options, allowPositionals: true });
  const { program, ...texts } = values;
  const numbers = Object.entries(texts).map(([name, text]) => {
    const isValid = Number.isSafeInteger(Number(text)) && Number(text) > 0;
    if (!isValid) throw new Error(`--${name} must be a positive integer`);
    return [name, Number(text)];
  });
  return { ...Object.fromEntries(numbers), program, args };
}

/**
 * Sends `rate` requests per second, round-robin over the callers, until `signal` aborts. Resolves
 * when the last request has finished.
 */
async function generateLoad(callers, rate, signal) {
  const inFlight = new Set();
  const startMs = performance.now();
  let sentCount = 0;
  while (!signal.aborted) {
    const dueCount = ((performance.now() - startMs) / 1000) * rate;
    for (; sentCount < dueCount; sentCount++) {
      const { tally, ask } = callers[sentCount % callers.length];
      const request = tally.count(ask).finally(() => inFlight.delete(request));
      inFlight.add(request);
    }
    await sleep(TICK_MS);
    // Yield to the event loop, so that pending I/O is handled before the next requests, as in a
    // program driven by incoming requests.
    await turn();
  }
  await Promise.all(inFlight);
}

/**
 * Restarts the servers while the callers send requests. Returns the request stats of each caller.
 */
async function restartUnderLoad({ fleet, discovery, client, makeCallers, seconds, rounds, rate }) {
  const { callers, close } = makeCallers(discovery, client);
  const talliedCallers = callers.map(({ name, ask }) => ({ tally: new Tally(name), ask }));
  const abortController = new AbortController();
  const loadDone = generateLoad(talliedCallers, rate, abortController.signal);
  try {
    await fleet.rollingRestart(rounds, AbortSignal.timeout(seconds * 1000));
  } finally {
    abortController.abort();
    await loadDone;
    close();
  }
  return talliedCallers.map(({ tally }) => tally);
}

function report({ restarts, endings }, tallies) {
  const longestMs = Math.max(...endings).toFixed(0);
  const lines = tallies.flatMap((tally) => tally.lines());
  const failures = tallies.reduce((sum, tally) => sum + tally.failures, 0);
  const requests = tallies.reduce((sum, tally) => sum + tally.requests, 0);
  const end = `${restarts} restarts, the longest shutdown took ${longestMs} ms`;
  const total = `total: ${requests} requests, ${failures} failed`;
  process.stdout.write(`${[end, ...lines, total].join('\n')}\n`);
  if (failures > 0) process.exitCode = 1;
}

/**
 * Creates the fleet of servers. A user-supplied program may also exit by SIGTERM, because
 * frameworks such as NestJS re-raise the signal after shutdown.
 */
function createFleet({ program, args }, defaultProgram, baseArgs) {
  if (program === undefined) return new Fleet(defaultProgram, baseArgs, [0]);
  return new Fleet(resolve(program), [...baseArgs, ...args], [0, 'SIGTERM']);
}

/**
 * Runs a rolling restart example. `program` is the server script, unless the command line names
 * another. `makeCallers(discovery, client)` returns `callers`, each with a name and an `ask`
 * function that sends one request, and a `close` function.
 */
export async function runExample({ service, program, makeCallers }) {
  const options = readOptions();
  const { servers, seconds, rounds, rate } = options;
  const cluster = await startCluster();
  const client = connect(cluster.endpoints);
  const fleet = createFleet(options, program, [cluster.endpoints, service]);
  try {
    await fleet.start(servers);
    const discovery = await client.discover(service).ready({ min: servers });
    const restartOptions = { fleet, discovery, client, makeCallers, seconds, rounds, rate };
    const tallies = await restartUnderLoad(restartOptions);
    await fleet.stop();
    report(fleet, tallies);
  } finally {
    fleet.kill();
    await client.close();
    await cluster.stop();
  }
}
