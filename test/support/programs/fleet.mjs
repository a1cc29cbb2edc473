/**
 * Many HTTP servers in one process, each with a registration of its own. A server responds with
 * "<service>/<id>". The argument is a `FleetConfig` (../fleet.ts) as JSON. Prints the instances, with
 * their ports, once all are registered.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const { members, instances, timeoutMs, graceMs } = JSON.parse(process.argv[2]);
const heartbeatMs = Math.round(timeoutMs / 3);
const headers = { 'content-type': 'application/json' };

async function send(method, url, body) {
  const signal = AbortSignal.timeout(heartbeatMs);
  const response = await fetch(url, { method, headers, signal, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${url}: status ${response.status}: ${text}`);
}

/** Repeats `register` until it succeeds: on a busy machine the first attempts can time out. */
async function retry(register) {
  for (;;) {
    try {
      return await register();
    } catch (error) {
      process.stderr.write(`${error.message}\n`);
      await sleep(heartbeatMs);
    }
  }
}

/** Registers and then sends heartbeats. Registers again if the member rejects a heartbeat. */
async function keepAlive(register, heartbeat) {
  await retry(register);
  const beat = () => heartbeat().catch((error) => error.name !== 'TimeoutError' && register());
  setInterval(() => beat().catch(() => {}), heartbeatMs);
}

function registerWithConsul({ service, id, address, port, tags }, member, Check) {
  const body = { Name: service, ID: id, Address: address, Port: port, Meta: tags, Check };
  return send('PUT', `http://${member.consul}/v1/agent/service/register`, body);
}

const REGISTRARS = {
  sdk({ service, id, address, port, tags }) {
    const endpoints = members.map(({ grpc }) => grpc);
    const client = connect(endpoints, { learnMembers: false });
    const options = { id, sessionTimeoutMs: timeoutMs, graceMs };
    return retry(() =>
      client.register(service, { address, port, tags }, { ...options, signals: false }),
    );
  },
  eureka({ service, id, address, port, tags }, member) {
    const app = `http://${member.eureka}/eureka/apps/${service.toUpperCase()}`;
    const instance = {
      instanceId: id,
      hostName: address,
      ipAddr: address,
      status: 'UP',
      port: { $: port, '@enabled': 'true' },
      metadata: tags,
      leaseInfo: { durationInSecs: timeoutMs / 1_000 },
    };
    return keepAlive(
      () => send('POST', app, { instance }),
      () => send('PUT', `${app}/${id}`),
    );
  },
  'consul-ttl': (instance, member) =>
    keepAlive(
      () => registerWithConsul(instance, member, { TTL: `${timeoutMs}ms`, Status: 'passing' }),
      () => send('PUT', `http://${member.consul}/v1/agent/check/pass/service:${instance.id}`),
    ),
  'consul-http'(instance, member) {
    const HTTP = `http://${instance.address}:${instance.port}/`;
    const check = { HTTP, Interval: `${heartbeatMs}ms`, Timeout: `${heartbeatMs}ms` };
    return retry(() => registerWithConsul(instance, member, check));
  },
};

async function start(planned, index) {
  const { service, id, address, port = 0, via = 'sdk', delayMs = 0 } = planned;
  const server = createServer((_, response) => response.end(`${service}/${id}`));
  server.keepAliveTimeout = 0;
  await once(server.listen(port, address), 'listening');
  const instance = { ...planned, port: server.address().port };
  await sleep(delayMs);
  await REGISTRARS[via](instance, members[index % members.length]);
  return instance;
}

// A handler that exits without deregistering, as many applications have.
process.on('SIGTERM', () => process.exit(0));
console.log(JSON.stringify({ instances: await Promise.all(instances.map(start)) }));
