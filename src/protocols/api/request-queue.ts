/**
 * Runs the requests that have the same key one at a time, in order of arrival. The time that a
 * request waits counts against its timeout. Identical requests that wait together are coalesced.
 *
 * Invariant: a request shares only the result of one that started after it arrived.
 */
import type { Time } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';

/** Maximum number of requests with one key, including the running one and expired ones. */
export const QUEUED_REQUESTS_MAX = 1_000;

interface Queue {
  length: number;
  /** Resolves when the last request has finished, whether or not it succeeded. */
  tail: Promise<unknown>;
  /** The number of requests that have arrived. */
  arrivals: number;
  /** The request that ran last, if it succeeded. */
  latest?: CompletedRequest | undefined;
}

interface CompletedRequest {
  readonly fingerprint: string;
  readonly arrivalsAtStart: number;
  readonly result: unknown;
}

export class RequestQueue {
  readonly #time: Pick<Time, 'nowMs' | 'after'>;
  readonly #queues = new Map<string, Queue>();

  constructor(time: Pick<Time, 'nowMs' | 'after'>) {
    this.#time = time;
  }

  /**
   * Calls `request` with what remains of `timeoutMs`. Rejects with UNAVAILABLE, without calling it,
   * if the queue is full or no time remains. Requests with the same `fingerprint` are identical.
   */
  async run<Result>(
    key: string,
    timeoutMs: number,
    request: (remainingMs: number) => Promise<Result>,
    fingerprint?: string,
  ): Promise<Result> {
    const queue: Queue = this.#queues.get(key) ?? {
      length: 0,
      arrivals: 0,
      tail: Promise.resolve(),
    };
    if (queue.length >= QUEUED_REQUESTS_MAX) throw createBusyError();
    const deadlineMs = this.#time.nowMs() + timeoutMs;
    const arrival = ++queue.arrivals;
    const start = async (remainingMs: number): Promise<Result> => {
      const { latest, arrivals: arrivalsAtStart } = queue;
      if (latest && latest.fingerprint === fingerprint && arrival <= latest.arrivalsAtStart)
        return latest.result as Result;
      queue.latest = undefined;
      const result = await request(remainingMs);
      if (fingerprint !== undefined) queue.latest = { fingerprint, arrivalsAtStart, result };
      return result;
    };
    return new Promise((resolve, reject) => {
      let isExpired = false;
      const runAfterWait = async (previous: Promise<unknown>) => {
        // An earlier request may have a longer timeout than this one.
        const cancel = this.#time.after(timeoutMs, () => {
          isExpired = true;
          reject(createBusyError());
        });
        await previous;
        cancel();
        const remainingMs = Math.ceil(deadlineMs - this.#time.nowMs());
        if (isExpired || remainingMs <= 0) throw createBusyError();
        return start(remainingMs);
      };
      const result = queue.length === 0 ? start(timeoutMs) : runAfterWait(queue.tail);
      queue.length++;
      queue.tail = result
        .finally(() => {
          if (--queue.length === 0) this.#queues.delete(key);
        })
        .then(resolve, reject);
      this.#queues.set(key, queue);
    });
  }
}

function createBusyError(): RollcallError {
  const text = 'earlier requests for this instance are still in progress: retry the request';
  return new RollcallError('UNAVAILABLE', text);
}
