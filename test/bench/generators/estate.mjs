/** Load generator that registers a large catalog, and runs the programs that read all of it. */
import { setMaxListeners } from 'node:events';
import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { serveSteps } from './generator.mjs';

const INSTANCES_PER_SERVICE = 20;
const INSTANCES_PER_HOST = 10;
const INSTANCES_PER_CLIENT = 1_000;
const CONCURRENCY = 100;
const HEADERS = { accept: 'application/json', 'accept-encoding': 'gzip' };

let failures = [];
/** The start and end of each poll. One that is unfinished counts until the readers stop. */
let polls = [];
let readers = new AbortController();

/**
 * With `hasChecks`, each instance has a check, and the service `s0` runs on every host. With
 * `clients`, that many clients share the instances, and each discovers three services.
 */
async function register({ sdk, endpoints, instances, hasChecks, clients: clientCount }) {
  const { connect } = await import(sdk);
  const perClient = clientCount === undefined ? INSTANCES_PER_CLIENT : instances / clientCount;
  const clients = [];
  const getClient = (i) => (clients[i] ??= connect(endpoints, { timeoutMs: 60_000 }));
  const hosts = instances / INSTANCES_PER_HOST;
  const registerOne = async (i) => {
    const service = `s${hasChecks && i < hosts ? 0 : Math.floor(i / INSTANCES_PER_SERVICE)}`;
    const host = i % hosts;
    const target = {
      address: `10.1.${host >> 8}.${host & 255}`,
      port: 2000 + Math.floor(i / hosts),
    };
    const client = getClient(Math.floor(i / perClient));
    const registration = await client.register(service, target, {
      id: `i-${i}`,
      tags: { v: '7' },
      signals: false,
    });
    if (hasChecks) await registration.reportCheck({ id: 'ready', status: 'passing', output: 'OK' });
  };
  for (let first = 0; first < instances; first += CONCURRENCY)
    await Promise.all(Array.from({ length: CONCURRENCY }, (_, i) => registerOne(first + i)));
  if (clientCount !== undefined) await discoverServices(clients, instances / INSTANCES_PER_SERVICE);
}

/** A tenth of the clients discover `s0`, which changes. The other subscriptions are spread evenly. */
async function discoverServices(clients, services) {
  for (const [i, client] of clients.entries()) {
    const numbers = [i % 10 === 0 ? 0 : i, i + 1, i + 2];
    await Promise.all(numbers.map((n) => client.discover(`s${n % services}`).ready()));
  }
}

/** Resolves with the response's headers once its body has been read, or with none on a failure. */
function read(url, signal) {
  return new Promise((resolve) => {
    const fail = (cause) => {
      if (!signal.aborted) failures.push(`${new URL(url).pathname}: ${cause}`);
      resolve({});
    };
    get(url, { signal, headers: HEADERS }, (response) => {
      const { statusCode, headers } = response.resume();
      response.on('close', () =>
        statusCode === 200 && response.complete ? resolve(headers) : fail(statusCode),
      );
    }).on('error', (error) => fail(error.message));
  });
}

async function poll(urls, intervalMs, signal) {
  for (let i = 0; !signal.aborted; i++) {
    const timesMs = [performance.now()];
    polls.push(timesMs);
    void read(urls[i % urls.length], signal).then(() => timesMs.push(performance.now()));
    await sleep(intervalMs);
  }
}

async function block(url, signal) {
  for (let index = 0; !signal.aborted; await sleep(index === 0 ? 1_000 : 10))
    index = (await read(`${url}?index=${index}`, signal))['x-consul-index'] ?? 0;
}

function startReaders({ members }) {
  failures = [];
  polls = [];
  readers = new AbortController();
  const { signal } = readers;
  setMaxListeners(0, signal);
  const toUrls = (listener, path) => members.map((member) => `http://${member[listener]}${path}`);
  // Prometheus scrapes each member every 15 s, and two servers refresh their targets as often.
  void poll(toUrls('http', '/metrics'), 5_000, signal);
  void poll(toUrls('http', '/api/v1/prometheus'), 7_500, signal);
  // 300 Eureka clients with the default interval of 30 s.
  void poll(toUrls('eurekaAddress', '/eureka/apps/delta'), 100, signal);
  // Traefik follows the first list, and Fabio the second.
  for (const path of ['/v1/catalog/services', '/v1/health/state/any'])
    for (const url of toUrls('consulAddress', path)) void block(url, signal);
}

function stopReaders() {
  readers.abort();
  const durationsMs = polls.map(([startMs, endMs = performance.now()]) => endMs - startMs);
  return { failures, slowestMs: Math.max(...durationsMs) };
}

serveSteps({ register, startReaders, stopReaders });
