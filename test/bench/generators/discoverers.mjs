/**
 * Load generator of SDK clients that discover one service. A change counts as delivered when it
 * reaches the application's callback.
 */
import { connect } from '../../../dist/client/index.js';
import { monotonicMs } from '../usage.mjs';
import { ownCpu, serveSteps } from './generator.mjs';

let count = 0;
let expectedId;
let arrivals = [];
let wake = () => {};

async function open({ endpoints, clients, perClient, service }) {
  const discoveries = Array.from({ length: clients }, () => connect(endpoints)).flatMap((client) =>
    Array.from({ length: perClient }, () => client.discover(service)),
  );
  count = discoveries.length;
  await Promise.all(discoveries.map((discovery) => discovery.ready({ timeoutMs: 60_000 })));
  for (const discovery of discoveries) discovery.subscribe(onUpdate);
}

function onUpdate({ instances }) {
  // The newest instance is last in the list.
  if (instances.at(-1)?.id !== expectedId) return;
  arrivals.push(monotonicMs());
  if (arrivals.length >= count) wake();
}

/**
 * Sets the instance to wait for. Call it before the instance registers; `collect` then resolves
 * once every callback has seen it.
 */
function expect({ id }) {
  expectedId = id;
  arrivals = [];
}

function collect() {
  const cpu = ownCpu();
  return new Promise((resolve) => {
    wake = () => resolve({ arrivals, generatorCpu: cpu() });
    if (arrivals.length >= count) wake();
  });
}

serveSteps({ open, expect, collect });
