/**
 * Resource limits for HTTP clients: request body size, pipelined requests, response pacing, and the
 * number of long polls and event streams.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { holderOf, mayHaveMore, type SharedCount, Tally } from '../../admission/fair-share.js';
import { Fifo } from '../../lib/collections/queue.js';
import type { Time } from '../../lib/environment.js';
import { invalid, isRollcallError, overloaded, RollcallError } from '../../model/errors.js';
import {
  HTTP_ANSWER_AT_ONCE_BYTES_MAX,
  HTTP_REQUESTS_AHEAD_MAX,
  HTTP_RESPONSES_AT_ONCE_MAX,
  HTTP_UNREAD_MS_MAX,
  HTTP_WAITING_MAX,
} from '../../model/limits.js';
import type { Unread } from '../slow-clients.js';

/** The minimum cost of a response in the byte budget of one event-loop iteration. */
const RESPONSE_COST_MIN = HTTP_ANSWER_AT_ONCE_BYTES_MAX / HTTP_RESPONSES_AT_ONCE_MAX;

/**
 * Spreads responses over event-loop iterations in FIFO order, because one change to a service wakes
 * all its blocking queries at once. Each iteration sends one large response or several small ones.
 * The queue has at most one entry per open request.
 */
export class Turns {
  readonly #ports: Pick<Time, 'defer'>;
  /** The budget of unsent bytes, shared by all listeners of this member. */
  readonly #unread: Pick<SharedCount, 'share'>;
  readonly #queue = new Fifo<{ readonly bytes: number; readonly resume: () => void }>();

  constructor(ports: Pick<Time, 'defer'>, unread: Pick<SharedCount, 'share'>) {
    this.#ports = ports;
    this.#unread = unread;
  }

  /** Resolves in a later event-loop iteration that has capacity for a response of this size. */
  wait(bytes = 0): Promise<void> {
    if (this.#queue.length === 0) this.#ports.defer(() => this.#runTurn());
    return new Promise((resume) => this.#queue.push({ bytes, resume }));
  }

  /**
   * Like `wait`, but rejects with OVERLOADED if the member's send buffer has no capacity for the
   * response.
   */
  async next(bytes: number): Promise<void> {
    await this.wait(bytes);
    if (bytes <= this.#unread.share) return;
    const text =
      'the send buffer of this member is full because clients read too slowly: try another member';
    throw overloaded(text);
  }

  #runTurn(): void {
    let budget = HTTP_ANSWER_AT_ONCE_BYTES_MAX;
    while (budget > 0 && this.#queue.length > 0) {
      const { bytes, resume } = this.#queue.shift()!;
      budget -= Math.max(bytes, RESPONSE_COST_MIN);
      resume();
    }
    if (this.#queue.length > 0) this.#ports.defer(() => this.#runTurn());
  }
}

/**
 * Limits the number of event streams and long polls on a member, each of which holds resources
 * while it waits.
 */
export class Waiters {
  #count = 0;
  /** The number of waiting requests for each quota key (see `admission/fair-share.ts`). */
  readonly #held = new Tally();

  /**
   * Acquires a slot and returns a function that releases it. `connection` is the client's socket,
   * or its stream on HTTP/2; its idle timeout is disabled meanwhile, because a waiting client sends
   * nothing. Throws OVERLOADED if the client is over its fair share.
   */
  enter(line: { setTimeout(ms: number): unknown }, identities: readonly string[]): () => void {
    const holder = holderOf(identities);
    const shared = { limit: HTTP_WAITING_MAX, used: this.#count, own: this.#held.of(holder) };
    if (!mayHaveMore(shared, () => false)) {
      const text = `${this.#count} requests are waiting for changes on this member, ${shared.own} of them from this client: try another member`;
      throw overloaded(text);
    }
    this.#count++;
    this.#held.add(holder, 1);
    line.setTimeout(0);
    return () => {
      this.#count--;
      this.#held.add(holder, -1);
      line.setTimeout(HTTP_UNREAD_MS_MAX);
    };
  }
}

type Answer = (request: IncomingMessage, response: ServerResponse) => unknown;

/**
 * Wraps a handler so that the pipelined requests of a connection are processed one at a time. A
 * client may send a thousand requests in one packet before reading anything, and handling them
 * concurrently could buffer gigabytes. A client that pipelines too many is disconnected, since an
 * error response would have to wait behind them.
 */
export function oneByOne(answer: Answer, unread: Unread): Answer {
  /** The queued requests of each connection that has a request in progress. */
  const waiting = new WeakMap<Socket, (() => void)[]>();
  const begin = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request;
    // 'prefinish' means the whole response is buffered; 'close' means the client has read it or
    // disconnected.
    response.once('prefinish', () => unread.wait(socket));
    response.once('close', () => {
      unread.taken(socket);
      const next = waiting.get(socket)!.shift();
      if (next === undefined) waiting.delete(socket);
      else if (!socket.destroyed) next();
    });
    answer(request, response);
  };
  return (request, response) => {
    const { socket } = request;
    const ahead = waiting.get(socket);
    if (ahead === undefined) {
      waiting.set(socket, []);
      begin(request, response);
    } else if (ahead.length < HTTP_REQUESTS_AHEAD_MAX) ahead.push(() => begin(request, response));
    else socket.destroy();
  };
}

/**
 * Reads a request body. Stops early with TOO_LARGE if it exceeds `bytesMax`, or with OVERLOADED if
 * all clients together are sending too much. `bodyBudget` counts the bytes of incomplete bodies
 * across all connections.
 */
export async function readBody(
  incoming: IncomingMessage,
  bodies: SharedCount,
  bytesMax: number,
): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of incoming.iterator({ destroyOnReturn: false })) {
      bytes += chunk.length;
      bodies.used += chunk.length;
      if (bytes > bytesMax)
        throw new RollcallError('TOO_LARGE', `the request body must be at most ${bytesMax / 1024} KiB`);
      if (bytes > bodies.share)
        throw overloaded('this member is receiving too much request data at once: try another member');
      chunks.push(chunk);
    }
  } catch (error) {
    // The client aborted the request, or it timed out.
    throw isRollcallError(error) ? error : invalid('the request body was interrupted before it was complete');
  } finally {
    bodies.used -= bytes;
  }
  return Buffer.concat(chunks);
}
