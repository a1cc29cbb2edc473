/** The idle keep-alive connections to one instance. */
import type { Socket } from 'node:net';
import type { Instance } from '../../client/index.js';
import { getHttpAddress, type HttpAddress } from '../../client/integrations/http/address.js';
import type { Clock } from '../../common/lib/environment.js';
import { IDLE_SOCKETS_MAX, SOCKET_IDLE_MS } from './limits.js';
import type { Endpoint } from './request-target.js';

export class SocketPool {
  readonly address: HttpAddress;
  readonly endpoint: Endpoint;
  readonly #clock: Clock;
  /** The idle sockets, most recently used last. */
  #idle: { readonly socket: Socket; readonly sinceMs: number }[] = [];
  isRetired = false;

  constructor(instance: Instance, clock: Clock) {
    this.address = getHttpAddress(instance);
    const { address: host, port } = instance;
    this.endpoint = { host, port, isSecure: this.address.isSecure };
    this.#clock = clock;
  }

  /** Adds a new socket. The HTTP client emits `free` on it after each complete exchange. */
  adopt(socket: Socket): void {
    socket.on('free', () => {
      if (this.isRetired || this.#idle.length >= IDLE_SOCKETS_MAX) socket.destroy();
      else this.#idle.push({ socket, sinceMs: this.#clock.nowMs() });
    });
  }

  /** Removes and returns an open socket that has been idle for less than `idleMsMax`. */
  take(idleMsMax: number): Socket | undefined {
    const minSinceMs = this.#clock.nowMs() - idleMsMax;
    while (this.#idle.length > 0 && this.#idle.at(-1)!.sinceMs > minSinceMs) {
      const { socket } = this.#idle.pop()!;
      if (socket.writable && socket.readable && socket.readableLength === 0) return socket;
      socket.destroy();
    }
    return undefined;
  }

  /** Closes the sockets that have been idle for too long. */
  sweep(): void {
    const minSinceMs = this.#clock.nowMs() - SOCKET_IDLE_MS;
    for (const { socket, sinceMs } of this.#idle) if (sinceMs <= minSinceMs) socket.destroy();
    this.#idle = this.#idle.filter(({ socket }) => !socket.destroyed);
  }

  /** Closes the idle sockets now, and the others when their exchanges end. */
  retire(): void {
    this.isRetired = true;
    for (const { socket } of this.#idle.splice(0)) socket.destroy();
  }
}
