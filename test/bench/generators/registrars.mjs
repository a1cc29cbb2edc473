/**
 * Load generator of clients that register instances and then stay connected. Each has its own
 * connection and a session (etcd: a lease) of 10 s, with its library's default heartbeats.
 */
import { Socket } from 'node:net';
import { ownCpu, serveSteps } from './generator.mjs';

/** Number of clients that connect and register at the same time. */
const CONCURRENCY = 16;
/** Number of registrations that each client has in flight. */
const BATCH_SIZE = 50;
const TIMEOUT_MS = 60_000;
const LEASE_SECONDS = 10;

/** Each opener connects one client, and returns a function that registers an instance with it. */
const OPENERS = { sdk: openSdk, etcd3: openEtcd3, light: openLight };

const lightClients = [];
let lostCount = 0;
let connectionCount = 0;

// Count at the socket, which is the same for every library and excludes other processes.
const connectSocket = Socket.prototype.connect;
Socket.prototype.connect = function (...args) {
  this.once('connect', () => connectionCount++);
  return connectSocket.apply(this, args);
};

async function openSdk({ sdk, endpoints, discover = 0, credentials }, number) {
  /** @type {typeof import('../../../dist/client/index.js')} */
  const { connect } = await import(sdk);
  const client = connect(endpoints, {
    timeoutMs: TIMEOUT_MS,
    ...credentials?.[number % credentials.length],
  });
  for (let i = 0; i < discover; i++) await client.discover(`upstream-${i}`).ready({ min: 0 });
  return ({ service, id, address, port, tags }) =>
    client.register(service, { address, port }, { id, tags, signals: false });
}

async function openEtcd3({ endpoints, discover = 0 }, number) {
  const { Etcd3 } = await import('etcd3');
  // Without this option, all clients in a process share one connection.
  const grpcOptions = { 'grpc.use_local_subchannel_pool': 1 };
  // gRPC uses the first address of this list that works.
  const addresses = endpoints.map((_, i) => endpoints[(number + i) % endpoints.length]);
  const client = new Etcd3({ hosts: `ipv4:${addresses.join()}`, grpcOptions });
  for (let i = 0; i < discover; i++) {
    const watcher = await client.watch().prefix(`/services/upstream-${i}/`).create();
    watcher.on('error', () => {});
  }
  const lease = client.lease(LEASE_SECONDS).on('lost', () => lostCount++);
  await lease.grant();
  return (instance) =>
    lease
      .put(`/services/${instance.service}/${instance.id}`)
      .value(JSON.stringify(instance))
      .exec();
}

async function openLight({ endpoints }, number) {
  const { SessionClient } = await import('./session-client.mjs');
  const client = new SessionClient(endpoints, number % endpoints.length);
  lightClients.push({ client, firstMember: client.member });
  await client.connect();
  return (instance) => client.register(instance);
}

/** Registers `perClient` instances for each of the clients numbered from `first` up to `end`. */
async function open({ kind, first, end, perClient, services, concurrency, ...target }) {
  const cpu = ownCpu();
  const numbers = Array.from({ length: end - first }, (_, i) => first + i);
  await forEachConcurrently(numbers, concurrency ?? CONCURRENCY, async (number) => {
    const register = await OPENERS[kind](target, number);
    const registerOne = (i) =>
      register({
        service: `service-${(number * perClient + i) % services}`,
        id: `i-${number}-${i}`,
        address: `10.${number >> 8}.${number & 255}.1`,
        port: 1024 + i,
        tags: { version: '7' },
      });
    for (let done = 0; done < perClient; done += BATCH_SIZE) {
      const length = Math.min(BATCH_SIZE, perClient - done);
      await Promise.all(Array.from({ length }, (_, i) => registerOne(done + i)));
    }
  });
  return { generatorCpu: cpu() };
}

async function forEachConcurrently(items, concurrency, visit) {
  const remaining = items.values();
  const visitRemaining = async () => {
    for (const item of remaining) await visit(item);
  };
  await Promise.all(Array.from({ length: concurrency }, visitRemaining));
}

/**
 * Counts the lost sessions and leases, the light clients that are not attached and registered, the
 * instances that were no longer listed when they registered again, and the connections made.
 */
function count() {
  const sum = (select) => lightClients.reduce((total, { client }) => total + select(client), 0);
  return {
    lost: lostCount + sum((client) => client.lostCount),
    detached: sum((client) => (client.isSettled ? 0 : 1)),
    removed: sum((client) => client.removedCount),
    connections: connectionCount,
  };
}

/** Moves the light clients back to their first member, as the SDK's rebalancing does over time. */
async function rebalance() {
  await forEachConcurrently(lightClients, CONCURRENCY, async ({ client, firstMember }) => {
    if (client.isAttached && client.member !== firstMember) await client.connect(firstMember);
  });
}

serveSteps({ open, count, rebalance });
