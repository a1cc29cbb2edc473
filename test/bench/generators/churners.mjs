/**
 * Load generator for registration churn: each SDK client repeatedly registers and deregisters an
 * instance.
 */
import { connect } from '../../../dist/client/index.js';
import { ownCpu, quantile, serveSteps } from './generator.mjs';

const TARGET = { address: '127.0.0.1', port: 8000 };

let clients = [];

async function open({ endpoints, count }) {
  clients = Array.from({ length: count }, () => connect(endpoints));
  await Promise.all(clients.map((client) => client.ready()));
}

async function run({ seconds }) {
  const cpu = ownCpu();
  const startMs = performance.now();
  const latencies = [];
  await Promise.all(
    clients.map(async (client, i) => {
      while (performance.now() - startMs < seconds * 1_000) {
        const registerStartMs = performance.now();
        const registration = await client.register('bench-churn', TARGET, { id: `host-${i}` });
        latencies.push(performance.now() - registerStartMs);
        await registration.close();
      }
    }),
  );
  const elapsedSeconds = (performance.now() - startMs) / 1_000;
  latencies.sort((a, b) => a - b);
  return {
    perSecond: latencies.length / elapsedSeconds,
    p50Ms: quantile(latencies, 0.5),
    p99Ms: quantile(latencies, 0.99),
    generatorCpu: cpu(),
  };
}

serveSteps({ open, run });
