/**
 * Records the ground truth of a cluster of real processes. It watches the whole tree on each member
 * from a given revision, bypassing all proxies. The members' events must agree, and together they
 * must cover every revision. A range that all members missed is reported as an error, never
 * guessed.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Client, WatchEvent } from '../../src/client/index.js';
import type { EventBatch } from '../../src/model/event.js';
import { NO_INDEX } from '../../src/model/ids.js';
import type { TreeNode } from '../../src/model/node.js';
import { comparePaths } from '../../src/model/path.js';
import type { Truth } from '../sim/checkers/history.js';
import { until } from './drill.js';
import { batchOf, readAll } from './rig-recorded.js';

export interface Observer {
  /** The member's name. */
  readonly name: string;
  readonly client: Client;
}

/** The tree state at the start of one window of a longer run. */
export interface Base {
  readonly revision: number;
  readonly nodes: readonly TreeNode[];
}

export const BEGINNING: Base = { revision: NO_INDEX, nodes: [] };

/**
 * A barrier node that only the recorder writes. A watch that has seen its latest change has seen
 * all earlier changes.
 */
const MARK = '/mark';
const PATIENCE_MS = 30_000;

interface Follower {
  readonly name: string;
  readonly client: Client;
  /** The revision up to which this member has delivered all events. */
  revision: number;
  /** Revision ranges (after, through] for which the watch received a snapshot instead of events. */
  readonly missed: (readonly [number, number])[];
}

export class TruthRecorder {
  /** Descriptions of the disagreements found between members. */
  readonly problems: string[] = [];
  readonly #base: Base;
  readonly #followers: Follower[];
  readonly #batches = new Map<number, EventBatch>();
  /** The members that reported each revision. */
  readonly #tellers = new Map<number, Set<Follower>>();
  readonly #subscriptions: Disposable[];

  constructor(observers: readonly Observer[], base: Base) {
    this.#base = base;
    this.#followers = observers.map((observer) => ({
      ...observer,
      revision: base.revision,
      missed: [],
    }));
    this.#subscriptions = this.#followers.map((follower) => {
      const watch = follower.client.watch('/', { scope: 'subtree', from: base.revision });
      return watch.subscribe(
        (event) => this.#take(follower, event),
        (error) => error && this.problems.push(`${follower.name}: its watch ended: ${error}`),
      );
    });
  }

  /**
   * Stops recording and returns the ground truth. Call it after all writes have stopped and all
   * members are running.
   */
  async finish(): Promise<Truth> {
    const [first] = this.#followers;
    const marked = await this.#mark(first!.client);
    await Promise.all(
      this.#followers.map((follower) =>
        until(
          () => follower.revision >= marked,
          `${follower.name} delivers revision ${marked}`,
          PATIENCE_MS,
        ),
      ),
    );
    for (const subscription of this.#subscriptions) subscription[Symbol.dispose]();
    const final = await this.#readAlike();
    const { revision: from, nodes } = this.#base;
    const batches = [...this.#batches.values()].sort((a, b) => a.revision - b.revision);
    this.#findSilences();
    this.#findGaps();
    return { from, to: marked, batches, base: nodes, final, entries: undefined };
  }

  async #mark(client: Client): Promise<number> {
    const options = { timeoutMs: PATIENCE_MS };
    const isThere = (await client.get(MARK, options)) !== undefined;
    const text = `after ${this.#base.revision}`;
    const { revision } = isThere
      ? await client.set(MARK, text, options)
      : await client.create(MARK, text, options);
    return revision;
  }

  /**
   * Reads each member's local copy of the tree, checks that all copies are equal, and returns the
   * nodes.
   */
  async #readAlike(): Promise<TreeNode[]> {
    const read = async ({ client }: Follower) => readAll(client, 'session');
    const trees = await Promise.all(this.#followers.map(read));
    const [tree, ...others] = trees;
    for (const [i, other] of others.entries()) {
      const paths = new Set([...tree!.keys(), ...other.keys()]);
      const differing = [...paths].filter(
        (path) => !isDeepStrictEqual(tree!.get(path), other.get(path)),
      );
      if (differing.length === 0) continue;
      const names = `${this.#followers[0]!.name} and ${this.#followers[i + 1]!.name}`;
      this.problems.push(`${names} hold different nodes: ${differing.slice(0, 5).join(' ')}`);
    }
    return [...tree!.values()].sort((a, b) => comparePaths(a.path, b.path));
  }

  #take(follower: Follower, event: WatchEvent): void {
    if (event.type === 'stale') return;
    if (event.type === 'snapshot') follower.missed.push([follower.revision, event.revision]);
    if (event.type === 'change') this.#compare(follower, batchOf(event));
    follower.revision = event.revision;
  }

  #compare(follower: Follower, batch: EventBatch): void {
    const known = this.#batches.get(batch.revision);
    const tellers = this.#tellers.get(batch.revision) ?? new Set();
    this.#tellers.set(batch.revision, tellers.add(follower));
    if (known === undefined) this.#batches.set(batch.revision, batch);
    else if (!isDeepStrictEqual(known, batch)) {
      this.problems.push(`revision ${batch.revision}: ${follower.name} reported different events`);
    }
    if (batch.revision <= follower.revision) {
      this.problems.push(`${follower.name} delivered revision ${batch.revision} after ${follower.revision}`);
    }
  }

  /**
   * Reports each revision that one member delivered and another omitted without sending a snapshot
   * for it.
   */
  #findSilences(): void {
    for (const [revision, tellers] of this.#tellers) {
      const silent = this.#followers.filter(
        (follower) => !tellers.has(follower) && !follower.missed.some(isAround(revision)),
      );
      for (const { name } of silent) this.problems.push(`${name} did not deliver revision ${revision}`);
    }
  }

  /** Reports the revision ranges that all members missed, for which the ground truth is unknown. */
  #findGaps(): void {
    const [first, ...others] = this.#followers;
    let gaps = first!.missed;
    for (const { missed } of others) gaps = intersect(gaps, missed);
    for (const [after, through] of gaps) {
      this.problems.push(`no member delivered the events in (${after}, ${through}]`);
    }
  }
}

type Piece = readonly [number, number];

const isAround = (revision: number) => (piece: Piece) =>
  piece[0] < revision && revision <= piece[1];

function intersect(some: readonly Piece[], others: readonly Piece[]): Piece[] {
  return some.flatMap(([after, through]) =>
    others.flatMap((other): Piece[] => {
      const low = Math.max(after, other[0]);
      const high = Math.min(through, other[1]);
      return low < high ? [[low, high]] : [];
    }),
  );
}

/** Reads the current tree as a base state. The cluster must be idle. */
export async function readBase(client: Client): Promise<Base> {
  await client.get('/');
  const nodes = await readAll(client, 'session');
  const { revision } = await client.list('/', { limit: 1 });
  return { revision, nodes: [...nodes.values()] };
}
