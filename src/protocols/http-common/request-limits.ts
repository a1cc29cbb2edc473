/** What callers over HTTP may have of a member: how much they send, how many requests and answers are under way, and who waits. */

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

/** What the smallest response counts for in the budget of a turn. */
const RESPONSE_COST_MIN = HTTP_ANSWER_AT_ONCE_BYTES_MAX / HTTP_RESPONSES_AT_ONCE_MAX;

/**
 * Spreads responses over turns of the event loop, in order: one change of a service wakes all its
 * blocking queries at once. A turn takes one large response, or several small ones. The queue has
 * at most one entry for each open request.
 */
export class Turns {
  readonly #ports: Pick<Time, 'defer'>;
  /** Bytes that clients of this member have not taken, over all its doors. */
  readonly #unread: Pick<SharedCount, 'share'>;
  readonly #queue = new Fifo<{ readonly bytes: number; readonly resume: () => void }>();

  constructor(ports: Pick<Time, 'defer'>, unread: Pick<SharedCount, 'share'>) {
    this.#ports = ports;
    this.#unread = unread;
  }

  /** Resolves in a later turn that has room for a response of this size. */
  wait(bytes = 0): Promise<void> {
    if (this.#queue.length === 0) this.#ports.defer(() => this.#runTurn());
    return new Promise((resume) => this.#queue.push({ bytes, resume }));
  }

  /** Like `wait`, but rejects with OVERLOADED while clients leave too much unread. */
  async next(bytes: number): Promise<void> {
    await this.wait(bytes);
    if (bytes <= this.#unread.share) return;
    const text =
      'the clients of this member read too slowly, and it has no room left: ask another one';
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

/** Event streams and long polls of a member: for each something is kept ready. */
export class Waiters {
  #count = 0;
  /** Of each holder (`fair-share.ts`). */
  readonly #held = new Tally();

  /**
   * `line`: his connection, or his stream on one with others. While he waits it is silent, which is no fault of his. Returns what
   * ends that. Throws OVERLOADED.
   */
  enter(line: { setTimeout(ms: number): unknown }, identities: readonly string[]): () => void {
    const holder = holderOf(identities);
    const shared = { limit: HTTP_WAITING_MAX, used: this.#count, own: this.#held.of(holder) };
    if (!mayHaveMore(shared, () => false)) {
      const text = `${this.#count} callers wait for changes at this member, ${shared.own} of them like this one: ask another member`;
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
 * One request of a connection is answered after the other. A client may send a thousand in one packet before it reads anything; begun
 * together, their answers would be gigabytes. Whoever sends too many ahead is cut off: what could be said to him would have to wait
 * behind them.
 */
export function oneByOne(answer: Answer, unread: Unread): Answer {
  /** Requests that wait for the one before them, of connections where one is under way. */
  const waiting = new WeakMap<Socket, (() => void)[]>();
  const begin = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request;
    // All of the answer is written; then the client has taken it, or is gone.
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
 * What is too long is not read to its end, and its sender hears so; so when too much comes from all together. `bodies`: bytes that
 * are still coming, over all connections.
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
        throw new RollcallError('TOO_LARGE', `the body must have at most ${bytesMax / 1024} KiB`);
      if (bytes > bodies.share)
        throw overloaded('clients send this member too much at once: ask another one');
      chunks.push(chunk);
    }
  } catch (error) {
    // By its sender, or because it took too long.
    throw isRollcallError(error) ? error : invalid('the body broke off before all of it had come');
  } finally {
    bodies.used -= bytes;
  }
  return Buffer.concat(chunks);
}
