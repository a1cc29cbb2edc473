/**
 * Load generator of SDK clients that register. Each has one session, with one instance in every
 * service.
 */
import { connect } from '../../../dist/client/index.js';
import { ownCpu, serveSteps } from './generator.mjs';

const PORT = 8000;
const TIMEOUT_MS = 120_000;

/** Registers all instances and returns how long that took. */
async function open({ endpoints, clients, services }) {
  const cpu = ownCpu();
  const startMs = performance.now();
  const registrations = Array.from({ length: clients }, (_, number) =>
    registerAll(endpoints, number, services),
  );
  await Promise.all(registrations);
  return { tookMs: performance.now() - startMs, generatorCpu: cpu() };
}

async function registerAll(endpoints, number, services) {
  const client = connect(endpoints, { timeoutMs: TIMEOUT_MS });
  const target = { address: '127.0.0.1', port: PORT };
  await Promise.all(
    services.map((service) => client.register(service, target, { id: `host-${number}` })),
  );
}

serveSteps({ open });
