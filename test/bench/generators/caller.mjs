/** The calling application or the servers of `caller`. */
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { ownCpu, quantile, serveSteps } from './generator.mjs';

const CONCURRENCY = 20;
const CHANGE_PAUSE_MS = 20;
const CALL_ROUNDS = 5;
const WARM_UP_ROUNDS = 3;

const registrations = [];
let registerNext;
let view;
let idle;

function readCpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

async function register({ sdk, endpoints, service, count, listens }) {
  const client = (await import(sdk)).connect(endpoints, { timeoutMs: 60_000 });
  let next = 0;
  registerNext = async () => {
    const i = next++;
    const target = listens
      ? createServer((_, response) => response.end('ok')).listen(0, '127.0.0.1')
      : { address: `127.1.${i >> 8}.${i & 255}`, port: 80 };
    registrations.push(await client.register(service, target, { id: `i-${i}`, signals: false }));
  };
  while (next < count)
    await Promise.all(Array.from({ length: Math.min(100, count - next) }, registerNext));
}

async function replace({ count }) {
  for (let i = 0; i < count; i++) {
    await registrations.shift().close();
    await sleep(CHANGE_PAUSE_MS);
    await registerNext();
    await sleep(CHANGE_PAUSE_MS);
  }
}

async function discover({ sdk, endpoints, service, count }) {
  view = await (await import(sdk)).connect(endpoints).discover(service).ready({ min: count });
}

/** Starts picking, and measures what that costs without changes. */
async function startPicking({ warmUpSeconds }) {
  setInterval(() => view.pick(), 5);
  await sleep((warmUpSeconds * 1000) / 3);
  const readCores = ownCpu();
  await sleep((warmUpSeconds * 2000) / 3);
  idle = { cores: readCores(), cpuMs: readCpuMs(), atMs: performance.now() };
}

function readExtraCpu() {
  return { cpuMs: readCpuMs() - idle.cpuMs - idle.cores * (performance.now() - idle.atMs) };
}

async function measureCalls(dispatcher, count) {
  const origin = `http://${view.service}.rollcall`;
  const call = async () => {
    for (let i = 0; i < count; i += CONCURRENCY)
      await (await dispatcher.request({ origin, path: '/', method: 'GET' })).body.text();
  };
  const beforeMs = readCpuMs();
  await Promise.all(Array.from({ length: CONCURRENCY }, call));
  return readCpuMs() - beforeMs;
}

async function compareCalls({ sdk, count }) {
  const { createDispatcher } = await import(new URL('integrations/http/index.js', sdk).href);
  const { BalancedPool } = createRequire(sdk)('undici');
  const [own, plain] = [
    createDispatcher(view),
    new BalancedPool(view.instances.map(({ url }) => url)),
  ];
  const ratios = [];
  for (let i = 0; i < WARM_UP_ROUNDS + CALL_ROUNDS; i++)
    ratios.push((await measureCalls(own, count)) / (await measureCalls(plain, count)));
  return {
    value: quantile(
      ratios.slice(WARM_UP_ROUNDS).sort((a, b) => a - b),
      0.5,
    ),
  };
}

serveSteps({ register, replace, discover, startPicking, readExtraCpu, compareCalls });
