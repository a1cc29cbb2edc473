/** The slowest requests of each minute of the last hour. A quiet minute keeps its own, however bad another was. */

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
  /** As the service was asked, or as the door understood it; undefined: nobody did. */
  readonly request: Request | { readonly type: string } | undefined;
}

interface Minute {
  readonly number: number;
  readonly requests: SlowRequest[];
}

export class SlowRequests {
  readonly #minutes = new Fifo<Minute>();

  /** `now`: milliseconds since 1970. */
  note(answer: SlowAnswer, now: number): void {
    const { requests } = this.#minuteOf(now);
    // Every request comes by here, and most go no further.
    if (requests.length >= SLOW_REQUESTS_A_MINUTE && requests.at(-1)!.ms >= answer.ms) return;
    const { request, ...rest } = answer;
    const subject = request === undefined ? '' : subjectOf(request);
    keepLargest(requests, { ...rest, subject, time: now }, SLOW_REQUESTS_A_MINUTE, ({ ms }) => ms);
  }

  /** Those since `from`, the slowest first. */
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

/** Whatever names a node, a service or an instance. Of several the first. */
function placeOf(what: object): string {
  const { path, service, id, operations, queries } = what as Readonly<Record<string, unknown>>;
  if (typeof path === 'string') return path;
  if (typeof service === 'string') return id ? `${service}/${id}` : service;
  const several = Array.isArray(operations) ? operations : queries;
  if (!Array.isArray(several) || several.length === 0) return '';
  return `${placeOf(several[0])}${several.length > 1 ? ` and ${several.length - 1} more` : ''}`;
}
