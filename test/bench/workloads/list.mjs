/** Measures how often the Consul HTTP API lists a service of 20 instances per CPU second. */
import { start, until } from '../processes.mjs';

const INSTANCES = 20;
const CONNECTIONS = 50;
const PATH = '/v1/health/service/web?passing';

export const consulList = {
  name: 'consul-list',
  systems: ['rollcall', 'consul'],
  listeners: ['consul'],
  prepare: registerInstances,
  cases: () => [
    {
      label: `${INSTANCES} instances, requests per CPU second`,
      unit: '/s',
      better: 'higher',
      goal: '≥ 4 × Consul',
      run: measureRequests,
    },
  ],
};

async function registerInstances(system) {
  const url = `http://${(await system.leader()).consulAddress}`;
  for (let n = 1; n <= INSTANCES; n++) {
    const service = {
      ID: `web-${n}`,
      Name: 'web',
      Address: `10.1.0.${n}`,
      Port: 8080,
      Tags: ['v=1'],
    };
    const request = { method: 'PUT', body: JSON.stringify(service) };
    const response = await fetch(`${url}/v1/agent/service/register`, request);
    if (!response.ok) throw new Error(`cannot register an instance: ${await response.text()}`);
  }
  const isListed = async () => {
    const response = await fetch(`${url}${PATH}`);
    const instances = /** @type {unknown[]} */ (await response.json());
    return instances.length === INSTANCES;
  };
  await until(isListed, 'all instances are listed');
}

/** Sends requests to the leader, and divides their number by the leader's CPU time. */
async function measureRequests({ system, settings, metered }) {
  const { name, consulAddress } = await system.leader();
  await runWrk(consulAddress, settings.warmUpSeconds);
  const result = await metered(() => runWrk(consulAddress, settings.seconds));
  const { cpuSeconds } = result.costs.find((cost) => cost.name === name);
  return { ...result, value: result.requests / cpuSeconds };
}

async function runWrk(address, seconds) {
  const args = ['-t1', `-c${CONNECTIONS}`, `-d${Math.ceil(seconds)}s`, `http://${address}${PATH}`];
  const child = start('wrk', args, { stdio: ['ignore', 'pipe', 'pipe'] });
  const [chunks, { code }] = await Promise.all([child.stdout.toArray(), child.ended]);
  if (code === -1) throw new Error(`wrk cannot be run (Debian: wrk): ${child.errorText}`);
  const output = chunks.join('');
  if (code !== 0 || /Non-2xx|Socket errors/.test(output))
    throw new Error(`requests failed: ${output}${child.errorText}`);
  return { requests: Number(/(\d+) requests in/.exec(output)[1]) };
}
