/**
 * Keeps a request unsent until its socket is known to be open, so that it can still go to another.
 * The request gets the socket at once, as with any Agent, because libraries set headers and start
 * timeouts in the `socket` event. Only the writes wait.
 */
import type { ClientRequest } from 'node:http';
import type { Socket } from 'node:net';
import { startConnectTimer } from '../../../../common/lib/time/connect-timer.js';
import { afterNextPoll, realTimers, systemTime } from '../../../../common/lib/time/system-clock.js';
import { CONNECT_TIMEOUT_MS } from '../../../../common/model/client-limits.js';
import { detachSocket, holdWrites } from './node-internals.js';

const CONNECT_EVENTS = ['connect', 'secureConnect'] as const;
const guardBySocket = new WeakMap<Socket, SocketGuard>();

/** Returns the guard of a socket that the Agent has opened to an instance. */
export const getSocketGuard = (socket: Socket): SocketGuard | undefined =>
  guardBySocket.get(socket);

/** Intercepts the failure of a socket to which its request has not written yet. */
export class SocketGuard {
  isConnecting = true;
  readonly #socket: Socket;
  /** Set while writes are held. Returns true if the error must not reach the request. */
  #onFailure: ((error: Error) => boolean) | undefined;
  #releaseAfterPoll: (() => void) | undefined;

  constructor(socket: Socket, authority: string, onEstablished: () => void) {
    this.#socket = socket;
    guardBySocket.set(socket, this);
    startConnectTimer(systemTime, socket, CONNECT_TIMEOUT_MS, (limitMs) => {
      const error = new Error(`cannot connect to ${authority} within ${limitMs} ms`);
      socket.destroy(Object.assign(error, { code: 'ETIMEDOUT' }));
    });
    socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => {
      if (socket.destroyed) return;
      this.isConnecting = false;
      onEstablished();
      this.#releaseAfterPoll?.();
    });
    socket.prependListener('end', () => {
      const onFailure = this.#onFailure;
      this.#onFailure = undefined;
      if (onFailure?.(new Error(`${authority} closed the connection`))) socket.destroy();
    });
    // The `error` event would be too late: a request discards its writes to a destroyed socket.
    const { destroy } = socket;
    const fail = (error?: Error): void => {
      const onFailure = this.#onFailure;
      this.#onFailure = undefined;
      destroy.call(socket, error && onFailure?.(error) ? undefined : error);
    };
    socket.destroy = (error) => {
      // An error such as ENETUNREACH occurs one tick before the request gets the socket.
      if (error && this.isConnecting && this.#onFailure === undefined)
        realTimers.nextTick(fail, error);
      else fail(error);
      return socket;
    };
  }

  /**
   * Holds the request's writes until the socket is connected and has been polled, which reveals that
   * the server closed it while this process was busy. Call it in the request's `socket` event.
   * `retry` returns whether it will send the request on another socket.
   */
  hold(request: ClientRequest, retry: (error: Error, wasReused: boolean) => boolean): void {
    const wasReused = !this.isConnecting;
    const releaseWrites = holdWrites(request, this.#socket);
    this.#onFailure = (error) => {
      if (request.destroyed || !retry(error, wasReused)) return false;
      detachSocket(request, this.#socket);
      return true;
    };
    this.#releaseAfterPoll = () =>
      afterNextPoll(() => {
        this.#onFailure = this.#releaseAfterPoll = undefined;
        if (!this.#socket.destroyed) releaseWrites();
      });
    if (wasReused) this.#releaseAfterPoll();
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
  if (getSocketGuard(replacement)?.isConnecting) replacement.once('connect', onConnect);
  else onConnect();
}
