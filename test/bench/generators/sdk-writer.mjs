/**
 * Load generator of one SDK client that keeps `window` requests in flight: writes, with
 * `readsPerWrite` reads for each. Only every 16th request is timed, because timing all of them
 * would noticeably slow the client.
 */
import { ownCpu, quantile, serveSteps } from './generator.mjs';

const NODES = 100;
const TIMED_EVERY = 16;

/** @type {import('../../../dist/client/index.js').Client} */
let client;
let paths;
let value;

async function open({ sdk, endpoints, id, bytes }) {
  /** @type {typeof import('../../../dist/client/index.js')} */
  const { connect } = await import(sdk);
  // Disable member discovery, so that the client stays on the given member and leader and followers
  // can be measured separately.
  client = connect(endpoints, { learnMembers: false, timeoutMs: 30_000 });
  value = Buffer.alloc(bytes, 'x');
  const parent = `/bench-sdk-${id}`;
  await client.create(parent, '');
  paths = Array.from({ length: NODES }, (_, i) => `${parent}/${i}`);
  await Promise.all(paths.map((path) => client.create(path, value)));
}

function runLoad({ window, seconds, readsPerWrite = 0 }) {
  const latencies = [];
  let [inFlight, issued, done, failed] = [0, 0, 0, 0];
  const cpu = ownCpu();
  const startMs = performance.now();
  const endMs = startMs + seconds * 1000;
  return new Promise((resolve) => {
    const pump = () => {
      while (inFlight < window && performance.now() < endMs) issue();
      if (inFlight === 0) resolve(summary());
    };
    const onSuccess = () => {
      inFlight--;
      done++;
      pump();
    };
    const onFailure = () => {
      inFlight--;
      failed++;
      pump();
    };
    const issue = () => {
      inFlight++;
      const path = paths[issued % NODES];
      const isRead = issued % (readsPerWrite + 1) !== 0;
      const response = isRead ? client.get(path) : client.set(path, value);
      if (issued++ % TIMED_EVERY === 0) recordLatency(response, latencies);
      response.then(onSuccess, onFailure);
    };
    const summary = () => {
      const elapsedSeconds = (performance.now() - startMs) / 1000;
      latencies.sort((a, b) => a - b);
      const [p50Ms, p99Ms] = [quantile(latencies, 0.5), quantile(latencies, 0.99)];
      return { perSecond: done / elapsedSeconds, failed, p50Ms, p99Ms, generatorCpu: cpu() };
    };
    pump();
  });
}

function recordLatency(response, latencies) {
  const startMs = performance.now();
  response.then(
    () => latencies.push(performance.now() - startMs),
    () => {},
  );
}

serveSteps({ open, run: runLoad });
