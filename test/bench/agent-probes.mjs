/**
 * Benchmarks an agent with default probes beside Consul's agent with HTTP checks at the same
 * interval, in turn. Each is a client of its own cluster, and checks the ports of one HAProxy.
 * Reports the agent's CPU time and memory once all instances pass. Needs consul and haproxy.
 * Usage: node test/bench/agent-probes.mjs [--probes 100,1000] [--seconds 20] [--only rollcall]
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connect } from 'rollcall';
import { DEFAULT_PROBE_INTERVAL_MS } from '../../dist/common/health/limits.js';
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
import { consulVersion } from './systems/consul.mjs';
import { cpuSeconds, residentMb } from './usage.mjs';

const COMMAND = fileURLToPath(new URL('../../dist/command/main.js', import.meta.url));
const START_TIMEOUT_MS = 120_000;
/** The time after the last instance passes, in which an agent finishes its writes. */
const WARM_UP_MS = 10_000;

const { values } = parseArgs({
  options: {
    probes: { type: 'string', default: '100,1000' },
    seconds: { type: 'string', default: '20' },
    only: { type: 'string' },
  },
});
const seconds = Number(values.seconds);

function writeConfig(dir, name, config) {
  writeFileSync(join(dir, name), typeof config === 'string' ? config : JSON.stringify(config));
  return join(dir, name);
}

/** Returns the ports, and a function that reads how many connections they have accepted. */
async function startServers(dir, count) {
  const [statsPort, ...ports] = await freePorts(count + 1);
  const config = `global
  nbthread 1
  maxconn 2000
defaults
  mode http
  timeout client 60s
frontend stats
  bind 127.0.0.1:${statsPort}
  stats enable
  stats uri /
frontend servers
${ports.map((port) => `  bind 127.0.0.1:${port}\n`).join('')}  http-request return status 200
`;
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
  const child = start('haproxy', ['-db', '-f', writeConfig(dir, 'haproxy.cfg', config)], { env });
  const countConnections = async () => {
    const text = await (await fetch(`http://127.0.0.1:${statsPort}/;csv`)).text();
    const [names, ...rows] = text.split('\n').map((line) => line.split(','));
    return Number(rows.find(([name]) => name === 'servers')[names.indexOf('conn_tot')]);
  };
  const isListening = async () => (await countConnections().catch(() => -1)) >= 0;
  await until(isListening, 'HAProxy listens');
  return { child, ports, countConnections };
}

async function startRollcall(dir, ports) {
  const cluster = await startCluster();
  const client = connect(cluster.endpoints);
  const services = join(dir, 'services');
  mkdirSync(services);
  const entries = ports.map((port) => ({ service: 'web', port }));
  writeConfig(services, 'web.yaml', entries);
  const args = [
    ...`agent --services ${services} --data-dir ${join(dir, 'agent')} --address 127.0.0.1`.split(
      ' ',
    ),
    ...['proxy', 'consul', 'dns', 'xds', 'http'].flatMap((api) => [`--${api}-port`, 'off']),
  ];
  const env = { ...process.env, ROLLCALL_ENDPOINTS: cluster.endpoints };
  const agent = start(process.execPath, [COMMAND, ...args], { env });
  return {
    agent,
    countPassing: async () =>
      (await client.instances('web')).instances.filter((it) => it.state === 'UP' && !it.suspect)
        .length,
    stop: async () => {
      await end(agent, 'SIGTERM');
      await client.close();
      await cluster.stop();
    },
  };
}

async function startConsul(dir, ports) {
  const [http, rpc, serverSerf, agentSerf] = await freePorts(4);
  const run = (name, ownPorts, config) => {
    const file = writeConfig(dir, `${name}.json`, {
      ...config,
      node_name: name,
      data_dir: join(dir, name),
      bind_addr: '127.0.0.1',
      disable_update_check: true,
      log_level: 'warn',
      ports: { http: -1, dns: -1, grpc: -1, serf_wan: -1, server: rpc, ...ownPorts },
    });
    return start('consul', ['agent', `-config-file=${file}`]);
  };
  const [interval, timeout] = [`${DEFAULT_PROBE_INTERVAL_MS}ms`, '10s'];
  const services = ports.map((port) => {
    const check = { http: `http://127.0.0.1:${port}/`, interval, timeout };
    return { name: 'web', id: `web-${port}`, port, check };
  });
  const server = run('server', { http, serf_lan: serverSerf }, { server: true, bootstrap: true });
  const joining = { retry_join: [`127.0.0.1:${serverSerf}`], retry_interval: '1s' };
  const agent = run('agent', { serf_lan: agentSerf }, { ...joining, services });
  const url = `http://127.0.0.1:${http}/v1/health/service/web?passing`;
  return {
    agent,
    countPassing: async () => (await (await fetch(url)).json()).length,
    stop: () => Promise.all([end(agent), end(server)]),
  };
}

async function measure(startSystem, count) {
  const dir = makeTempDir();
  const servers = await startServers(dir, count);
  const { agent, countPassing, stop } = await startSystem(dir, servers.ports);
  try {
    const allPass = async () => (await countPassing().catch(() => 0)) === count;
    await until(() => sleep(1_000).then(allPass), 'all instances pass', START_TIMEOUT_MS);
    await sleep(WARM_UP_MS);
    const [cpuBefore, probesBefore] = [cpuSeconds(agent.pid), await servers.countConnections()];
    await sleep(seconds * 1_000);
    const cpu = cpuSeconds(agent.pid) - cpuBefore;
    const probes = (await servers.countConnections()) - probesBefore;
    if (!(await allPass())) throw new Error(`an instance has failed: ${agent.errorText}`);
    return {
      cores: Number((cpu / seconds).toFixed(3)),
      'probes per second': Math.round(probes / seconds),
      'µs per probe': Math.round((cpu / probes) * 1e6),
      MB: Math.round(residentMb(agent.pid)),
    };
  } finally {
    await stop();
    await end(servers.child);
  }
}

endOnSignals();
const systems = Object.entries({ rollcall: startRollcall, consul: startConsul }).filter(
  ([name]) => name === (values.only ?? name),
);
const results = {};
try {
  if (values.only !== 'rollcall') console.log(`Consul ${consulVersion()}`);
  for (const count of values.probes.split(',').map(Number))
    for (const [name, startSystem] of systems)
      results[`${name}, ${count}`] = await measure(startSystem, count);
} finally {
  console.table(results);
  await endEverything();
}
