/**
 * The simulated servers of a benchmark and the operations that it runs on them, using the SDK
 * against a real cluster. Like a real process, each server has its own client, connection and
 * session.
 */

import { type AddressInfo, createServer, connect as openSocket, type Socket } from 'node:net';
import {
  type Client,
  connect,
  type InstanceEvent,
  type Registration,
} from '../../../client/index.js';
import { servicePath } from '../../../common/codec/instance.js';
import { parseHostPort } from '../../../common/lib/net/address.js';
import { RollcallError } from '../../../common/model/errors.js';
import { SILENT_LOGGER } from '../../command-deps.js';
import type { OperationName, Scenario } from './scenario.js';

export interface FleetConfig {
  readonly endpoints: readonly string[];
  /** Prefix of all service names and node paths that the benchmark creates. */
  readonly prefix: string;
  readonly scenario: Scenario;
}

interface Server {
  readonly client: Client;
  readonly registration: Registration;
}

const NODES_MAX = 100;
/**
 * Maximum total size of the nodes that the benchmark creates. It is small because the benchmark
 * measures requests, not storage capacity.
 */
const BYTES_MAX = 10 * 1024 * 1024;
/** Number of servers started concurrently, to avoid a connection storm at startup. */
const START_CONCURRENCY = 20;
/**
 * The shortest grace period that the cluster allows, so that a crashed server is deregistered
 * quickly.
 */
const GRACE_MS = 250;
/**
 * How long the benchmark waits for a subscriber to be notified of a simulated crash. It is far
 * above any expected latency.
 */
const CRASH_MS_MAX = 10_000;
const LABEL = 'rollcall bench';

export class Fleet {
  readonly #operations: Readonly<Record<OperationName, () => Promise<unknown>>>;
  readonly #inFlight = new Set<Promise<unknown>>();
  /** Aborted when the simulated servers are shut down. */
  readonly #closeController = new AbortController();
  readonly #config: FleetConfig;
  readonly #servers: Server[] = [];
  readonly #data: Uint8Array;
  #roundRobinIndex = 0;
  #nextServerId = 0;

