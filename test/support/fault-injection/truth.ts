/**
 * Records the ground truth of a cluster of real processes. It watches the whole tree on each member
 * from a given revision, bypassing all proxies. The members' events must agree, and together they
 * must cover every revision. A range that all members missed is reported as an error, never
 * guessed.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Client, WatchEvent } from '../../../src/client/index.js';
import type { EventBatch } from '../../../src/common/model/event.js';
import { NO_INDEX } from '../../../src/common/model/id-types.js';
import type { TreeNode } from '../../../src/common/model/node.js';
import { comparePaths } from '../../../src/common/model/path.js';
import type { GroundTruth } from '../../sim/checkers/history.js';
import { until } from './drill.js';
import { readAllNodes, toEventBatch } from './recorded-client.js';

export interface Observer {
  /** The member's name. */
  readonly name: string;
  readonly client: Client;
}

/** The tree state at the start of one window of a longer run. */
export interface BaseState {
  readonly revision: number;
  readonly nodes: readonly TreeNode[];
}

export const EMPTY_BASE: BaseState = { revision: NO_INDEX, nodes: [] };

/**
 * A barrier node that only the recorder writes. A watch that has seen its latest change has seen
 * all earlier changes.
 */
const BARRIER_PATH = '/mark';
const TIMEOUT_MS = 30_000;

interface MemberWatch {
  readonly name: string;
  readonly client: Client;
  /** The revision up to which this member has delivered all events. */
  revision: number;
  /** Revision ranges (after, through] for which the watch received a snapshot instead of events. */
  readonly missedRanges: (readonly [number, number])[];
}

export class TruthRecorder {
  /** Descriptions of the disagreements found between members. */
  readonly problems: string[] = [];
  readonly #base: BaseState;
  readonly #memberWatches: MemberWatch[];
  readonly #batches = new Map<number, EventBatch>();
  /** The members that reported each revision. */
  readonly #reporters = new Map<number, Set<MemberWatch>>();
  readonly #subscriptions: Disposable[];

