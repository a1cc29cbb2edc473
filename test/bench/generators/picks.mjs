/** Measures the time per pick of the SDK's default load balancer, on a live view of a service. */
import { connect } from '../../../dist/client/index.js';
import { serveSteps } from './generator.mjs';

const ROUNDS = 5;

async function run(request) {
  const client = connect(request.endpoints);
  try {
    return { nanoseconds: await measure(client, request) };
  } finally {
    await client.close();
  }
}

/** @param {ReturnType<typeof connect>} client */
async function measure(client, { service, instances, picks, accounted }) {
  const discovery = await client.discover(service).ready({ min: instances });
  const pickOnce = accounted ? () => discovery.acquire()[Symbol.dispose]() : () => discovery.pick();
  const times = Array.from({ length: ROUNDS }, () => measureNsPerCall(pickOnce, picks / ROUNDS));
  // Skip the first round, which is JIT warm-up.
  return times.slice(1).sort((a, b) => a - b)[(ROUNDS - 1) >> 1];
}

function measureNsPerCall(pickOnce, count) {
  const startNs = process.hrtime.bigint();
  for (let i = 0; i < count; i++) pickOnce();
  return Number(process.hrtime.bigint() - startNs) / count;
}

serveSteps({ run });
