/**
 * Controls the lab's servers by index (`place`): sets their behavior, and kills, pauses and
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
    const servers = Array.from({ length: count }, (_, place) => {
      return { place, port: ports[place * 2], grpcPort: ports[place * 2 + 1], child: undefined };
    });
    const fleet = new Fleet(servers, endpoints);
    await fleet.heal();
    return fleet;
  }

  get places() {
    return this.#servers.map(({ place, port, grpcPort }) => ({ place, port, grpcPort }));
  }

  /** Indexes of the running servers. */
  get living() {
    return this.#servers.filter(({ child }) => child !== undefined).map(({ place }) => place);
  }

  /** Starts a server, and resolves when it is registered. */
  async start(serverIndex, behaviour = {}) {
    const server = this.#servers[serverIndex];
    const { port, grpcPort } = server;
    const serverConfig = {
      place: serverIndex,
      port,
      grpcPort,
      endpoints: this.#endpoints,
      behaviour,
    };
    server.child = new Child('./server.mjs', [JSON.stringify(serverConfig)]);
    await server.child.hear('ready');
  }

  behave(serverIndex, behaviour) {
    this.#servers[serverIndex].child.tell(behaviour);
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
    for (const { place, child } of this.#servers) if (child !== undefined) this.behave(place, {});
    const stopped = this.#servers.filter(({ child }) => child === undefined);
    await Promise.all(stopped.map(({ place }) => this.start(place)));
  }

  async close() {
    await Promise.all(this.#servers.map(({ place }) => this.end(place, 'SIGKILL')));
  }
}
