/**
 * Resource limits for HTTP clients: request body size, pipelined requests, response pacing, and the
 * number of long polls and event streams.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { Http2ServerResponse } from 'node:http2';
import type { Socket } from 'node:net';
import { finished, type Writable } from 'node:stream';
import {
  CLIENT_BYTES,
  type ClientMemory,
  GUARANTEED,
} from '../../common/admission/client-memory.js';
import { quotaKey, type SharedBudget } from '../../common/admission/fair-share.js';
import { Fifo } from '../../common/lib/collections/queue.js';
import type { Time } from '../../common/lib/environment.js';
import {
  invalidArgument,
  isRollcallError,
  overloadedError,
  RollcallError,
} from '../../common/model/errors.js';
import {
  HTTP_IMMEDIATE_RESPONSE_BYTES_MAX,
  HTTP_STALL_TIMEOUT_MS,
} from '../../common/model/limits.js';
import type { SlowClientMonitor } from '../slow-clients.js';
import { HTTP_PIPELINED_REQUESTS_MAX, HTTP_RESPONSES_AT_ONCE_MAX } from './limits.js';
import { ResponseLease } from './response-lease.js';

/**
 * Minimum number of bytes that a response is charged against the per-iteration send budget. This
 * limits how many small responses are sent in one event-loop iteration.
 */
const RESPONSE_COST_MIN = HTTP_IMMEDIATE_RESPONSE_BYTES_MAX / HTTP_RESPONSES_AT_ONCE_MAX;

/**
 * Spreads responses over event-loop iterations in FIFO order, because one change to a service wakes
 * all its blocking queries at once. Each iteration sends one large response or several small ones.
 * The queue has at most one entry per open request.
 */
export class ResponseScheduler {
  readonly time: Pick<Time, 'defer' | 'nowMs' | 'after'>;
  /** The budget of unsent bytes, shared by all listeners of this member. */
  readonly #sendBufferBudget: SharedBudget;
  readonly #queue = new Fifo<{ readonly bytes: number; readonly resume: () => void }>();

  constructor(time: Pick<Time, 'defer' | 'nowMs' | 'after'>, sendBufferBudget: SharedBudget) {
    this.time = time;
    this.#sendBufferBudget = sendBufferBudget;
  }

