/** The callers of `incident`. All kinds send the same open-loop load, half GET and half POST. */
import { setTimeout as sleep } from 'node:timers/promises';
import { request } from 'undici';
import { until } from '../processes.mjs';
import { ownCpu, serveSteps } from './generator.mjs';

const CALLS_PER_SECOND = 40;
/** How long calls may take after the last one has started. It is longer than their deadline. */
const DRAIN_MS = 6_000;

/** One function for each kind of caller, which makes a call and returns the response's body. */
const senders = [];

async function addProxyCaller({ service, port }) {
  const headers = { host: `${service}.localhost` };
  await addSender(async (init) =>
    (await request(`http://127.0.0.1:${port}/`, { ...init, headers })).body.text(),
  );
}

/** Adds clients that share the load at random. Each has its own load balancer and connections. */
async function addSdkCallers({ sdk, endpoints, service, count, serverCount }) {
  const { connect } = await import(sdk);
  const { createFetch } = await import(new URL('integrations/http/index.js', sdk).href);
  const fetches = [];
  while (fetches.length < count)
    fetches.push(
      createFetch(await connect(endpoints).discover(service).ready({ min: serverCount })),
    );
  await addSender(async (init) =>
    (await fetches[Math.floor(Math.random() * count)]('/', init)).text(),
  );
}

async function addSender(send) {
  await until(() => succeeds(send({})), 'the first successful call');
  senders.push(send);
}

function succeeds(response) {
  return response.then(
    (body) => body === 'ok',
    () => false,
  );
}

function startCall(send, method, deadlineMs) {
  const call = { startMs: performance.now(), endMs: undefined, isOk: false, ended: undefined };
  const signal = deadlineMs === undefined ? undefined : AbortSignal.timeout(deadlineMs);
  call.ended = succeeds(send({ method, signal })).then((isOk) => {
    call.isOk = isOk;
    call.endMs = performance.now();
  });
  return call;
}

/** Returns one result for each kind of caller, in the order in which they were added. */
async function run({ seconds, deadlineMs }) {
  const readCpu = ownCpu();
  const callsBySender = senders.map(() => []);
  const startMs = performance.now();
  for (let n = 0; n < seconds * CALLS_PER_SECOND; n++) {
    const earlyMs = startMs + (1000 * n) / CALLS_PER_SECOND - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    for (const [i, send] of senders.entries())
      callsBySender[i].push(startCall(send, n % 2 === 0 ? 'GET' : 'POST', deadlineMs));
  }
  await Promise.race([
    Promise.all(callsBySender.flat().map(({ ended }) => ended)),
    sleep(DRAIN_MS),
  ]);
  return { results: callsBySender.map(summarizeCalls), generatorCpu: readCpu() };
}

/** A call that has not ended counts as failed, with the time that it has waited so far. */
function summarizeCalls(calls) {
  const nowMs = performance.now();
  return {
    failed: calls.filter(({ isOk }) => !isOk).length,
    pending: calls.filter(({ endMs }) => endMs === undefined).length,
    longestWaitMs: Math.max(...calls.map(({ startMs, endMs = nowMs }) => endMs - startMs)),
  };
}

serveSteps({ addProxyCaller, addSdkCallers, run });
