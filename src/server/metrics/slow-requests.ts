/**
 * Slow request log: keeps the slowest requests of each minute of the last hour. Each minute has its
 * own limit, so a bad minute does not evict the others.
 */

import { ByteReader } from '../../codec/byte-buffer.js';
import { decodeBody } from '../../codec/command.js';
import { Fifo } from '../../lib/collections/queue.js';
import type { SlowRequest } from '../../model/diagnostics.js';
import { SLOW_REQUESTS_A_MINUTE } from '../../model/limits.js';
import type { ReadRequest, Request, WriteRequest } from '../service.js';
import { keepLargest } from './largest-nodes.js';

const MINUTE_MS = 60_000;
const MINUTES = 60;

export interface SlowAnswer extends Omit<SlowRequest, 'time' | 'subject'> {
  /**
   * The request as the service or the protocol adapter parsed it. Undefined if it could not be
   * parsed.
   */
  readonly request: Request | { readonly type: string } | undefined;
}

interface Minute {
  readonly number: number;
  readonly requests: SlowRequest[];
}

export class SlowRequests {
  readonly #minutes = new Fifo<Minute>();

  /**
   * Records a request if it is among the slowest of its minute. `now` is in milliseconds since the
   * Unix epoch.
   */
  note(answer: SlowAnswer, now: number): void {
    const { requests } = this.#minuteOf(now);
    // Fast path: most requests are faster than all that are recorded for this minute.
    if (requests.length >= SLOW_REQUESTS_A_MINUTE && requests.at(-1)!.ms >= answer.ms) return;
    const { request, ...rest } = answer;
    const subject = request === undefined ? '' : subjectOf(request);
    keepLargest(requests, { ...rest, subject, time: now }, SLOW_REQUESTS_A_MINUTE, ({ ms }) => ms);
  }

  /** Returns the recorded requests since `from`, slowest first. */
  since(from: number): SlowRequest[] {
    const all = [...this.#minutes].flatMap(({ requests }) => requests);
    return all.filter(({ time }) => time >= from).sort((a, b) => b.ms - a.ms);
  }

  #minuteOf(now: number): Minute {
    const number = Math.floor(now / MINUTE_MS);
    const last = this.#minutes.at(this.#minutes.length - 1);
    if (last?.number === number) return last;
    const minute = { number, requests: [] };
    this.#minutes.push(minute);
    if (this.#minutes.length > MINUTES) this.#minutes.shift();
    return minute;
  }
}

function subjectOf(request: object): string {
  if ('body' in request) {
    const { kind, body } = request as WriteRequest;
    return placeOf(decodeBody(kind, new ByteReader(body)));
  }
  return placeOf('query' in request ? (request as ReadRequest).query : request);
}

/**
 * Returns the node, service or instance that an operation concerns. For a batch, names the first.
 */
function placeOf(what: object): string {
  const { path, service, id, operations, queries } = what as Readonly<Record<string, unknown>>;
  if (typeof path === 'string') return path;
  if (typeof service === 'string') return id ? `${service}/${id}` : service;
  const several = Array.isArray(operations) ? operations : queries;
  if (!Array.isArray(several) || several.length === 0) return '';
  return `${placeOf(several[0])}${several.length > 1 ? ` and ${several.length - 1} more` : ''}`;
}
