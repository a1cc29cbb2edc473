/** The threads of the load generator. They stand beside the file that they run: a bundle has all of that in one folder. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import { EXIT, Exit, Failure } from '../../errors.js';
import type { FleetPlan } from './fleet.js';
import { merge, type Outcome } from './outcome.js';
import type { Answer, Request, Stretch } from './thread.js';

/** Beyond one for each processor they only take turns. */
const THREADS_MAX = availableParallelism();
/** Time to deregister at the end, from a cluster that may be gone. */
const CLOSE_MS_MAX = 10_000;
/** The error of a thread that has ended. */
const ENDED = -1;
const SEE = 'see `rollcall status`, then try again';

/** The generator's threads: each has its event loop and its servers, and all of them share the load. */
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

  /** One thread more, with its servers on the roll. Rejects once it is closed. */
  async grow(): Promise<void> {
    if (this.#isClosed) throw new Exit(EXIT.interrupted);
    const prefix = `bench-${this.#run}-${this.size}`;
    const workerData: FleetPlan = { ...this.#plan, prefix };
    const thread = new Worker(new URL('./thread.js', import.meta.url), { workerData });
    this.#threads.push(thread);
    await answered(thread);
  }

  /** Rejects once it is closed. */
  async load({ perSecond, durationMs }: Stretch): Promise<Outcome> {
    if (this.#isClosed) throw new Exit(EXIT.interrupted);
    const share = { perSecond: perSecond / this.size, durationMs };
    const answers = await Promise.all(this.#threads.map((thread) => ask(thread, share)));
    return merge(answers.flatMap((it) => (it.type === 'outcome' ? [it.outcome] : [])));
  }

  /** Takes off the roll and out of the tree whatever was made for the load, be it under way. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(
      this.#threads.splice(0).map(async (thread) => {
        thread.postMessage('close' satisfies Request);
        // Whatever it dies of now, nobody is left to be told.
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
    const over = (): void => reject(new Error('a thread of the load generator has stopped'));
    thread.once('exit', over).once('error', reject);
    thread.once('message', (answer: Answer) => {
      thread.off('exit', over).off('error', reject);
      if (answer.type === 'failed') reject(new Failure(answer.message, SEE));
      else resolve(answer);
    });
  });
}
