/**
 * A new connection to an instance, until it is established. Its request gets the socket at once, as
 * with any Agent, because libraries set headers and start timeouts in the `socket` event. Only the
 * writes wait, so that the request can still go to another instance.
 */
import type { ClientRequest } from 'node:http';
import type { Socket } from 'node:net';
import { startRunningTimer } from '../../../../common/lib/time/running-time.js';
import { realTimers, systemTime } from '../../../../common/lib/time/system-clock.js';
import { CONNECT_TIMEOUT_MS } from '../retry-policy.js';
import { detachSocket, holdWrites } from './node-internals.js';

/** Returns true if it will send the request elsewhere, so that the error must not reach it. */
type FailureHandler = (error: Error) => boolean;

const CONNECT_EVENTS = ['connect', 'secureConnect'] as const;
const pendingBySocket = new WeakMap<Socket, PendingConnection>();

export class PendingConnection {
  readonly #socket: Socket;
  readonly #cancelTimeout: () => void;
  #onFailure: FailureHandler | undefined;
  #releaseWrites: (() => void) | undefined;

  static find(socket: Socket): PendingConnection | undefined {
    return pendingBySocket.get(socket);
  }

  constructor(socket: Socket, authority: string, onEstablished: () => void) {
    this.#socket = socket;
    pendingBySocket.set(socket, this);
    this.#cancelTimeout = startRunningTimer(systemTime, CONNECT_TIMEOUT_MS, () => {
      const error = new Error(`cannot connect to ${authority} within ${CONNECT_TIMEOUT_MS} ms`);
      socket.destroy(Object.assign(error, { code: 'ETIMEDOUT' }));
    });
    socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => {
      if (!this.#settle()) return;
      onEstablished();
      this.#releaseWrites?.();
    });
    // The `error` event would be too late: a request discards its writes to a destroyed socket.
    const { destroy } = socket;
    const fail = (error?: Error): void => {
      const isRetried = this.#settle() && error !== undefined && this.#onFailure?.(error);
      destroy.call(socket, isRetried ? undefined : error);
    };
    socket.destroy = (error) => {
      // An error such as ENETUNREACH occurs one tick before the request gets the socket.
      const isEarly = error && this.#onFailure === undefined && pendingBySocket.has(socket);
      if (isEarly) realTimers.nextTick(fail, error);
      else fail(error);
      return socket;
    };
  }

  /** Call it in the request's `socket` event. */
  attach(request: ClientRequest, onFailure: FailureHandler): void {
    const releaseWrites = holdWrites(request, this.#socket);
    this.#releaseWrites = () => {
      // A pooled socket must not keep its first request in memory.
      this.#onFailure = this.#releaseWrites = undefined;
      releaseWrites();
    };
    this.#onFailure = (error) => {
      if (request.destroyed || !onFailure(error)) return false;
      detachSocket(request, this.#socket);
      return true;
    };
  }

  /** Returns false if the connection has already been established, or has failed. */
  #settle(): boolean {
    this.#cancelTimeout();
    return pendingBySocket.delete(this.#socket);
  }
}

/**
 * Makes the timeouts that a caller has set on a failed socket apply to its replacement, until the
 * request ends. The caller is not notified of the replacement, because it expects one `socket` event.
 */
export function forwardSocket(request: ClientRequest, failed: Socket, replacement: Socket): void {
  const onTimeout = (): boolean => failed.emit('timeout');
  const onConnect = (): void => {
    for (const event of CONNECT_EVENTS) failed.emit(event);
  };
  failed.setTimeout = (ms, callback) => replacement.setTimeout(ms, callback);
  failed.destroy = (error) => replacement.destroy(error);
  replacement.on('timeout', onTimeout);
  request.once('close', () => {
    replacement.off('timeout', onTimeout);
    failed.setTimeout = failed.destroy = () => failed;
  });
  if (failed.timeout) replacement.setTimeout(failed.timeout);
  if (pendingBySocket.has(replacement)) replacement.once('connect', onConnect);
  else onConnect();
}
