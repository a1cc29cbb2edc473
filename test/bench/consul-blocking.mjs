/**
 * Wakes 1,000 Consul blocking queries on a service of 500 instances with one change, on one
 * Rollcall member and on one Consul server in turn. Reports the medians of the server's CPU time
 * and of the time to the last response, and Rollcall's longest event-loop stall. Linux only.
 * Usage: npm run build && node test/bench/consul-blocking.mjs CONSUL_BINARY [--rounds N] [--no-gzip]
 */
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { MEMBER_ENVIRONMENT } from '../../dist/cli/member/process-tuning.js';
import { root } from '../../scripts/staleness.mjs';
import { endEverything, endOnSignals, freePorts, makeTempDir, start, until } from './processes.mjs';
import { spawnConsul } from './systems/consul.mjs';
import { takeLongestPauseMs } from './systems/rollcall.mjs';
import { cpuSeconds } from './usage.mjs';

const INSTANCES = 500;
const QUERIES = 1_000;
const CPU_RATIO_MAX = 0.25;
const STALL_MS_MAX = 50;
const PATH = '/v1/health/service/web?passing';
/** A server is idle when it uses at most one clock tick of CPU time in this interval. */
const IDLE_MS = 500;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: 'string', default: '3' }, 'no-gzip': { type: 'boolean' } },
});
const agent = new Agent({ keepAlive: true, maxFreeSockets: 2 * QUERIES });
/** Consul's Go client accepts gzip. */
const headers = values['no-gzip'] ? {} : { 'accept-encoding': 'gzip' };

/** Resolves with the response's index, and discards its body. */
function call(port, path, body) {
  return new Promise((resolve, reject) => {
    const method = body === undefined ? 'GET' : 'PUT';
    const options = { host: '127.0.0.1', port, path, method, headers, agent };
    const outgoing = request(options, (response) => {
      if (response.statusCode !== 200) reject(new Error(`${path}: status ${response.statusCode}`));
      response.on('end', () => resolve(Number(response.headers['x-consul-index']))).resume();
    });
    outgoing.on('error', reject).end(JSON.stringify(body));
  });
}

async function startRollcall() {
  const [port, client, peer, http] = await freePorts(4);
  const flags = {
    '--name': 'r1',
    '--data-dir': makeTempDir(),
    '--initial-members': `r1=127.0.0.1:${peer}`,
    '--client-port': client,
    '--peer-port': peer,
    '--http-port': http,
    '--consul-port': port,
  };
  const args = [...Object.entries(flags).flat().map(String), '--consul', '--exit-with-parent'];
  const main = join(root, 'dist', 'command', 'main.js');
  const env = { ...process.env, ...MEMBER_ENVIRONMENT };
  const child = start(process.execPath, [main, 'serve', ...args], { env });
  return { child, port, takeStallMs: () => takeLongestPauseMs({ http: `127.0.0.1:${http}` }) };
}

function register(port, n) {
  const Address = `10.1.${n >> 8}.${n & 255}`;
  const service = { ID: `web-${n}`, Name: 'web', Address, Port: 8080, Tags: ['v=1'] };
  return call(port, '/v1/agent/service/register', service);
}

function untilIdle(pid) {
  const isIdle = async () => {
    const before = cpuSeconds(pid);
    await sleep(IDLE_MS);
    return cpuSeconds(pid) - before < 0.015;
  };
  return until(isIdle, 'the server is idle', 120_000);
}

async function runRound({ child: { pid }, port, takeStallMs }, round) {
  const index = await call(port, PATH);
  const queries = [];
  let returnedCount = 0;
  while (queries.length < QUERIES) {
    queries.push(call(port, `${PATH}&index=${index}&wait=5m`).finally(() => returnedCount++));
    // Keeps the listen queue from overflowing.
    if (queries.length % 50 === 0) await call(port, '/v1/status/leader');
  }
  await untilIdle(pid);
  if (returnedCount > 0) throw new Error(`${returnedCount} queries returned before the change`);
  await takeStallMs?.();
  // The lag monitor drops its first sample after a reset.
  await sleep(50);
  const [cpuBefore, startMs] = [cpuSeconds(pid), performance.now()];
  const [, ...indexes] = await Promise.all([register(port, INSTANCES + round), ...queries]);
  const elapsedMs = performance.now() - startMs;
  const cpuMs = (cpuSeconds(pid) - cpuBefore) * 1_000;
  if (indexes.some((next) => next <= index)) throw new Error('a query missed the change');
  return { cpuMs, elapsedMs, stallMs: await takeStallMs?.() };
}

async function measure(server) {
  const { child, port } = server;
  try {
    const isReady = () => call(port, PATH).catch(() => false);
    await until(isReady, 'the server has a leader').catch((error) => {
      throw new Error(`${error.message}\n${child.errorText}`);
    });
    for (let n = 0; n < INSTANCES; n++) await register(port, n);
    await untilIdle(child.pid);
    const rounds = [];
    while (rounds.length < Number(values.rounds))
      rounds.push(await runRound(server, rounds.length));
    const sorted = (name) => rounds.map((round) => Math.round(round[name])).sort((a, b) => a - b);
    const median = (name) => sorted(name)[rounds.length >> 1];
    const stall = server.takeStallMs && { stallMs: sorted('stallMs').at(-1) };
    return { cpuMs: median('cpuMs'), elapsedMs: median('elapsedMs'), ...stall };
  } finally {
    await endEverything();
  }
}

if (positionals.length !== 1) throw new Error('pass the path of a Consul binary');
endOnSignals();
const rollcall = await measure(await startRollcall());
const consul = await measure(await spawnConsul(makeTempDir(), positionals[0]));
const ratio = rollcall.cpuMs / consul.cpuMs;
console.table({ rollcall, consul });
console.log(`CPU time: ${ratio.toFixed(3)} × Consul's (goal: at most ${CPU_RATIO_MAX})`);
console.log(`longest stall: ${rollcall.stallMs} ms (goal: at most ${STALL_MS_MAX} ms)`);
process.exitCode = ratio <= CPU_RATIO_MAX && rollcall.stallMs <= STALL_MS_MAX ? 0 : 1;
