/**
 * A group's worker as release 0.2.0 implements it: it computes the whole assignment from a watch,
 * and claims and releases its own keys. test/compat/upgrade runs the release's real code.
 */
import { createHash } from 'node:crypto';
import type { OwnedKey, Session, TreeNode } from '../../../../src/client/index.js';
import { sleep } from '../../../../src/common/lib/time/timeout.js';
import { compareNodesByCreation } from '../../../../src/common/model/node.js';
import { KeyAssigner } from '../../../support/client/released-key-assigner.js';
import type { Machine } from './machine.js';

const STEP_MS = 20;
const readText = (node: TreeNode) => Buffer.from(node.data).toString();

export class ReleasedWorker {
  readonly #machine: Machine;
  readonly #path: string;
  readonly #keys: readonly string[];
  readonly #fn: (owned: OwnedKey<number>) => Promise<void>;
  readonly #nodes = new Map<string, TreeNode>();
  readonly #runs = new Map<string, { stop: AbortController; isDone: boolean }>();
  #revision = 0;
  #isLeaving = false;

  constructor(
    machine: Machine,
    path: string,
    keys: readonly number[],
    fn: (owned: OwnedKey<number>) => Promise<void>,
  ) {
    this.#machine = machine;
    this.#path = path;
    this.#keys = keys.map(String).sort();
    this.#fn = fn;
  }

  leave(): void {
    this.#isLeaving = true;
  }

  /** Resolves when it has left, or has lost its session. */
  async run(): Promise<void> {
    const { client, time } = this.#machine;
    await using session = await client.session();
    const stopAll = () => {
      for (const { stop } of this.#runs.values()) stop.abort();
    };
    session.signal.addEventListener('abort', stopAll);
    await client.put(`${this.#path}/keys`, '');
    await client.put(`${this.#path}/shares`, '');
    const data = JSON.stringify(this.#keys);
    const list = `${this.#path}/shares/${createHash('sha256').update(data).digest('hex').slice(0, 32)}`;
    const { path } = await session.create(`${this.#path}/participant-seq-`, '', {
      sequential: true,
    });
    const id = path.slice(this.#path.length + 1);
    await client.put(list, data);
    await session.create(`${list}/${id}`);
    session.watch(this.#path, { scope: 'subtree' }).subscribe((event) => {
      if (event.type !== 'snapshot' && event.type !== 'change') return;
      if (event.type === 'snapshot') this.#nodes.clear();
      for (const { type, node } of event.type === 'change'
        ? event.changes
        : event.nodes.map((node) => ({ type: 'created', node })))
        if (type === 'deleted') this.#nodes.delete(node.path.slice(this.#path.length + 1));
        else this.#nodes.set(node.path.slice(this.#path.length + 1), node);
      this.#revision = event.revision;
    });
    for (let seen = 0; !this.#isLeaving && !session.signal.aborted; await sleep(time, STEP_MS)) {
      const hasStopped = this.#runs.values().some(({ isDone }) => isDone);
      if (seen === this.#revision && !hasStopped) continue;
      seen = this.#revision;
      await this.#reconcile(session, id).catch(() => {
        seen = 0;
      });
    }
    if (!session.signal.aborted) await session.delete(`${list}/${id}`);
    stopAll();
    while (this.#runs.values().some(({ isDone }) => !isDone)) await sleep(time, STEP_MS);
  }

  async #reconcile(session: Session, id: string): Promise<void> {
    const wanted = this.#assign(id);
    for (const [key, run] of this.#runs) if (!wanted.has(key)) run.stop.abort();
    for (const key of this.#keys) {
      const node = this.#nodes.get(`keys/${key}`);
      if (node !== undefined && readText(node) === id && !this.#runs.has(key))
        if (session.state === 'CONNECTED') this.#start(key, node.stat.createRevision);
    }
    const released = [...this.#runs].flatMap(([key, { isDone }]) => (isDone ? key : []));
    const claimed = [...wanted].filter((key) => !this.#nodes.has(`keys/${key}`));
    if (released.length + claimed.length === 0) return;
    await session.transact((t) => {
      for (const key of released) t.delete(`${this.#path}/keys/${key}`);
      if (released.length === 0)
        for (const key of claimed) t.createEphemeral(`${this.#path}/keys/${key}`, id);
    });
    for (const key of released) this.#runs.delete(key);
  }

  #start(key: string, fencingToken: number): void {
    const run = { stop: new AbortController(), isDone: false };
    const { signal } = run.stop;
    const stopped = new Promise<void>((done) => signal.addEventListener('abort', () => done()));
    this.#runs.set(key, run);
    void this.#fn({ key: Number(key), fencingToken, signal, stopped }).then(() => {
      run.isDone = true;
    });
  }

  #assign(id: string): Set<string> {
    const entries = [...this.#nodes];
    const lists = new Map<string, string[]>();
    const listsById = new Map<string, string[]>();
    for (const [name] of entries) {
      const [first, hash, participant] = name.split('/');
      if (first !== 'shares' || participant === undefined) continue;
      const parse = () => JSON.parse(readText(this.#nodes.get(`shares/${hash}`)!));
      listsById.set(participant, lists.getOrInsertComputed(hash!, parse));
    }
    const offers = entries
      .filter(([name]) => listsById.has(name))
      .sort(([, a], [, b]) => compareNodesByCreation(a, b))
      .map(([participant]) => ({ participant, keys: listsById.get(participant)! }));
    return new KeyAssigner(offers).assign(id, (key) => {
      const node = this.#nodes.get(`keys/${key}`);
      return node && readText(node);
    });
  }
}