  private constructor(config: FleetConfig) {
    this.#config = config;
    this.#data = Buffer.alloc(config.scenario.bytes, 'x');
    this.#operations = {
      get: () => this.#nextClient.get(this.#nodePath),
      set: () => this.#nextClient.set(this.#nodePath, this.#data),
      list: () => this.#nextClient.instances(this.#service),
      subscribe: () => this.#subscribe(),
      boot: () => this.#boot(),
      deploy: () => this.#deploy(),
      crash: () => this.#crash(),
    };
  }

  static async open(config: FleetConfig): Promise<Fleet> {
    const fleet = new Fleet(config);
    try {
      await fleet.#populate();
    } catch (error) {
      await fleet.close();
      throw error;
    }
    return fleet;
  }

  async #populate(): Promise<void> {
    const { services, instances } = this.#config.scenario;
    for (let remaining = services * instances; remaining > 0; remaining -= START_CONCURRENCY) {
      const count = Math.min(remaining, START_CONCURRENCY);
      const startResults = await Promise.allSettled(
        Array.from({ length: count }, () => this.#startServer()),
      );
      for (const result of startResults)
        if (result.status === 'fulfilled') this.#servers.push(result.value);
      for (const result of startResults) if (result.status === 'rejected') throw result.reason;
    }
    const client = this.#nextClient;
    await client.create(this.#parentPath, '');
    for (let i = 0; i < this.#nodeCount; i++)
      await client.create(`${this.#parentPath}/${i}`, this.#data);
  }

  get closeSignal(): AbortSignal {
    return this.#closeController.signal;
  }

  async run(name: OperationName): Promise<void> {
    this.closeSignal.throwIfAborted();
    const operation = this.#operations[name]();
    this.#inFlight.add(operation);
    await operation.finally(() => this.#inFlight.delete(operation));
  }

  /**
   * Deregisters all servers and deletes all nodes that the fleet created, including those of
   * in-flight operations.
   */
  async close(): Promise<void> {
    this.#closeController.abort();
    await Promise.allSettled(this.#inFlight);
    const [cleanupServer, ...otherServers] = this.#servers.splice(0);
    await Promise.all(otherServers.map(({ client }) => client.close()));
    if (cleanupServer === undefined) return;
    await cleanupServer.registration.close();
    // Delete the services too. After many simultaneous crashes, the cluster keeps listing the
    // crashed instances as possibly alive (self-preservation), unless their service has been
    // deleted.
    const paths = [this.#parentPath, ...this.#services.map(servicePath)];
    await Promise.allSettled(
      paths.map((path) => cleanupServer.client.delete(path, { recursive: true })),
    );
    await cleanupServer.client.close();
  }

  get #parentPath(): string {
    return `/${this.#config.prefix}`;
  }

  get #nodePath(): string {
    return `${this.#parentPath}/${this.#roundRobinIndex % this.#nodeCount}`;
  }

  get #nodeCount(): number {
    return Math.max(1, Math.min(NODES_MAX, Math.floor(BYTES_MAX / this.#data.length)));
  }

  get #services(): string[] {
    const { prefix, scenario } = this.#config;
    return Array.from({ length: scenario.services }, (_, i) => `${prefix}-${i}`);
  }

  get #service(): string {
    return `${this.#config.prefix}-${this.#roundRobinIndex % this.#config.scenario.services}`;
  }

  /** Returns the client of the next server, in round-robin order. */
  get #nextClient(): Client {
    const server = this.#servers[this.#roundRobinIndex++ % this.#servers.length];
    if (server === undefined) throw new RollcallError('NO_INSTANCE', 'no simulated server is left');
    return server.client;
  }

  async #startServer(endpoints = this.#config.endpoints): Promise<Server> {
    const id = `s${this.#nextServerId}`;
    const service = `${this.#config.prefix}-${this.#nextServerId % this.#config.scenario.services}`;
    const client = connect(endpoints, {
      label: LABEL,
      learnMembers: false,
      inspectOnly: true,
      logger: SILENT_LOGGER,
    });
    this.#nextServerId++;
    try {
      const target = { port: 9, address: '127.0.0.1' };
      const registration = await client.register(service, target, {
        id,
        graceMs: GRACE_MS,
        signals: false,
      });
      return { client, registration };
    } catch (error) {
      void client.close();
      throw error;
    }
  }

  async #subscribe(): Promise<void> {
    await using view = this.#nextClient.discover(this.#service);
    await view.ready({ min: 0 });
  }

  /**
   * Simulates a server start: starts a server, and closes it once it has registered, so that the
   * number of simulated servers stays constant.
   */
  async #boot(): Promise<void> {
    const { client } = await this.#startServer();
    void client.close();
  }

  async #deploy(): Promise<void> {
    const oldServer = this.#servers.shift();
    if (oldServer === undefined)
      throw new RollcallError('NO_INSTANCE', 'all simulated servers are already being replaced');
    try {
      this.#servers.push(await this.#startServer());
    } catch (error) {
      this.#servers.push(oldServer);
      throw error;
    }
    await oldServer.client.close();
  }

  /**
   * Starts a server, drops its connection as soon as a subscriber has seen it, and waits until the
   * subscriber is notified of the crash.
   */
  async #crash(): Promise<void> {
    const { endpoints } = this.#config;
    const proxy = await startTcpProxy(endpoints[this.#nextServerId % endpoints.length]!);
    const victim = await this.#startServer([proxy.endpoint]).catch((error) => {
      proxy.disconnect();
      throw error;
    });
    const { service, id } = victim.registration;
    const signal = AbortSignal.any([this.closeSignal, AbortSignal.timeout(CRASH_MS_MAX)]);
    try {
      for await (const event of this.#nextClient.watchInstances(service, { signal })) {
        if (showsInstanceGone(event, id)) return;
        if (showsInstancePresent(event, id)) proxy.disconnect();
      }
    } finally {
      proxy.disconnect();
      void victim.client.close();
    }
  }
}

/**
 * Returns whether the event removes the instance or marks it as suspect. Either means that the
 * cluster has detected the crash.
 */
function showsInstanceGone(event: InstanceEvent, id: string): boolean {
  if (event.type === 'leave') return event.instance.id === id;
  return event.type === 'change' && event.instance.id === id && event.instance.suspect === true;
}

function showsInstancePresent(event: InstanceEvent, id: string): boolean {
  if (event.type === 'snapshot') return event.instances.some((instance) => instance.id === id);
  return event.type === 'join' && event.instance.id === id;
}

const HOST = '127.0.0.1';

/**
 * Starts a TCP proxy to a member. Disconnecting the proxy looks to the member like a crash of the
 * client's machine.
 */
async function startTcpProxy(target: string) {
  const sockets = new Set<Socket>();
  const server = createServer((downstream) => {
    const upstream = openSocket(parseHostPort(target)!);
    for (const [sourceSocket, destinationSocket] of [
      [downstream, upstream],
      [upstream, downstream],
    ] as const) {
      sockets.add(sourceSocket);
      sourceSocket.on('error', () => destinationSocket.destroy());
      sourceSocket.on('close', () => sockets.delete(sourceSocket));
      sourceSocket.pipe(destinationSocket);
    }
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject).listen(0, HOST, resolve);
  });
  return {
    endpoint: `${HOST}:${(server.address() as AddressInfo).port}`,
    /** Closes all connections immediately and stops accepting new ones. */
    disconnect: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
