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
import { servicePath } from '../../../codec/instance.js';
import { parseHostPort } from '../../../lib/net/address.js';
import { RollcallError } from '../../../model/errors.js';
import type { OperationName, Scenario } from './scenario.js';

export interface FleetPlan {
  readonly endpoints: readonly string[];
  /** Prefix of all service names and node paths that the fleet creates. */
  readonly prefix: string;
  readonly scenario: Scenario;
}

interface Server {
  readonly client: Client;
  readonly registration: Registration;
}

const NODES_MAX = 100;
/**
 * Maximum total data in the fleet's nodes. The benchmark measures requests, not storage capacity.
 */
const BYTES_MAX = 10 * 1024 * 1024;
/** Number of servers started concurrently, to avoid a connection storm at startup. */
const STARTS_AT_ONCE = 20;
/**
 * The shortest grace period that the cluster allows, so that a crashed server is deregistered
 * quickly.
 */
const GRACE_MS = 250;
/** Timeout for a subscriber to be notified of a crash. Far above any latency worth reporting. */
const CRASH_MS_MAX = 10_000;
const LABEL = 'rollcall bench';

export class Fleet {
  readonly #operations: Readonly<Record<OperationName, () => Promise<unknown>>>;
  readonly #underWay = new Set<Promise<unknown>>();
  /** Aborted when the fleet closes. */
  readonly #over = new AbortController();
  readonly #plan: FleetPlan;
  readonly #servers: Server[] = [];
  readonly #data: Uint8Array;
  #turn = 0;
  #named = 0;

