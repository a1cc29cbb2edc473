/**
 * Controls the lab's servers by index (`slot`): sets their behavior, and kills, pauses and
 * restarts them. Each server keeps its ports across restarts.
 */
import { Child } from './child.mjs';
import { freePorts } from './ports.mjs';

export class Fleet {
  #servers;
  #endpoints;

  constructor(servers, endpoints) {
    this.#servers = servers;
    this.#endpoints = endpoints;
  }

  static async start(count, endpoints) {
    const ports = await freePorts(count * 2);
    const servers = Array.from({ length: count }, (_, slot) => {
      return { slot, port: ports[slot * 2], grpcPort: ports[slot * 2 + 1], child: undefined };
    });
    const fleet = new Fleet(servers, endpoints);
    await fleet.heal();
    return fleet;
  }

  get slots() {
    return this.#servers.map(({ slot, port, grpcPort }) => ({ slot, port, grpcPort }));
  }

  /** Indexes of the running servers. */
  get running() {
    return this.#servers.filter(({ child }) => child !== undefined).map(({ slot }) => slot);
  }

  /** Starts a server, and resolves when it is registered. */
  async start(serverIndex, behaviour = {}) {
    const server = this.#servers[serverIndex];
    const { port, grpcPort } = server;
    const serverConfig = {
      slot: serverIndex,
      port,
      grpcPort,
      endpoints: this.#endpoints,
      behaviour,
    };
    server.child = new Child('./server.mjs', [JSON.stringify(serverConfig)]);
    await server.child.receive('ready');
  }

  behave(serverIndex, behaviour) {
    this.#servers[serverIndex].child.send(behaviour);
  }

  signal(serverIndex, signal) {
    this.#servers[serverIndex].child.signal(signal);
  }

  /** Stops a server: SIGKILL simulates a crash, and SIGTERM a graceful shutdown. */
  async end(serverIndex, signal) {
    const server = this.#servers[serverIndex];
    const { child } = server;
    if (child === undefined) return;
    await child.end(signal);
    server.child = undefined;
  }

  /** Restarts all stopped servers and resets all others to healthy behavior. */
  async heal() {
    for (const { slot, child } of this.#servers) if (child !== undefined) this.behave(slot, {});
    const stopped = this.#servers.filter(({ child }) => child === undefined);
    await Promise.all(stopped.map(({ slot }) => this.start(slot)));
  }

  async close() {
    await Promise.all(this.#servers.map(({ slot }) => this.end(slot, 'SIGKILL')));
  }
}
