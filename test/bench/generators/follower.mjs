/**
 * Load generator of one SDK client that watches many services, and reports its memory use before
 * and after.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { connect } from '../../../dist/client/index.js';
import { residentMb } from '../usage.mjs';
import { serveSteps } from './generator.mjs';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc');
const SETTLE_MS = 2_000;

async function run({ endpoints, services }) {
  const client = connect(endpoints);
  await client.services();
  const before = await measureMemory();
  const startMs = performance.now();
  const views = await Promise.all(services.map((service) => client.discover(service).ready()));
  const readyMs = performance.now() - startMs;
  for (const view of views) view.pick();
  const after = await measureMemory();
  await client.close();
  return { before, after, readyMs };
}

async function measureMemory() {
  await sleep(SETTLE_MS);
  collectGarbage();
  const { heapUsed, external } = process.memoryUsage();
  return { residentMb: residentMb(process.pid), heapMb: (heapUsed + external) / 2 ** 20 };
}

serveSteps({ run });
