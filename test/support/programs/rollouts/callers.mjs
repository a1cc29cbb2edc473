/**
 * Calls services at a constant rate. Arguments: endpoints, and a JSON list of
 * `{ service, caller, port, rate, timeoutMs }`, where `port` is the agent's. It prints the service
 * and the response or "failed" for each call. An input line stops the calls to that service.
 */
import { Resolver } from 'node:dns/promises';
import { get } from 'node:http';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { connect } from '../../../../dist/client/index.js';

/** Calls are sent in batches, which takes less CPU time. */
const BATCH_SIZE = 5;
/**
 * The pause after a whole batch has timed out. Each timeout costs a new connection, so without it,
 * an agent that is short of CPU time accepts only connections whose callers have given up.
 */
const BACKOFF_MS = 10_000;

const [endpoints, json] = process.argv.slice(2);
const client = connect(endpoints);

const request = (options) =>
  new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', ...options }, resolve).on('error', reject);
  });

const CALLERS = {
  sdk: ({ service }) => {
    const discovery = client.discover(service);
    return (signal) => discovery.run(({ port }) => request({ port, signal }), { signal });
  },
  proxy: ({ service, port }) => {
    const host = `${service}.rollcall.internal`;
    return (signal) => request({ port, signal, path: `http://${host}/`, headers: { host } });
  },
  'http-port':
    ({ port }) =>
    (signal) =>
      request({ port, signal }),
  // A TCP port balances connections, so each request has its own.
  'tcp-port':
    ({ port }) =>
    (signal) =>
      request({ port, signal, agent: false }),
  'dns-only': ({ service, port }) => {
    const resolver = new Resolver();
    resolver.setServers([`127.0.0.1:${port}`]);
    return async (signal) => {
      const records = await resolver.resolveSrv(`_${service}._tcp.rollcall.internal`);
      return request({ port: records[Math.floor(Math.random() * records.length)].port, signal });
    };
  },
};

/** Returns undefined after the timeout: a plain abort, which does not tell the SDK its reason. */
async function call(send, timeoutMs) {
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(), timeoutMs);
  try {
    const response = await send(controller.signal);
    const body = await text(response);
    return response.statusCode === 200 ? body : 'failed';
  } catch {
    return controller.signal.aborted ? undefined : 'failed';
  } finally {
    clearTimeout(timer);
  }
}

const timers = new Map();
for (const target of JSON.parse(json)) {
  const send = CALLERS[target.caller](target);
  let resumeAtMs = 0;
  const sendBatch = async () => {
    if (performance.now() < resumeAtMs) return;
    const results = await Promise.all(
      Array.from({ length: BATCH_SIZE }, () => call(send, target.timeoutMs)),
    );
    if (results.every((result) => result === undefined))
      resumeAtMs = performance.now() + BACKOFF_MS;
    console.log(results.map((result) => `${target.service} ${result ?? 'failed'}`).join('\n'));
  };
  timers.set(target.service, setInterval(sendBatch, (1_000 * BATCH_SIZE) / target.rate));
}
for await (const service of createInterface(process.stdin)) clearInterval(timers.get(service));
process.exit();
