/**
 * A small job queue with a limited number of workers. Jobs are nodes under `/jobs/NAME/todo`. A
 * worker claims a job with an ephemeral node under `/jobs/NAME/claims`. If the worker dies, its
 * claim disappears and another worker takes the job.
 *
 * Invariant: only the worker that completed a job removes it from the queue.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

const JOBS_MAX = 10_000;
/**
 * Maximum attempts per job, so that a job that always crashes its worker cannot take down all
 * workers.
 */
const TRIES_MAX = 5;
const SESSION_TIMEOUT_MS = 2_000;
const RETRY_DELAY_MS = 20;

export class Jobs {
  #client;
  #path;
  #workerSlots;
  #todo = new Map();
  #claimed = new Set();
  #changes = new EventTarget();

  /**
   * `limit` is the maximum number of workers active at once across all machines. The other workers
   * stand by.
   */
  constructor(client, name, { limit }) {
    this.#client = client;
    this.#path = `/jobs/${name}`;
    this.#workerSlots = client.semaphore(`/locks/jobs-${name}`, { limit });
    client.watch(this.#path, { scope: 'subtree' }).subscribe((event) => {
      if (event.type === 'snapshot') this.#applySnapshot(event.nodes);
      if (event.type === 'change') for (const change of event.changes) this.#applyChange(change);
      this.#changes.dispatchEvent(new Event('change'));
    });
  }

  /**
   * The number of jobs that are waiting or running, and the list of jobs that used up their
   * attempts.
   */
  get state() {
    const failed = [...this.#todo.values()].filter(({ tries }) => tries >= TRIES_MAX);
    return { open: this.#todo.size - failed.length, failed: failed.map(({ job }) => job) };
  }

  /**
   * Adds a job to the queue. `job` should describe the work and point to its data, not contain the
   * data.
   */
  async add(job) {
    if (this.#todo.size >= JOBS_MAX) throw new Error(`the job queue is full (${JOBS_MAX} jobs)`);
    const options = { sequential: true, parents: true };
    await this.#client.create(`${this.#path}/todo/n-`, JSON.stringify({ job, tries: 0 }), options);
  }

  /**
   * Processes jobs one at a time whenever this process holds a worker slot, until the client is
   * closed. The handler's `signal` aborts when another worker may take over the job.
   */
  async work(handler) {
    await this.#client.put(`${this.#path}/claims`, '');
    for (;;) {
      try {
        await this.#workerSlots.run(({ signal }) => this.#workInSlot(signal, handler));
      } catch (error) {
        // The slot or the session was lost, as in a long cluster outage, so wait for a slot again.
        if (error.reason !== 'LOCK_LOST' && error.code !== 'SESSION_EXPIRED') throw error;
      }
    }
  }

  async #workInSlot(slotSignal, make) {
    while (!slotSignal.aborted) {
      const session = await this.#client.session({ timeoutMs: SESSION_TIMEOUT_MS });
      const signal = AbortSignal.any([slotSignal, session.signal]);
      while (!signal.aborted) {
        const id = this.#findUnclaimedJob();
        if (id !== undefined) await this.#runJob(id, { session, signal, make });
        else await once(this.#changes, 'change', { signal }).catch(() => {});
      }
      await session.close();
    }
  }

  #findUnclaimedJob() {
    const isClaimable = ([id, { tries }]) => tries < TRIES_MAX && !this.#claimed.has(id);
    return [...this.#todo].find(isClaimable)?.[0];
  }

  async #runJob(id, { session, signal, make }) {
    const { job, tries } = this.#todo.get(id);
    const [todo, claim] = [`${this.#path}/todo/${id}`, `${this.#path}/claims/${id}`];
    try {
      // Count the attempt before running the job, because the job may crash its worker.
      const updatedJob = JSON.stringify({ job, tries: tries + 1 });
      await session.transact((t) =>
        t.create(claim, '', { kind: 'ephemeral' }).set(todo, updatedJob),
      );
    } catch {
      // Another worker claimed the job first. The watch will report that shortly.
      return sleep(RETRY_DELAY_MS);
    }
    try {
      await make(job, { signal, tries });
      await session.transact((t) => t.delete(claim).delete(todo));
    } catch (error) {
      process.stderr.write(`job ${id}, attempt ${tries + 1}: ${error.message}\n`);
      if (!signal.aborted) await session.delete(claim);
    }
  }

  #applySnapshot(nodes) {
    this.#todo.clear();
    this.#claimed.clear();
    for (const node of nodes) this.#applyChange({ type: 'created', path: node.path, node });
  }

  #applyChange({ type, path, node }) {
    const [list, id] = path.split('/').slice(3);
    const exists = type !== 'deleted';
    if (id === undefined) return;
    if (list === 'claims' && exists) this.#claimed.add(id);
    if (list === 'claims' && !exists) this.#claimed.delete(id);
    if (list === 'todo' && exists) this.#todo.set(id, JSON.parse(Buffer.from(node.data)));
    if (list === 'todo' && !exists) this.#todo.delete(id);
  }
}
