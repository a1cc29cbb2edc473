/**
 * Worker thread pool of the load generator. This file must stay next to the worker script, because
 * the bundle puts both in one directory.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import { EXIT, Exit, Failure } from '../../errors.js';
import { type LoadResult, mergeResults } from './results.js';
import type { FleetConfig } from './simulated-servers.js';
import type { LoadInterval, WorkerRequest, WorkerResponse } from './thread.js';

/** One thread per CPU. Additional threads would only compete for the same cores. */
const THREADS_MAX = availableParallelism();
/**
 * Time that a worker gets to deregister its servers at shutdown, in case the cluster is
 * unreachable.
 */
const CLOSE_MS_MAX = 10_000;
/** The value of `threadId` after a worker has exited. */
const EXITED_THREAD_ID = -1;
const RETRY_HINT = 'see `rollcall status`, then try again';

/**
 * Splits the load evenly across worker threads. Each worker has its own event loop and simulated
 * servers.
 */
export class WorkerPool {
  readonly #config: Omit<FleetConfig, 'prefix'>;
  readonly #runId = randomBytes(4).toString('hex');
  readonly #threads: Worker[] = [];
  #isClosed = false;

  constructor(config: Omit<FleetConfig, 'prefix'>) {
    this.#config = config;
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
  async addWorker(): Promise<void> {
    if (this.#isClosed) throw new Exit(EXIT.interrupted);
    const prefix = `bench-${this.#runId}-${this.size}`;
    const workerData: FleetConfig = { ...this.#config, prefix };
    const thread = new Worker(new URL('./thread.js', import.meta.url), { workerData });
    this.#threads.push(thread);
    await waitForResponse(thread);
  }

  /**
   * Runs one load interval on all workers and merges their results. Rejects if the pool is closed.
   */
  async runInterval({ perSecond, durationMs }: LoadInterval): Promise<LoadResult> {
    if (this.#isClosed) throw new Exit(EXIT.interrupted);
    const workerInterval = { perSecond: perSecond / this.size, durationMs };
    const responses = await Promise.all(
      this.#threads.map((thread) => sendRequest(thread, workerInterval)),
    );
    return mergeResults(
      responses.flatMap((response) => (response.type === 'outcome' ? [response.result] : [])),
    );
  }

  /**
   * Stops the workers, which deregister their servers and delete their nodes, including those of
   * in-flight operations.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(
      this.#threads.splice(0).map(async (thread) => {
        thread.postMessage('close' satisfies WorkerRequest);
        // Ignore worker errors during shutdown: there is no caller left to report them to.
        thread.on('error', () => {});
        const terminateTimer = setTimeout(() => void thread.terminate(), CLOSE_MS_MAX);
        if (thread.threadId !== EXITED_THREAD_ID) await once(thread, 'exit').catch(() => {});
        clearTimeout(terminateTimer);
      }),
    );
  }
}

function sendRequest(thread: Worker, request: WorkerRequest): Promise<WorkerResponse> {
  const response = waitForResponse(thread);
  thread.postMessage(request);
  return response;
}

function waitForResponse(thread: Worker): Promise<WorkerResponse> {
  return new Promise((resolve, reject) => {
    const onExit = (): void =>
      reject(new Error('a worker thread of the load generator exited unexpectedly'));
    thread.once('exit', onExit).once('error', reject);
    thread.once('message', (response: WorkerResponse) => {
      thread.off('exit', onExit).off('error', reject);
      if (response.type === 'failed') reject(new Failure(response.message, RETRY_HINT));
      else resolve(response);
    });
  });
}
