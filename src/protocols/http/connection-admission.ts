/**
 * Admission control for HTTP connections. New connections start in slots reserved for liveness
 * probes, so that a member at its connection limit is not restarted by its supervisor. A connection
 * moves to a regular client slot when it requests anything else. When the probe slots overflow, the
 * oldest connection is moved too, because in a burst of new clients none has sent a request yet.
 */

import type { Socket } from 'node:net';
import { UnauthorizedConnections } from '../../common/admission/unauthorized-connections.js';
import { formatRemoteAddress } from '../../common/lib/net/address.js';
import type { AdmittedConnection } from '../../server/member/connection-limiter.js';
import type { MemberApi } from '../../server/member/member-api.js';
import { toAdmittedConnection } from '../client-listener.js';
import { HTTP_CONNECTIONS_MAX } from './limits.js';

export class HttpConnectionAdmission {
  readonly #service: Pick<MemberApi, 'connections' | 'access'>;
  readonly #hasTls: boolean;
  readonly #probeSlots = new UnauthorizedConnections<string>();
  readonly #sockets = new Map<string, Socket>();
  /** Connections that hold a client slot but have not sent an authenticated request yet. */
  readonly #admitted = new Map<string, AdmittedConnection>();

  constructor(service: Pick<MemberApi, 'connections' | 'access'>, hasTls: boolean) {
    this.#hasTls = hasTls;
    this.#service = service;
  }

  add(socket: Socket): void {
    const { remoteAddress: host = '' } = socket;
    const origin = formatRemoteAddress(socket);
    this.#probeSlots.add(host, origin);
    this.#sockets.set(origin, socket);
    if (this.#sockets.size > HTTP_CONNECTIONS_MAX) {
      const oldestOrigin = this.#probeSlots.takeOldest()!;
      const oldestSocket = this.#sockets.get(oldestOrigin)!;
      if (!this.#admit(oldestOrigin, oldestSocket)) {
        this.#sockets.delete(oldestOrigin);
        oldestSocket.destroy();
      }
    }
    socket.once('close', () => {
      if (this.#sockets.get(origin) === socket) this.#releaseProbeSlot(host, origin);
    });
  }

  /**
   * Moves the connection to a client slot. Returns false if the member or this client has too many
   * connections. `socket` is the one that the HTTP server uses.
   */
  admitAsClient(socket: Socket, identities: readonly string[]): boolean {
    const origin = formatRemoteAddress(socket);
    if (this.#sockets.has(origin) && !this.#admit(origin, socket)) return false;
    const connection = this.#admitted.get(origin);
    if (connection === undefined) return true;
    const { connections, access } = this.#service;
    if (!connections.markAuthorized(connection, identities, () => access.isOperator(identities)))
      return false;
    this.#admitted.delete(origin);
    return true;
  }

  #admit(origin: string, socket: Socket): boolean {
    const { connections } = this.#service;
    // Clients negotiate HTTP/2 in the TLS handshake.
    const connection = toAdmittedConnection(socket, {
      hasTls: this.#hasTls,
      hasHttp2: this.#hasTls,
    });
    if (!connections.admit(connection)) return false;
    this.#releaseProbeSlot(connection.host, origin);
    this.#admitted.set(origin, connection);
    socket.once('close', () => {
      connections.closed(connection);
      if (this.#admitted.get(origin) === connection) this.#admitted.delete(origin);
    });
    return true;
  }

  #releaseProbeSlot(host: string, origin: string): void {
    this.#probeSlots.delete(host, origin);
    this.#sockets.delete(origin);
  }
}
