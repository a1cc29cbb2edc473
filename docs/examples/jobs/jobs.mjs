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
const SESSION_MS = 2_000;
const AGAIN_MS = 20;

export class Jobs {
  #client;
  #path;
  #places;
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
    this.#places = client.semaphore(`/locks/jobs-${name}`, { limit });
    client.watch(this.#path, { scope: 'subtree' }).subscribe((event) => {
      if (event.type === 'snapshot') this.#begin(event.nodes);
      if (event.type === 'change') for (const change of event.changes) this.#see(change);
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
  async work(make) {
    await this.#client.put(`${this.#path}/claims`, '');
    for (;;) {
      try {
        await this.#places.run(({ signal }) => this.#workAt(signal, make));
      } catch (error) {
        // The session expired during a long cluster outage, so wait for a worker slot again.
        if (error.code !== 'SESSION_EXPIRED') throw error;
      }
    }
  }

  async #workAt(place, make) {
    while (!place.aborted) {
      const session = await this.#client.session({ timeoutMs: SESSION_MS });
      const signal = AbortSignal.any([place, session.signal]);
      while (!signal.aborted) {
        const id = this.#next();
        if (id !== undefined) await this.#do(id, { session, signal, make });
        else await once(this.#changes, 'change', { signal }).catch(() => {});
      }
      await session.close();
    }
  }

  #next() {
    const isFree = ([id, { tries }]) => tries < TRIES_MAX && !this.#claimed.has(id);
    return [...this.#todo].find(isFree)?.[0];
  }

  async #do(id, { session, signal, make }) {
    const { job, tries } = this.#todo.get(id);
    const [todo, claim] = [`${this.#path}/todo/${id}`, `${this.#path}/claims/${id}`];
    try {
      // Count the attempt before running the job, because the job may crash its worker.
      const begun = JSON.stringify({ job, tries: tries + 1 });
      await session.transact((t) => t.create(claim, '', { kind: 'ephemeral' }).set(todo, begun));
    } catch {
      // Another worker claimed the job first. The watch will report that shortly.
      return sleep(AGAIN_MS);
    }
    try {
      await make(job, { signal, tries });
      await session.transact((t) => t.delete(claim).delete(todo));
    } catch (error) {
      process.stderr.write(`job ${id}, attempt ${tries + 1}: ${error.message}\n`);
      if (!signal.aborted) await session.delete(claim);
    }
  }

  #begin(nodes) {
    this.#todo.clear();
    this.#claimed.clear();
    for (const node of nodes) this.#see({ type: 'created', path: node.path, node });
  }

  #see({ type, path, node }) {
    const [list, id] = path.split('/').slice(3);
    const isThere = type !== 'deleted';
    if (id === undefined) return;
    if (list === 'claims' && isThere) this.#claimed.add(id);
    if (list === 'claims' && !isThere) this.#claimed.delete(id);
    if (list === 'todo' && isThere) this.#todo.set(id, JSON.parse(Buffer.from(node.data)));
    if (list === 'todo' && !isThere) this.#todo.delete(id);
  }
}
