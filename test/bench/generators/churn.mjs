/** The deployer, the caller or the other readers of `churn`. */
import '../memory-probe.mjs';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { get } from 'node:http';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import protobuf from 'protobufjs';
import { until } from '../processes.mjs';
import { serveSteps } from './generator.mjs';
import { GrpcStream } from './grpc-stream.mjs';

const INSTANCES_PER_SERVICE = 3;
const INSTANCES_PER_CLIENT = 100;
const INSTANCES_PER_HOST = 10;
/** Consul, DNS and xDS clients each read one in this many of a server's services. */
const SAMPLE_INTERVAL = 20;
const POLL_INTERVAL_MS = 3_000;
const TIMEOUT_MS = 120_000;
const ADS_PATH = '/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources';
const EDS_TYPE = 'type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment';
const { root: XDS } = protobuf.parse(`syntax = "proto3";
  message Node { string id = 1; }
  message Request {
    string version = 1; Node node = 2; repeated string names = 3; string type = 4; string nonce = 5;
  }
  message Response { string version = 1; string nonce = 5; }`);

const listServices = (count) => Array.from({ length: count }, (_, i) => `s${i}`);
/** The clients of each deploy whose instances are registered, oldest first. */
const deploys = [];
/** The latest version that each event stream has delivered. */
const streams = [];
let views = [];

async function deploy({ sdk, endpoints, services, version }) {
  const { connect } = await import(sdk);
  const clients = [];
  const getClient = (i) => (clients[i] ??= connect(endpoints, { timeoutMs: TIMEOUT_MS }));
  const register = (service, i) => {
    const number = version * services + i;
    const host = Math.floor(number / INSTANCES_PER_HOST);
    const target = {
      address: `10.${host >> 16}.${(host >> 8) & 255}.${host & 255}`,
      port: 2000 + (number % INSTANCES_PER_HOST),
      host: `host-${host}`,
      tags: { version: `${version}` },
    };
    const checks =
      i % INSTANCES_PER_HOST === 0 ? [{ id: `ready-${number}`, status: 'passing' }] : [];
    const client = getClient(Math.floor(i / INSTANCES_PER_CLIENT));
    return client.register(service, target, {
      id: `i-${number}`,
      checks,
      signals: false,
      sessionTimeoutMs: 40_000,
    });
  };
  await Promise.all(listServices(services).map(register));
  if (deploys.push(clients) > INSTANCES_PER_SERVICE)
    await Promise.all(deploys.shift().map((client) => client.close()));
}

async function discover({ sdk, endpoint, services }) {
  // A move to another member would begin to fill that one's call statistics in the second half.
  const options = { timeoutMs: TIMEOUT_MS, learnMembers: false };
  const client = (await import(sdk)).connect(endpoint, options);
  views = await Promise.all(listServices(services).map((name) => client.discover(name).ready()));
}

/** Picks instances of every service, also by their version, and reports some calls as failed. */
async function call({ version }) {
  const tags = { version: `${version}` };
  for (const [i, view] of views.entries()) {
    const hasVersion = () => view.instances.some((it) => it.tags.version === tags.version);
    await until(hasVersion, `the caller has version ${version} of ${view.service}`, TIMEOUT_MS);
    view.acquire({ tags }).report('ok', 1);
    view.acquire().report((i + version) % 50 === 0 ? 'error' : 'ok', 1);
  }
}

async function request(url) {
  const options = { headers: { accept: 'application/json' } };
  const [response] = await once(get(`http://${url}`, options), 'response');
  if (response.statusCode !== 200) throw new Error(`${url} returned ${response.statusCode}`);
  return response;
}

async function read(url) {
  const response = await request(url);
  await once(response.resume(), 'end');
  return response.headers;
}

async function openEventStream(address, service) {
  const stream = { version: 0 };
  streams.push(stream);
  const input = await request(`${address}/api/v1/services/${service}?watch=true`);
  createInterface({ input }).on('line', (line) => {
    for (const [, version] of line.matchAll(/"version":"(\d+)"/g))
      stream.version = Math.max(stream.version, Number(version));
  });
}

/**
 * Reconnects as real clients do. A member closes its xDS connections after 3 s without a leader,
 * which happens on a saturated machine. The first stream must deliver a response.
 */
function openXdsStream(address, names, hasResponded = false) {
  const send = (acknowledged) => {
    const message = { ...acknowledged, node: { id: 'churn' }, names, type: EDS_TYPE };
    stream.send(XDS.lookupType('Request').encode(message).finish());
  };
  const stream = new GrpcStream(address, ADS_PATH, {
    onMessage: (bytes) => {
      hasResponded = true;
      send(XDS.lookupType('Response').decode(bytes));
    },
    onClose: () => {
      if (!hasResponded) throw new Error(`the xDS stream to ${address} ended without a response`);
      setTimeout(openXdsStream, POLL_INTERVAL_MS, address, names, true);
    },
  });
  send({});
}

/** Passes each result to the next read. Only the first must succeed, as the machine is saturated. */
async function poll(readNext) {
  let result = await readNext();
  const repeat = async () => {
    for (; ; await sleep(POLL_INTERVAL_MS)) result = await readNext(result).catch(() => result);
  };
  void repeat();
}

async function startReadersOf(server, services) {
  for (const service of services) await openEventStream(server.http, service);
  const sample = services.filter((_, i) => i % SAMPLE_INTERVAL === 0);
  const resolver = new Resolver();
  resolver.setServers([server.dnsAddress]);
  const block = (path) =>
    poll((last) =>
      read(`${server.consulAddress}/v1/${path}?index=${last?.['x-consul-index'] ?? 0}`),
    );
  for (const service of sample) {
    await block(`health/service/${service}`);
    await poll(() => resolver.resolveSrv(`_${service}._tcp.rollcall.internal`));
  }
  openXdsStream(server.xdsAddress, sample);
  await block('catalog/services');
}

/** The members divide the services among them, and the agent, which is last, serves all. */
async function startReaders({ servers, services }) {
  const [names, agent] = [listServices(services), servers.pop()];
  await startReadersOf(agent, names);
  for (const [index, member] of servers.entries())
    await startReadersOf(
      member,
      names.filter((_, i) => i % servers.length === index),
    );
  await poll(() => read(`${servers.at(-1).eurekaAddress}/eureka/apps/delta`));
}

async function waitForStreams({ version }) {
  const hasVersion = () => streams.every((stream) => stream.version === version);
  await until(hasVersion, `all event streams have version ${version}`, TIMEOUT_MS);
}

serveSteps({ deploy, discover, call, startReaders, waitForStreams });
