/**
 * Load generator of a group's workers, each with its own client. It records when each key starts and
 * stops, on the clock that all processes of a machine share.
 */
import { subscribe } from 'node:diagnostics_channel';
import { monotonicMs } from '../usage.mjs';
import { serveSteps } from './generator.mjs';

const PATH = '/groups/bench';
const TIMEOUT_MS = 60_000;

const workers = [];
const sockets = [];
/** `[key, isStart, atMs]` */
let events = [];
let failure;

subscribe('net.client.socket', (message) => sockets.push(Object(message).socket));

/** Each worker uses the form that the README of its build shows. */
async function add({ sdk, endpoints, workers: count, keys: keyCount }) {
  /** @type {typeof import('../../../dist/client/index.js')} */
  const { connect } = await import(sdk);
  const keys = Array.from({ length: keyCount }, (_, i) => `tenant-${i}`);
  for (let i = 0; i < count; i++) {
    const worker = { client: connect(endpoints, { timeoutMs: TIMEOUT_MS }), load: 0 };
    const work = async ({ key, signal }) => {
      worker.load++;
      events.push([key, true, monotonicMs()]);
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      worker.load--;
      events.push([key, false, monotonicMs()]);
    };
    const group = worker.client.group(PATH);
    const shared = group.share?.(keys, work) ?? group.join().then((me) => me.share(keys, work));
    shared.catch((error) => {
      failure ??= error;
    });
    workers.push(worker);
  }
}

async function removeOldest() {
  await workers.shift().client.close();
}

function status() {
  if (failure !== undefined) throw failure;
  const bytes = sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0);
  return { loads: workers.map(({ load }) => load), bytes };
}

function takeEvents() {
  const taken = events;
  events = [];
  return { events: taken };
}

serveSteps({ add, removeOldest, status, takeEvents });