  constructor(observers: readonly Observer[], base: BaseState) {
    this.#base = base;
    this.#memberWatches = observers.map((observer) => ({
      ...observer,
      revision: base.revision,
      missedRanges: [],
    }));
    this.#subscriptions = this.#memberWatches.map((memberWatch) => {
      const watch = memberWatch.client.watch('/', { scope: 'subtree', from: base.revision });
      return watch.subscribe(
        (event) => this.#handleEvent(memberWatch, event),
        (error) => error && this.problems.push(`${memberWatch.name}: its watch ended: ${error}`),
      );
    });
  }

  /**
   * Stops recording and returns the ground truth. Call it after all writes have stopped and all
   * members are running.
   */
  async finish(): Promise<GroundTruth> {
    const [first] = this.#memberWatches;
    const barrierRevision = await this.#writeBarrier(first!.client);
    await Promise.all(
      this.#memberWatches.map((memberWatch) =>
        until(
          () => memberWatch.revision >= barrierRevision,
          `${memberWatch.name} delivers revision ${barrierRevision}`,
          TIMEOUT_MS,
        ),
      ),
    );
    for (const subscription of this.#subscriptions) subscription[Symbol.dispose]();
    const final = await this.#readAndCompareTrees();
    const { revision: from, nodes } = this.#base;
    const batches = [...this.#batches.values()].sort((a, b) => a.revision - b.revision);
    this.#findMissingEvents();
    this.#findGaps();
    return { from, to: barrierRevision, batches, base: nodes, final, entries: undefined };
  }

  async #writeBarrier(client: Client): Promise<number> {
    const options = { timeoutMs: TIMEOUT_MS };
    const exists = (await client.get(BARRIER_PATH, options)) !== undefined;
    const text = `after ${this.#base.revision}`;
    const { revision } = exists
      ? await client.set(BARRIER_PATH, text, options)
      : await client.create(BARRIER_PATH, text, options);
    return revision;
  }

  /**
   * Reads each member's local copy of the tree, checks that all copies are equal, and returns the
   * nodes.
   */
  async #readAndCompareTrees(): Promise<TreeNode[]> {
    const read = async ({ client }: MemberWatch) => readAllNodes(client, 'session');
    const trees = await Promise.all(this.#memberWatches.map(read));
    const [tree, ...others] = trees;
    for (const [i, other] of others.entries()) {
      const paths = new Set([...tree!.keys(), ...other.keys()]);
      const differing = [...paths].filter(
        (path) => !isDeepStrictEqual(tree!.get(path), other.get(path)),
      );
      if (differing.length === 0) continue;
      const names = `${this.#memberWatches[0]!.name} and ${this.#memberWatches[i + 1]!.name}`;
      this.problems.push(`${names} hold different nodes: ${differing.slice(0, 5).join(' ')}`);
    }
    return [...tree!.values()].sort((a, b) => comparePaths(a.path, b.path));
  }

  #handleEvent(memberWatch: MemberWatch, event: WatchEvent): void {
    if (event.type === 'stale') return;
    if (event.type === 'snapshot')
      memberWatch.missedRanges.push([memberWatch.revision, event.revision]);
    if (event.type === 'change') this.#compare(memberWatch, toEventBatch(event));
    memberWatch.revision = event.revision;
  }

  #compare(memberWatch: MemberWatch, batch: EventBatch): void {
    const earlierBatch = this.#batches.get(batch.revision);
    const reporters = this.#reporters.get(batch.revision) ?? new Set();
    this.#reporters.set(batch.revision, reporters.add(memberWatch));
    if (earlierBatch === undefined) this.#batches.set(batch.revision, batch);
    else if (!isDeepStrictEqual(earlierBatch, batch)) {
      this.problems.push(
        `revision ${batch.revision}: ${memberWatch.name} reported different events`,
      );
    }
    if (batch.revision <= memberWatch.revision) {
      this.problems.push(
        `${memberWatch.name} delivered revision ${batch.revision} after ${memberWatch.revision}`,
      );
    }
  }

  /**
   * Reports each revision that one member delivered and another omitted without sending a snapshot
   * for it.
   */
  #findMissingEvents(): void {
    for (const [revision, reporters] of this.#reporters) {
      const nonReporters = this.#memberWatches.filter(
        (memberWatch) =>
          !reporters.has(memberWatch) && !memberWatch.missedRanges.some(containsRevision(revision)),
      );
      for (const { name } of nonReporters)
        this.problems.push(`${name} did not deliver revision ${revision}`);
    }
  }

  /** Reports the revision ranges that all members missed, for which the ground truth is unknown. */
  #findGaps(): void {
    const [first, ...others] = this.#memberWatches;
    let gaps = first!.missedRanges;
    for (const { missedRanges } of others) gaps = intersect(gaps, missedRanges);
    for (const [after, through] of gaps) {
      this.problems.push(`no member delivered the events in (${after}, ${through}]`);
    }
  }
}

type RevisionRange = readonly [number, number];

const containsRevision = (revision: number) => (range: RevisionRange) =>
  range[0] < revision && revision <= range[1];

function intersect(
  ranges: readonly RevisionRange[],
  others: readonly RevisionRange[],
): RevisionRange[] {
  return ranges.flatMap(([after, through]) =>
    others.flatMap((other): RevisionRange[] => {
      const low = Math.max(after, other[0]);
      const high = Math.min(through, other[1]);
      return low < high ? [[low, high]] : [];
    }),
  );
}

/** Reads the current tree as a base state. The cluster must be idle. */
export async function readBase(client: Client): Promise<BaseState> {
  await client.get('/');
  const nodes = await readAllNodes(client, 'session');
  const { revision } = await client.list('/', { limit: 1 });
  return { revision, nodes: [...nodes.values()] };
}
