/**
 * Measures the memory and idle CPU of an agent with 50 services, each with an HTTP check every 10 s,
 * and 50 subscriptions. Then it measures a Consul client agent with the same service definitions and
 * 50 blocking queries. Needs consul. Usage: node test/bench/agent-footprint.mjs [--seconds 60]
 */
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { startCluster } from '../../docs/examples/rolling-restart/children.mjs';
import {
  end,
  endEverything,
  endOnSignals,
  freePorts,
  getPort,
  makeTempDir,
  start,
  until,
} from './processes.mjs';
import { spawnConsul } from './systems/consul.mjs';
import { cpuSeconds, residentMb } from './usage.mjs';

const COMMAND = fileURLToPath(new URL('../../dist/command/main.js', import.meta.url));
const SERVICES = Array.from({ length: 50 }, (_, i) => `service-${i}`);

const { values } = parseArgs({ options: { seconds: { type: 'string', default: '60' } } });
const seconds = Number(values.seconds);
const dir = makeTempDir();
const servicesDir = join(dir, 'services');

function writeServices(port) {
  const check = { http: `http://127.0.0.1:${port}/`, interval: '10s' };
  const services = SERVICES.map((name) => ({ name, port, check }));
  mkdirSync(servicesDir);
  writeFileSync(join(servicesDir, 'services.json'), JSON.stringify({ services }));
}

async function startRollcallAgent(endpoints) {
  const [port] = await freePorts(1);
  const others = ['proxy', 'dns', 'xds', 'http'].flatMap((name) => [`--${name}-port`, 'auto']);
  const flags = ['--services', servicesDir, '--data-dir', join(dir, 'agent'), ...others];
  const args = [COMMAND, 'agent', '--endpoints', endpoints, '--consul-port', `${port}`, ...flags];
  return { child: start(process.execPath, args), port };
}

async function startConsulAgent() {
  await spawnConsul(dir);
  const { ports } = JSON.parse(readFileSync(join(dir, 'consul.json'), 'utf8'));
  const [port, serf] = await freePorts(2);
  const flags = {
    node: 'client',
    bind: '127.0.0.1',
    'data-dir': join(dir, 'client'),
    'config-dir': servicesDir,
    'retry-join': `127.0.0.1:${ports.serf_lan}`,
    'retry-interval': '1s',
    'http-port': port,
    'serf-lan-port': serf,
    'dns-port': -1,
    hcl: 'disable_update_check=true',
  };
  const args = Object.entries(flags).map(([name, value]) => `-${name}=${value}`);
  return { child: start('consul', ['agent', ...args]), port };
}

/** Waits until the service passes its check, and leaves a blocking query for it pending. */
async function subscribe(port, service, signal) {
  const url = `http://127.0.0.1:${port}/v1/health/service/${service}?passing`;
  const readIndex = async () => {
    const response = await fetch(url);
    const instances = /** @type {unknown[]} */ (await response.json());
    return instances.length === 1 && response.headers.get('x-consul-index');
  };
  const index = await until(() => readIndex().catch(() => false), `${service} is passing`);
  fetch(`${url}&index=${index}&wait=4m`, { signal }).catch(() => {});
}

async function measure({ child, port }) {
  const controller = new AbortController();
  for (const service of SERVICES) await subscribe(port, service, controller.signal);
  // Startup is followed by compilation and garbage collection.
  await sleep(15_000);
  const cpuBefore = cpuSeconds(child.pid);
  await sleep(seconds * 1_000);
  const cpuPercent = (100 * (cpuSeconds(child.pid) - cpuBefore)) / seconds;
  const result = { '% of a core': +cpuPercent.toFixed(2), MB: Math.round(residentMb(child.pid)) };
  controller.abort();
  await end(child, 'SIGTERM');
  return result;
}

endOnSignals();
const backend = createServer((_, response) => response.end()).listen(0, '127.0.0.1');
await once(backend, 'listening');
writeServices(getPort(backend));
const cluster = await startCluster();
try {
  const rollcall = await measure(await startRollcallAgent(String(cluster.endpoints)));
  const consul = await measure(await startConsulAgent());
  console.table({ 'rollcall agent': rollcall, 'Consul agent': consul });
} finally {
  backend.close();
  await endEverything();
  await cluster.stop();
}
