/**
 * The servers of a load and everything that can happen to them, against a real cluster with the SDK. Each server has
 * a client of its own: a connection and a session, as the processes have that it stands for.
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
  /** Prefix of all names that it makes. */
  readonly prefix: string;
  readonly scenario: Scenario;
}

interface Server {
  readonly client: Client;
  readonly registration: Registration;
}

const NODES_MAX = 100;
/** Of data in all of its nodes: a bench measures requests, not how much fits. */
const BYTES_MAX = 10 * 1024 * 1024;
/** Servers that start at the same time, so that a start is no storm. */
const STARTS_AT_ONCE = 20;
/** A server that died leaves as soon as the cluster allows. */
const GRACE_MS = 250;
/** Until a subscriber hears of a death: far beyond any that is worth a figure. */
const CRASH_MS_MAX = 10_000;
const LABEL = 'rollcall bench';

export class Fleet {
  readonly #operations: Readonly<Record<OperationName, () => Promise<unknown>>>;
  readonly #underWay = new Set<Promise<unknown>>();
  /** Aborts when it closes. */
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

  /** Takes off the roll and out of the tree whatever it made, be it under way. */
  async close(): Promise<void> {
    this.#over.abort();
    await Promise.allSettled(this.#underWay);
    const [last, ...others] = this.#servers.splice(0);
    await Promise.all(others.map(({ client }) => client.close()));
    if (last === undefined) return;
    await last.registration.close();
    // Members keep the places of many that died at once, and bring back those that had left, unless their service has gone.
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

  /** Of one server after the other. */
  get #client(): Client {
    const server = this.#servers[this.#turn++ % this.#servers.length];
    if (server === undefined) throw new RollcallError('NO_INSTANCE', 'no server is left');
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

  /** What it stands for would stay; here it makes room for the next. */
  async #boot(): Promise<void> {
    const { client } = await this.#start();
    void client.close();
  }

  async #deploy(): Promise<void> {
    const former = this.#servers.shift();
    if (former === undefined) throw new RollcallError('NO_INSTANCE', 'all servers are replaced');
    try {
      this.#servers.push(await this.#start());
    } catch (error) {
      this.#servers.push(former);
      throw error;
    }
    await former.client.close();
  }

  /** It dies as soon as its subscriber has seen it. */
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

/** A suspect counts as gone: the cluster has noticed the crash. */
function isGone(event: InstanceEvent, id: string): boolean {
  if (event.type === 'leave') return event.instance.id === id;
  return event.type === 'change' && event.instance.id === id && event.instance.suspect === true;
}

function isThere(event: InstanceEvent, id: string): boolean {
  if (event.type === 'snapshot') return event.instances.some((instance) => instance.id === id);
  return event.type === 'join' && event.instance.id === id;
}

const HOST = '127.0.0.1';

/** A way to a member that can be cut: what the member sees then is a machine that died. */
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
    /** At once, and nobody comes through again. */
    cut: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