  /** Resolves in a later event-loop iteration that has capacity for a response of this size. */
  wait(bytes = 0): Promise<void> {
    if (this.#queue.length === 0) this.time.defer(() => this.#runIteration());
    return new Promise((resume) => this.#queue.push({ bytes, resume }));
  }

  /** Returns a lease for a client's response. The caller must close it. */
  createLease(identities: readonly string[]): ResponseLease {
    return new ResponseLease(this.#sendBufferBudget, quotaKey(identities), this.time);
  }

  /** Returns a lease that is closed when the response has been sent, or its client has left. */
  leaseFor(response: ServerResponse, identities: readonly string[]): ResponseLease {
    const lease = this.createLease(identities);
    const channel = response instanceof Http2ServerResponse ? response.stream : response;
    if (channel.destroyed) lease.close();
    else channel.once('close', () => lease.close());
    return lease;
  }

  #runIteration(): void {
    let budget = HTTP_IMMEDIATE_RESPONSE_BYTES_MAX;
    while (budget > 0 && this.#queue.length > 0) {
      const { bytes, resume } = this.#queue.shift()!;
      budget -= Math.max(bytes, RESPONSE_COST_MIN);
      resume();
    }
    if (this.#queue.length > 0) this.time.defer(() => this.#runIteration());
  }
}

/**
 * Limits the number of event streams and long polls on a member, each of which holds resources
 * while it waits.
 */
export class LongPollLimiter {
  readonly #memory: ClientMemory;
  #closeError: RollcallError | undefined;
  readonly #closeListeners = new Set<(error: RollcallError) => void>();

  constructor(memory: ClientMemory) {
    this.#memory = memory;
  }

  /**
   * Acquires a slot and returns a function that releases it. `connection` is the client's socket,
   * or its stream on HTTP/2; its idle timeout is disabled meanwhile, because a waiting client sends
   * nothing. `onClose` must end the wait. Throws OVERLOADED if the client is over its fair share.
   */
  acquire(
    connection: { setTimeout(ms: number): unknown },
    identities: readonly string[],
    onClose: (error: RollcallError) => void,
    response?: ServerResponse,
  ): () => void {
    const key = quotaKey(identities);
    const memory = this.#memory;
    if (!memory.admitsLongPoll(key)) {
      // Otherwise the idle connections of rejected polls would take the rest of the client's share.
      if (response?.req.httpVersionMajor === 1) response.setHeader('connection', 'close');
      throw overloadedError(memory.describeRejection(key));
    }
    memory.add(key, CLIENT_BYTES.longPoll);
    connection.setTimeout(0);
    this.#closeListeners.add(onClose);
    const error = this.#closeError;
    if (error !== undefined)
      queueMicrotask(() => this.#closeListeners.has(onClose) && onClose(error));
    return () => {
      this.#closeListeners.delete(onClose);
      memory.add(key, -CLIENT_BYTES.longPoll);
      connection.setTimeout(HTTP_STALL_TIMEOUT_MS);
    };
  }

  /** Ends all present and later waits, because the listener is closing. */
  close(message = 'this member is shutting down: use another one'): void {
    const error = new RollcallError('UNAVAILABLE', message);
    this.#closeError = error;
    for (const onClose of [...this.#closeListeners]) onClose(error);
  }
}

type RequestHandler = (request: IncomingMessage, response: ServerResponse) => unknown;

/**
 * Wraps a handler so that the pipelined requests of a connection are processed one at a time. A
 * client may send a thousand requests in one packet before reading anything, and handling them
 * concurrently could buffer gigabytes. A client that pipelines too many is disconnected, since an
 * error response would have to wait behind them.
 */
export function serializePipelined(
  handler: RequestHandler,
  slowClients: SlowClientMonitor,
): RequestHandler {
  /** The queued requests of each connection that has a request in progress. */
  const queuedBySocket = new WeakMap<Socket, (() => void)[]>();
  const startRequest = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request;
    // 'prefinish' means the whole response is buffered; 'close' means the client has read it or
    // disconnected.
    response.once('prefinish', () => slowClients.track(socket));
    response.once('close', () => {
      slowClients.untrack(socket);
      const startNext = queuedBySocket.get(socket)!.shift();
      if (startNext === undefined) queuedBySocket.delete(socket);
      else if (!socket.destroyed) startNext();
    });
    // A client that waits for the member has not stalled. The first write restarts the timer.
    response.on('timeout', () => {
      if (!request.complete || response.headersSent) socket.destroy();
    });
    handler(request, response);
  };
  return (request, response) => {
    const { socket } = request;
    const queuedRequests = queuedBySocket.get(socket);
    if (queuedRequests === undefined) {
      queuedBySocket.set(socket, []);
      startRequest(request, response);
    } else if (queuedRequests.length < HTTP_PIPELINED_REQUESTS_MAX)
      queuedRequests.push(() => startRequest(request, response));
    else socket.destroy();
  };
}

/**
 * Reads a request body. Stops early with TOO_LARGE if it exceeds `bytesMax`, or with OVERLOADED if
 * the client is over its share of the memory. The body counts until `outgoing` closes, because a
 * request may wait for the leader for seconds. Hono's `bodyLimit` fails on every chunked body unless
 * the global `Request` is replaced.
 */
export async function readBody(
  { incoming, outgoing }: { readonly incoming: IncomingMessage; readonly outgoing: Writable },
  { memory, identities }: { readonly memory: ClientMemory; readonly identities: readonly string[] },
  bytesMax: number,
): Promise<Buffer> {
  const key = quotaKey(identities);
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of incoming.iterator({ destroyOnReturn: false })) {
      bytes += chunk.length;
      memory.add(key, chunk.length);
      if (bytes > bytesMax)
        throw new RollcallError(
          'TOO_LARGE',
          `the request body must be at most ${bytesMax / 1024} KiB`,
        );
      if (bytes > GUARANTEED.requestBytes && !memory.admits(key))
        throw overloadedError(memory.describeRejection(key));
      chunks.push(chunk);
    }
  } catch (error) {
    memory.add(key, -bytes);
    // The client aborted the request, or it timed out.
    throw isRollcallError(error)
      ? error
      : invalidArgument('the request body was interrupted before it was complete');
  }
  // HTTP/2's compatibility response does not report whether it has closed, but its stream does.
  finished('stream' in outgoing ? (outgoing.stream as Writable) : outgoing, () =>
    memory.add(key, -bytes),
  );
  return Buffer.concat(chunks);
}
