/**
 * Reserves connection slots for liveness probes, so that a member at its connection limit is not
 * restarted by its supervisor. A connection that requests anything else moves to the regular client
 * slots. So does the oldest idle connection when the probe slots overflow, because in a burst of a
 * thousand clients none has sent a request yet.
 */

import type { Socket } from 'node:net';
import { Strangers } from '../../admission/unauthorized-connections.js';
import { originOf } from '../../lib/net/address.js';
import { HTTP_CONNECTIONS_MAX } from '../../model/limits.js';
import type { AdmittedConnection } from '../../server/connection-limiter.js';
import type { Service } from '../../server/service.js';
import { connectionOf } from '../listener.js';

export class Room {
  readonly #service: Pick<Service, 'connections' | 'access'>;
  readonly #open = new Strangers<string>();
  readonly #sockets = new Map<string, Socket>();
  /** Connections that hold a client slot but have not sent an authenticated request yet. */
  readonly #admitted = new Map<string, AdmittedConnection>();

  constructor(service: Pick<Service, 'connections' | 'access'>) {
    this.#service = service;
  }

  add(socket: Socket): void {
    const { remoteAddress: host = '' } = socket;
    const place = originOf(socket);
    this.#open.add(host, place);
    this.#sockets.set(place, socket);
    if (this.#sockets.size > HTTP_CONNECTIONS_MAX) {
      const oldest = this.#open.takeOldest()!;
      const silent = this.#sockets.get(oldest)!;
      if (!this.#admit(oldest, silent)) {
        this.#sockets.delete(oldest);
        silent.destroy();
      }
    }
    socket.once('close', () => {
      if (this.#sockets.get(place) === socket) this.#leave(host, place);
    });
  }

  /**
   * Moves the connection to a client slot. Returns false if the member or this client has too many
   * connections. `socket` is the one that the HTTP server uses.
   */
  isClient(socket: Socket, identities: readonly string[]): boolean {
    const place = originOf(socket);
    if (this.#sockets.has(place) && !this.#admit(place, socket)) return false;
    const connection = this.#admitted.get(place);
    if (connection === undefined) return true;
    const { connections, access } = this.#service;
    if (!connections.keep(connection, identities, () => access.isOperator(identities)))
      return false;
    this.#admitted.delete(place);
    return true;
  }

  #admit(place: string, socket: Socket): boolean {
    const { connections } = this.#service;
    const connection = connectionOf(socket);
    if (!connections.admit(connection)) return false;
    this.#leave(connection.host, place);
    this.#admitted.set(place, connection);
    socket.once('close', () => {
      connections.closed(connection);
      if (this.#admitted.get(place) === connection) this.#admitted.delete(place);
    });
    return true;
  }

  #leave(host: string, place: string): void {
    this.#open.delete(host, place);
    this.#sockets.delete(place);
  }
}
