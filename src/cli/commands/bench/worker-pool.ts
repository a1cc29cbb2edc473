/**
 * Worker thread pool of the load generator. This file must stay next to the worker script, because
 * the bundle puts both in one directory.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import { EXIT, Exit, Failure } from '../../errors.js';
import type { FleetPlan } from './fleet.js';
import { merge, type Outcome } from './outcome.js';
import type { Answer, Request, Stretch } from './thread.js';

/** One thread per CPU. Additional threads would only compete for the same cores. */
const THREADS_MAX = availableParallelism();
/**
 * Time that a worker gets to deregister its servers at shutdown, in case the cluster is
 * unreachable.
 */
const CLOSE_MS_MAX = 10_000;
/** The value of `threadId` after a worker has exited. */
const ENDED = -1;
const SEE = 'see `rollcall status`, then try again';

/**
 * Splits the load evenly across worker threads. Each worker has its own event loop and simulated
 * servers.
 */
export class Crew {
  readonly #plan: Omit<FleetPlan, 'prefix'>;
  readonly #run = randomBytes(4).toString('hex');
  readonly #threads: Worker[] = [];
  #isClosed = false;

  constructor(plan: Omit<FleetPlan, 'prefix'>) {
    this.#plan = plan;
  }

  get size(): number {
    return this.#threads.length;
  }

  get canGrow(): boolean {
    return this.size < THREADS_MAX;
  }

  /**
   * Starts another worker and waits until its servers are registered. Rejects if the pool is
   * closed.
   */
  async grow(): Promise<void> {
    if (this.#isClosed) throw new Exit(EXIT.interrupted);
    const prefix = `bench-${this.#run}-${this.size}`;
    const workerData: FleetPlan = { ...this.#plan, prefix };
    const thread = new Worker(new URL('./thread.js', import.meta.url), { workerData });
    this.#threads.push(thread);
    await answered(thread);
  }

  /**
   * Runs one load interval on all workers and merges their results. Rejects if the pool is closed.
   */
  async load({ perSecond, durationMs }: Stretch): Promise<Outcome> {
    if (this.#isClosed) throw new Exit(EXIT.interrupted);
    const share = { perSecond: perSecond / this.size, durationMs };
    const answers = await Promise.all(this.#threads.map((thread) => ask(thread, share)));
    return merge(answers.flatMap((it) => (it.type === 'outcome' ? [it.outcome] : [])));
  }

  /**
   * Stops the workers, which deregister their servers and delete their nodes, including those of
   * in-flight operations.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(
      this.#threads.splice(0).map(async (thread) => {
        thread.postMessage('close' satisfies Request);
        // Ignore worker errors during shutdown: there is no caller left to report them to.
        thread.on('error', () => {});
        const patience = setTimeout(() => void thread.terminate(), CLOSE_MS_MAX);
        if (thread.threadId !== ENDED) await once(thread, 'exit').catch(() => {});
        clearTimeout(patience);
      }),
    );
  }
}

function ask(thread: Worker, request: Request): Promise<Answer> {
  const answer = answered(thread);
  thread.postMessage(request);
  return answer;
}

function answered(thread: Worker): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const over = (): void => reject(new Error('a worker thread of the load generator exited unexpectedly'));
    thread.once('exit', over).once('error', reject);
    thread.once('message', (answer: Answer) => {
      thread.off('exit', over).off('error', reject);
      if (answer.type === 'failed') reject(new Failure(answer.message, SEE));
      else resolve(answer);
    });
  });
}
