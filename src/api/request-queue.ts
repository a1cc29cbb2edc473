/**
 * Runs the requests that have the same key one at a time, in order of arrival. The time that a
 * request waits counts against its timeout.
 */
import type { Time } from '../lib/environment.js';
import { RollcallError } from '../model/errors.js';

/** Maximum number of requests with one key, including the one that is running. */
export const QUEUED_REQUESTS_MAX = 1_000;

interface Queue {
  length: number;
  /** Resolves when the last request has finished, whether or not it succeeded. */
  tail: Promise<unknown>;
}

export class RequestQueue {
  readonly #time: Pick<Time, 'nowMs'>;
  readonly #queues = new Map<string, Queue>();

  constructor(time: Pick<Time, 'nowMs'>) {
    this.#time = time;
  }

  /**
   * Calls `request` with what remains of `timeoutMs`. Rejects with UNAVAILABLE, without calling it,
   * if the queue is full or no time remains.
   */
  async run<Result>(
    key: string,
    timeoutMs: number,
    request: (remainingMs: number) => Promise<Result>,
  ): Promise<Result> {
    const queue = this.#queues.get(key) ?? { length: 0, tail: Promise.resolve() };
    if (queue.length >= QUEUED_REQUESTS_MAX) throw createBusyError();
    const deadlineMs = this.#time.nowMs() + timeoutMs;
    const result =
      queue.length === 0
        ? request(timeoutMs)
        : queue.tail.then(() => {
            const remainingMs = Math.ceil(deadlineMs - this.#time.nowMs());
            if (remainingMs <= 0) throw createBusyError();
            return request(remainingMs);
          });
    queue.length++;
    queue.tail = result.catch(() => undefined);
    this.#queues.set(key, queue);
    try {
      return await result;
    } finally {
      if (--queue.length === 0) this.#queues.delete(key);
    }
  }
}

function createBusyError(): RollcallError {
  const text = 'earlier requests for this instance are still in progress: retry the request';
  return new RollcallError('UNAVAILABLE', text);
}
