/**
 * Whoever asks whether a member lives must find a place, or the member is started again for nothing. A connection that asks for more
 * is a client's from then on, and has its place among those. So has one that has not asked yet when too many others come: of a
 * thousand who call at the same second none has said anything.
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
  /** Among the clients, of whom it is not known yet what they want. */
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

  /** False: there are too many of them, or he has too many. `socket`: as the door speaks to it. */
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
