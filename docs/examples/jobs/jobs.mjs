/**
 * A short list of jobs, and a few workers for it. A job stands below `/jobs/NAME/todo`. Who works on it has a node of his session below
 * `/jobs/NAME/claims`: if he dies, that goes, and another takes the job. Invariant: a job leaves the list only by the worker who has done it.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

const JOBS_MAX = 10_000;
/** A job that ends its worker each time must not end all of them. */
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

  /** `limit`: so many workers of all machines work at once, the others stand by. */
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

  /** How many wait or are worked on, and those that failed too often. */
  get state() {
    const failed = [...this.#todo.values()].filter(({ tries }) => tries >= TRIES_MAX);
    return { open: this.#todo.size - failed.length, failed: failed.map(({ job }) => job) };
  }

  /** `job` says what is to be done, and where the data are: it is no place for them. */
  async add(job) {
    if (this.#todo.size >= JOBS_MAX) throw new Error(`${JOBS_MAX} jobs wait already`);
    const options = { sequential: true, parents: true };
    await this.#client.create(`${this.#path}/todo/n-`, JSON.stringify({ job, tries: 0 }), options);
  }

  /**
   * One job after the other, whenever this process has a place: until the client is closed. `signal` aborts when another may get the job.
   */
  async work(make) {
    await this.#client.put(`${this.#path}/claims`, '');
    for (;;) {
      try {
        await this.#places.run(({ signal }) => this.#workAt(signal, make));
      } catch (error) {
        // The cluster was away for too long: this process gets in line again.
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
      // Counted before it begins: the job may end its worker.
      const begun = JSON.stringify({ job, tries: tries + 1 });
      await session.transact((t) => t.create(claim, '', { kind: 'ephemeral' }).set(todo, begun));
    } catch {
      // Somebody else has it, and the list will say so in a moment.
      return sleep(AGAIN_MS);
    }
    try {
      await make(job, { signal, tries });
      await session.transact((t) => t.delete(claim).delete(todo));
    } catch (error) {
      process.stderr.write(`job ${id}, try ${tries + 1}: ${error.message}\n`);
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
