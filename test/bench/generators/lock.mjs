/**
 * Load generator of waiters that share one client, and each acquire and release one lock in a loop.
 * It records when each held the lock, on the clock that all processes of a machine share.
 */
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { monotonicMs } from '../usage.mjs';
import { serveSteps } from './generator.mjs';

const TIMEOUT_MS = 60_000;
const LEASE_SECONDS = 10;
/** Enough for 1,000 waiters to queue, which takes far less time than for all to hold the lock. */
const START_MS_MAX = 10_000;

const holds = [];
let failure;

/** Each opener returns a function that runs its argument under the lock. */
async function openSdk({ sdk, endpoints }) {
  /** @type {typeof import('../../../dist/client/index.js')} */
  const { connect } = await import(sdk);
  const client = connect(endpoints, { timeoutMs: TIMEOUT_MS });
  return (work) => client.lock('/locks/bench').run(work);
}

/** The `lock` of `etcd3` fails if it is held. Its election is the recipe that waits in a queue. */
async function openEtcd3({ endpoints, number }) {
  const { Etcd3 } = await import('etcd3');
  const client = new Etcd3({ hosts: endpoints[number % endpoints.length] });
  const election = client.election('bench', LEASE_SECONDS);
  return async (work) => {
    const campaign = await election.campaign('').wait();
    await work();
    await campaign.resign();
  };
}

async function hold() {
  const fromMs = monotonicMs();
  await nextIteration();
  holds.push([fromMs, monotonicMs()]);
}

/** Starts the waiters, and responds once each has held the lock, or after START_MS_MAX. */
async function start({ waiters, sdk, endpoints, number }) {
  const open = sdk === undefined ? openEtcd3 : openSdk;
  const runLocked = await open({ sdk, endpoints, number });
  const repeat = async () => {
    for (;;) await runLocked(hold);
  };
  const startWaiter = async () => {
    await runLocked(hold);
    repeat().catch(recordFailure);
  };
  const allHeld = Promise.all(Array.from({ length: waiters }, startWaiter)).catch(recordFailure);
  await Promise.race([allHeld, sleep(START_MS_MAX)]);
}

function recordFailure(error) {
  failure ??= error;
}

function collect() {
  if (failure !== undefined) throw failure;
  return { holds };
}

serveSteps({ start, collect });
