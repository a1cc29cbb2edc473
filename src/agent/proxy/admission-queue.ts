/**
 * Decides when a request or TCP connection is forwarded, so that an overloaded agent keeps its goodput.
 *
 * A caller that times out reconnects. The kernel's accept queue is FIFO, and Node.js takes one
 * connection from it per iteration of the event loop, so it would fill with callers that have left.
 * Accepting therefore has priority over serving new connections, which wait here instead, and are
 * served newest first once the queue is slow (adaptive LIFO).
 */
import type { Clock } from '../../common/lib/environment.js';
import * as limits from './limits.js';
import { ProxyError } from './proxy-error.js';

export interface Job {
  /** False for the later requests of a connection. Delaying those would cause more reconnects. */
  readonly isNewConnection: boolean;
  isAbandoned(): boolean;
  /** Forwards the job, or fails it with the error. */
  start(error?: ProxyError): void;
}

export class AdmissionQueue {
  readonly #clock: Clock;
  readonly #onAbandoned: () => void;
  /** The jobs of this iteration. Each connection has at most one job, which limits all lists. */
  #arrived: Job[] = [];
  /** Those of the previous one. Node.js reads the end of a stream one iteration after its data. */
  #previous: Job[] = [];
  /** The jobs of new connections, oldest first. */
  readonly #waiting: { readonly job: Job; readonly sinceMs: number }[] = [];
  #hasAccepted = false;
  #acceptsSinceBatch = 0;
  #isScheduled = false;

  constructor(clock: Clock, onAbandoned: () => void) {
    this.#clock = clock;
    this.#onAbandoned = onAbandoned;
  }

  /** Records that a connection was accepted in this iteration, so that more may be waiting. */
  onAccepted(): void {
    this.#hasAccepted = true;
  }

  add(job: Job): void {
    this.#arrived.push(job);
    this.#schedule();
  }

  #schedule(): void {
    if (!this.#isScheduled) setImmediate(() => this.#run());
    this.#isScheduled = true;
  }

  #run(): void {
    const nowMs = this.#clock.nowMs();
    const jobs = this.#previous;
    this.#previous = this.#arrived;
    this.#arrived = [];
    this.#isScheduled = false;
    for (const job of jobs) {
      if (job.isNewConnection) this.#waiting.push({ job, sinceMs: nowMs });
      else this.#start(job);
    }
    this.#shed(nowMs);
    const prefersAccepting =
      this.#hasAccepted &&
      ++this.#acceptsSinceBatch < limits.ACCEPTS_PER_BATCH_MAX &&
      this.#waiting.length < limits.QUEUE_LENGTH_MAX;
    this.#hasAccepted = false;
    if (!prefersAccepting) this.#startBatch(nowMs);
    if (this.#previous.length + this.#waiting.length > 0) this.#schedule();
  }

  #shed(nowMs: number): void {
    while (this.#waiting.length > 0) {
      const { job, sinceMs } = this.#waiting[0]!;
      if (job.isAbandoned()) this.#onAbandoned();
      else if (nowMs - sinceMs >= limits.QUEUE_TIMEOUT_MS) job.start(QUEUE_TIMEOUT_ERROR);
      else return;
      this.#waiting.shift();
    }
  }

  #startBatch(nowMs: number): void {
    const waiting = this.#waiting;
    this.#acceptsSinceBatch = 0;
    for (let i = 0; i < limits.BATCH_SIZE && waiting.length > 0; i++) {
      const delayMs = nowMs - waiting[0]!.sinceMs;
      // Callers that reconnect after each response would otherwise starve the oldest.
      const takesOldest =
        delayMs < limits.QUEUE_LIFO_MS || (delayMs >= limits.QUEUE_AGING_MS && i % 2 === 0);
      this.#start((takesOldest ? waiting.shift() : waiting.pop())!.job);
    }
  }

  #start(job: Job): void {
    if (job.isAbandoned()) this.#onAbandoned();
    else job.start();
  }
}

const QUEUE_TIMEOUT_ERROR = new ProxyError(
  'overloaded',
  `the connection has waited for ${limits.QUEUE_TIMEOUT_MS / 1000} s: reuse connections, or give the agent more CPU time`,
);
