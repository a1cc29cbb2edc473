/**
 * Measures the time from the failure of a registered server until a client that watches its service
 * sees it removed. A crash closes the server's connection, which starts the grace period. A hung
 * server is removed when its session expires, so that time depends on its last heartbeat.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { until } from '../processes.mjs';

const REGISTRARS = fileURLToPath(new URL('../generators/registrars.mjs', import.meta.url));
const SERVICE = 'service-0';
/** The failures are spread evenly over this time after the registration: one heartbeat interval. */
const SPREAD_MS = 3_333;

const FAULTS = [
  { label: 'server killed -9', signal: 'SIGKILL' },
  { label: 'server hung', signal: 'SIGSTOP' },
];

/** The only instance of a service stays listed as a suspect once its session has expired. */
const isHealthy = ({ suspect }) => !suspect;

export const removal = {
  name: 'removal',
  systems: ['rollcall'],
  listeners: [],
  cases: () =>
    FAULTS.map(({ label, signal }) => ({
      label,
      unit: 'ms',
      better: 'lower',
      run: (context) => run(context, signal),
    })),
};

async function run({ system, settings: { kills }, metered }, signal) {
  const view = system.client.discover(SERVICE);
  try {
    return await metered(async () => {
      const values = [];
      for (let i = 0; i < kills; i++)
        values.push(await failOnce({ system, view, signal, delayMs: (SPREAD_MS * i) / kills }));
      return { values };
    });
  } finally {
    await view.close();
  }
}

async function failOnce({ system: { sdk, endpoints }, view, signal, delayMs }) {
  const server = startGenerator(REGISTRARS);
  try {
    const oneInstance = { first: 0, end: 1, perClient: 1, services: 1 };
    await server.request({ step: 'open', kind: 'sdk', sdk, endpoints, ...oneInstance });
    await until(() => view.instances.some(isHealthy), 'the instance is listed');
    await sleep(delayMs);
    const startMs = performance.now();
    process.kill(server.pid, signal);
    await until(() => !view.instances.some(isHealthy), 'the instance is removed');
    return performance.now() - startMs;
  } finally {
    await server.end();
  }
}