  private constructor(plan: FleetPlan) {
    this.#plan = plan;
    this.#data = Buffer.alloc(plan.scenario.bytes, 'x');
    this.#operations = {
      get: () => this.#client.get(this.#node),
      set: () => this.#client.set(this.#node, this.#data),
      list: () => this.#client.instances(this.#service),
      subscribe: () => this.#subscribe(),
      boot: () => this.#boot(),
      deploy: () => this.#deploy(),
      crash: () => this.#crash(),
    };
  }

  static async open(plan: FleetPlan): Promise<Fleet> {
    const fleet = new Fleet(plan);
    try {
      await fleet.#fill();
    } catch (error) {
      await fleet.close();
      throw error;
    }
    return fleet;
  }

  async #fill(): Promise<void> {
    const { services, instances } = this.#plan.scenario;
    for (let left = services * instances; left > 0; left -= STARTS_AT_ONCE) {
      const count = Math.min(left, STARTS_AT_ONCE);
      const started = await Promise.allSettled(Array.from({ length: count }, () => this.#start()));
      for (const one of started) if (one.status === 'fulfilled') this.#servers.push(one.value);
      for (const one of started) if (one.status === 'rejected') throw one.reason;
    }
    const client = this.#client;
    await client.create(this.#parent, '');
    for (let i = 0; i < this.#nodes; i++) await client.create(`${this.#parent}/${i}`, this.#data);
  }

  get over(): AbortSignal {
    return this.#over.signal;
  }

  async run(name: OperationName): Promise<void> {
    this.over.throwIfAborted();
    const done = this.#operations[name]();
    this.#underWay.add(done);
    await done.finally(() => this.#underWay.delete(done));
  }

  /**
   * Deregisters all servers and deletes all nodes that the fleet created, including those of
   * in-flight operations.
   */
  async close(): Promise<void> {
    this.#over.abort();
    await Promise.allSettled(this.#underWay);
    const [last, ...others] = this.#servers.splice(0);
    await Promise.all(others.map(({ client }) => client.close()));
    if (last === undefined) return;
    await last.registration.close();
    // Delete the services too. After many simultaneous crashes, self-preservation retains the
    // instances and reinstates removed ones, unless their service has been deleted.
    const paths = [this.#parent, ...this.#services.map(servicePath)];
    await Promise.allSettled(paths.map((path) => last.client.delete(path, { recursive: true })));
    await last.client.close();
  }

  get #parent(): string {
    return `/${this.#plan.prefix}`;
  }

  get #node(): string {
    return `${this.#parent}/${this.#turn % this.#nodes}`;
  }

  get #nodes(): number {
    return Math.max(1, Math.min(NODES_MAX, Math.floor(BYTES_MAX / this.#data.length)));
  }

  get #services(): string[] {
    const { prefix, scenario } = this.#plan;
    return Array.from({ length: scenario.services }, (_, i) => `${prefix}-${i}`);
  }

  get #service(): string {
    return `${this.#plan.prefix}-${this.#turn % this.#plan.scenario.services}`;
  }

  /** Returns the client of the next server, in round-robin order. */
  get #client(): Client {
    const server = this.#servers[this.#turn++ % this.#servers.length];
    if (server === undefined) throw new RollcallError('NO_INSTANCE', 'no simulated server is left');
    return server.client;
  }

  async #start(endpoints = this.#plan.endpoints): Promise<Server> {
    const id = `s${this.#named}`;
    const service = `${this.#plan.prefix}-${this.#named % this.#plan.scenario.services}`;
    const client = connect(endpoints, { label: LABEL, learnMembers: false });
    this.#named++;
    try {
      const target = { port: 9, address: '127.0.0.1' };
      const registration = await client.register(service, target, { id, graceMs: GRACE_MS });
      return { client, registration };
    } catch (error) {
      void client.close();
      throw error;
    }
  }

  async #subscribe(): Promise<void> {
    await using view = this.#client.discover(this.#service);
    await view.ready({ min: 0 });
  }

  /**
   * Starts a server and closes it once it has registered. A real server would keep running, but the
   * fleet must not grow.
   */
  async #boot(): Promise<void> {
    const { client } = await this.#start();
    void client.close();
  }

  async #deploy(): Promise<void> {
    const former = this.#servers.shift();
    if (former === undefined) throw new RollcallError('NO_INSTANCE', 'all simulated servers are already being replaced');
    try {
      this.#servers.push(await this.#start());
    } catch (error) {
      this.#servers.push(former);
      throw error;
    }
    await former.client.close();
  }

  /**
   * Starts a server, drops its connection as soon as a subscriber has seen it, and waits until the
   * subscriber is notified of the crash.
   */
  async #crash(): Promise<void> {
    const { endpoints } = this.#plan;
    const relay = await openRelay(endpoints[this.#named % endpoints.length]!);
    const doomed = await this.#start([relay.endpoint]).catch((error) => {
      relay.cut();
      throw error;
    });
    const { service, id } = doomed.registration;
    const signal = AbortSignal.any([this.over, AbortSignal.timeout(CRASH_MS_MAX)]);
    try {
      for await (const event of this.#client.watchInstances(service, { signal })) {
        if (isGone(event, id)) return;
        if (isThere(event, id)) relay.cut();
      }
    } finally {
      relay.cut();
      void doomed.client.close();
    }
  }
}

/**
 * Returns whether the event removes the instance or marks it as suspect. Either means that the
 * cluster has detected the crash.
 */
function isGone(event: InstanceEvent, id: string): boolean {
  if (event.type === 'leave') return event.instance.id === id;
  return event.type === 'change' && event.instance.id === id && event.instance.suspect === true;
}

function isThere(event: InstanceEvent, id: string): boolean {
  if (event.type === 'snapshot') return event.instances.some((instance) => instance.id === id);
  return event.type === 'join' && event.instance.id === id;
}

const HOST = '127.0.0.1';

/**
 * Starts a TCP proxy to a member. Disconnecting the proxy looks to the member like a crash of the
 * client's machine.
 */
async function openRelay(target: string) {
  const sockets = new Set<Socket>();
  const server = createServer((near) => {
    const far = openSocket(parseHostPort(target)!);
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(from);
      from.on('error', () => to.destroy());
      from.on('close', () => sockets.delete(from));
      from.pipe(to);
    }
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject).listen(0, HOST, resolve);
  });
  return {
    endpoint: `${HOST}:${(server.address() as AddressInfo).port}`,
    /** Closes all connections immediately and stops accepting new ones. */
    cut: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
