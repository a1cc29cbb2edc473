/** The idle keep-alive connections to one instance. */
import type { Socket } from 'node:net';
import type { Instance } from '../../client/index.js';
import { getHttpAddress, type HttpAddress } from '../../integrations/http/address.js';
import type { Clock } from '../../lib/environment.js';
import { IDLE_SOCKETS_MAX, SOCKET_IDLE_MS } from './limits.js';
import type { Endpoint } from './request-target.js';
import { UpstreamConnection } from './upstream-connection.js';

export class SocketPool {
  readonly address: HttpAddress;
  readonly endpoint: Endpoint;
  readonly #clock: Clock;
  /** The idle connections, most recently used last. */
  #idle: { readonly connection: UpstreamConnection; readonly sinceMs: number }[] = [];
  isRetired = false;

  constructor(instance: Instance, clock: Clock) {
    this.address = getHttpAddress(instance);
    const { address: host, port } = instance;
    this.endpoint = { host, port, isSecure: this.address.isSecure };
    this.#clock = clock;
  }

  /** Wraps a new socket in a connection that joins the pool after each complete exchange. */
  adopt(socket: Socket): UpstreamConnection {
    return new UpstreamConnection(socket, (connection) => {
      if (this.isRetired || this.#idle.length >= IDLE_SOCKETS_MAX) connection.destroy();
      else this.#idle.push({ connection, sinceMs: this.#clock.nowMs() });
    });
  }

  /** Removes and returns an open connection that has been idle for less than `idleMsMax`. */
  take(idleMsMax: number): UpstreamConnection | undefined {
    const minSinceMs = this.#clock.nowMs() - idleMsMax;
    while (this.#idle.length > 0 && this.#idle.at(-1)!.sinceMs > minSinceMs) {
      const { connection } = this.#idle.pop()!;
      if (!connection.socket.destroyed) return connection;
    }
    return undefined;
  }

  /** Closes the connections that have been idle for too long. */
  sweep(): void {
    const minSinceMs = this.#clock.nowMs() - SOCKET_IDLE_MS;
    for (const { connection, sinceMs } of this.#idle)
      if (sinceMs <= minSinceMs) connection.destroy();
    this.#idle = this.#idle.filter(({ connection }) => !connection.socket.destroyed);
  }

  /** Closes the idle connections now, and the others when their exchanges end. */
  retire(): void {
    this.isRetired = true;
    for (const { connection } of this.#idle.splice(0)) connection.destroy();
  }
}
