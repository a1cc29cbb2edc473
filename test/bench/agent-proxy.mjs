/**
 * Benchmarks the agent's HTTP proxy beside Caddy and HAProxy, in turn, in front of the same two
 * backends. Reports medians of several rounds: requests per CPU second of the proxy with 32
 * connections, and the latency that it adds with one connection. Needs caddy, haproxy and wrk.
 * Usage: node test/bench/agent-proxy.mjs [--rounds 3] [--seconds 10]
 */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { connect } from 'rollcall';
import { startCluster } from '../../docs/examples/rolling-restart/children.mjs';
import {
  end,
  endEverything,
  endOnSignals,
  freePorts,
  makeTempDir,
  start,
  until,
} from './processes.mjs';
import { cpuSeconds, residentMb } from './usage.mjs';

const COMMAND = fileURLToPath(new URL('../../dist/command/main.js', import.meta.url));
const HOST = 'web.localhost';
const CONNECTIONS = 32;
/** The number of requests before the measurement, after which the JIT compiler has finished. */
const WARM_UP_REQUESTS = 30_000;
const MICROSECONDS = { us: 1, ms: 1e3, s: 1e6 };
const HAPROXY_DEFAULTS = `global
  nbthread 1
  maxconn 1000
defaults
  mode http
  timeout connect 2s
  timeout client 60s
  timeout server 60s
`;

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '3' }, seconds: { type: 'string', default: '10' } },
});
const [rounds, seconds] = [Number(values.rounds), Number(values.seconds)];
const dir = makeTempDir();

function writeConfig(name, text) {
  writeFileSync(join(dir, name), text);
  return join(dir, name);
}

function startHaproxy(name, lines) {
  const config = `${HAPROXY_DEFAULTS}listen ${name}\n${lines.map((line) => `  ${line}\n`).join('')}`;
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
  return start('haproxy', ['-db', '-f', writeConfig(`${name}.cfg`, config)], { env });
}

const PROXIES = {
  'rollcall agent': ({ port, endpoints }) => {
    const disabled = ['consul', 'dns', 'xds', 'http'].flatMap((api) => [`--${api}-port`, 'off']);
    const args = [
      'agent',
      '--data-dir',
      join(dir, 'agent'),
      '--proxy-port',
      `${port}`,
      ...disabled,
    ];
    const env = { ...process.env, ROLLCALL_ENDPOINTS: endpoints };
    return start(process.execPath, [COMMAND, ...args], { env });
  },
  Caddy: ({ port, backends }) => {
    const upstreams = backends.map((backend) => ({ dial: `127.0.0.1:${backend}` }));
    const routes = [{ handle: [{ handler: 'reverse_proxy', upstreams }] }];
    const web = { listen: [`127.0.0.1:${port}`], automatic_https: { disable: true }, routes };
    const config = { admin: { disabled: true }, apps: { http: { servers: { web } } } };
    const env = { ...process.env, XDG_CONFIG_HOME: dir, XDG_DATA_HOME: dir };
    const path = writeConfig('caddy.json', JSON.stringify(config));
    return start('caddy', ['run', '--config', path], { env });
  },
  HAProxy: ({ port, backends }) =>
    startHaproxy('proxy', [
      `bind 127.0.0.1:${port}`,
      ...backends.map((backend) => `server s${backend} 127.0.0.1:${backend}`),
    ]),
};

async function waitUntilServing(child, port) {
  const isServing = () =>
    new Promise((resolve) => {
      const options = { host: '127.0.0.1', port, headers: { host: HOST }, agent: false };
      get(options, (response) => resolve(response.resume().statusCode === 200)).on('error', () =>
        resolve(false),
      );
    });
  const exit = child.ended.then(() => {
    throw new Error(`${child.spawnfile} exited: ${child.errorText}`);
  });
  await Promise.race([until(isServing, `a response on port ${port}`), exit]);
}

/** Runs wrk, and throws if any request failed. Latencies are in microseconds. */
async function runWrk(port, connections, duration) {
  const args = ['-t1', `-c${connections}`, `-d${duration}s`, '--latency', '-H', `Host: ${HOST}`];
  const { stdout } = await promisify(execFile)('wrk', [...args, `http://127.0.0.1:${port}/`]);
  if (/Non-2xx|Socket errors/.test(stdout)) throw new Error(`requests failed:\n${stdout}`);
  const readPercentile = (percent) => {
    const [, value, unit] = new RegExp(`^\\s+${percent}%\\s+([\\d.]+)(\\w+)`, 'm').exec(stdout);
    return Number(value) * MICROSECONDS[unit];
  };
  const requests = Number(/(\d+) requests in/.exec(stdout)[1]);
  return { requests, p50: readPercentile(50), p99: readPercentile(99) };
}

async function measure(startProxy, setup) {
  const [port] = await freePorts(1);
  const child = startProxy({ ...setup, port });
  await waitUntilServing(child, port);
  const shortSeconds = Math.ceil(seconds / 2);
  for (let sent = 0; sent < WARM_UP_REQUESTS;)
    sent += (await runWrk(port, CONNECTIONS, 1)).requests;
  const cpuBefore = cpuSeconds(child.pid);
  const { requests } = await runWrk(port, CONNECTIONS, seconds);
  const cpu = cpuSeconds(child.pid) - cpuBefore;
  const memory = residentMb(child.pid);
  const direct = await runWrk(setup.backends[0], 1, shortSeconds);
  const proxied = await runWrk(port, 1, shortSeconds);
  await end(child, 'SIGTERM');
  return {
    'requests per CPU second': requests / cpu,
    'requests per second': requests / seconds,
    'added p50 (µs)': proxied.p50 - direct.p50,
    'added p99 (µs)': proxied.p99 - direct.p99,
    'MB under load': memory,
  };
}

function getMedians(results) {
  const getMedian = (key) =>
    results.map((result) => result[key]).sort((a, b) => a - b)[results.length >> 1];
  return Object.fromEntries(
    Object.keys(results[0]).map((key) => [key, Math.round(getMedian(key))]),
  );
}

endOnSignals();
const cluster = await startCluster();
const client = connect(cluster.endpoints);
try {
  const backends = await freePorts(2);
  const backend = startHaproxy('backend', [
    ...backends.map((port) => `bind 127.0.0.1:${port}`),
    `http-request return status 200 content-type text/plain string ${'x'.repeat(256)}`,
  ]);
  await waitUntilServing(backend, backends[0]);
  for (const port of backends)
    await client.register('web', { address: '127.0.0.1', port }, { signals: false });
  const results = Object.keys(PROXIES).map((name) => ({ name, list: [] }));
  for (let round = 0; round < rounds; round++)
    for (const { name, list } of results)
      list.push(await measure(PROXIES[name], { backends, endpoints: cluster.endpoints }));
  console.table(Object.fromEntries(results.map(({ name, list }) => [name, getMedians(list)])));
} finally {
  await client.close();
  await endEverything();
  await cluster.stop();
}
