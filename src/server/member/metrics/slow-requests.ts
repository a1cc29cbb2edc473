/**
 * Slow request log: keeps the slowest requests of each minute of the last hour. Each minute has its
 * own limit, so a bad minute does not evict the others.
 */

import { ByteReader } from '../../../common/codec/byte-buffer.js';
import { decodeBody } from '../../../common/codec/command.js';
import { Fifo } from '../../../common/lib/collections/queue.js';
import type { SlowRequest } from '../../../common/model/diagnostics.js';
import { SLOW_REQUESTS_PER_MINUTE } from '../limits.js';
import type { ReadRequest, Request, WriteRequest } from '../member-api.js';
import { insertIfAmongLargest } from './largest-nodes.js';

const MINUTE_MS = 60_000;
const RETAINED_MINUTES = 60;

export interface CompletedRequest extends Omit<SlowRequest, 'time' | 'subject'> {
  /**
   * The request as the service or the protocol adapter parsed it. Undefined if it could not be
   * parsed.
   */
  readonly request: Request | { readonly type: string } | undefined;
}

interface MinuteBucket {
  readonly number: number;
  readonly requests: SlowRequest[];
}

export class SlowRequests {
  readonly #minutes = new Fifo<MinuteBucket>();

  /**
   * Records a request if it is among the slowest of its minute. `now` is in milliseconds since the
   * Unix epoch.
   */
  record(completedRequest: CompletedRequest, now: number): void {
    const { requests } = this.#getBucket(now);
    // Fast path: most requests are faster than all that are recorded for this minute.
    if (requests.length >= SLOW_REQUESTS_PER_MINUTE && requests.at(-1)!.ms >= completedRequest.ms)
      return;
    const { request, ...rest } = completedRequest;
    const subject = request === undefined ? '' : describeSubject(request);
    insertIfAmongLargest(
      requests,
      { ...rest, subject, time: now },
      SLOW_REQUESTS_PER_MINUTE,
      ({ ms }) => ms,
    );
  }

  /** Returns the recorded requests since `from`, slowest first. */
  since(from: number): SlowRequest[] {
    const retained = [...this.#minutes].flatMap(({ requests }) => requests);
    return retained.filter(({ time }) => time >= from).sort((a, b) => b.ms - a.ms);
  }

  #getBucket(now: number): MinuteBucket {
    const minuteNumber = Math.floor(now / MINUTE_MS);
    const lastBucket = this.#minutes.at(this.#minutes.length - 1);
    if (lastBucket?.number === minuteNumber) return lastBucket;
    const minute = { number: minuteNumber, requests: [] };
    this.#minutes.push(minute);
    if (this.#minutes.length > RETAINED_MINUTES) this.#minutes.shift();
    return minute;
  }
}

function describeSubject(request: object): string {
  if ('body' in request) {
    const { kind, body } = request as WriteRequest;
    return describeTarget(decodeBody(kind, new ByteReader(body)));
  }
  return describeTarget('query' in request ? (request as ReadRequest).query : request);
}

/**
 * Returns the path, service or instance that an operation targets, for the slow request log. For a
 * batch, returns the target of the first operation and the number of the others.
 */
function describeTarget(operation: object): string {
  const { path, service, id, operations, queries } = operation as Readonly<Record<string, unknown>>;
  if (typeof path === 'string') return path;
  if (typeof service === 'string') return id ? `${service}/${id}` : service;
  const batch = Array.isArray(operations) ? operations : queries;
  if (!Array.isArray(batch) || batch.length === 0) return '';
  return `${describeTarget(batch[0])}${batch.length > 1 ? ` and ${batch.length - 1} more` : ''}`;
}
