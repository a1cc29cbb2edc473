/**
 * Decides whether a waiter may hold a lock or permit, at a cost that does not depend on the length
 * of the queue. A waiter is blocked while it knows `limit` live nodes ahead of it, its *blockers*.
 * It watches only those, and looks for a replacement when one is deleted. The nearest predecessors
 * are chosen, so that a deletion wakes at most `limit` clients. If a predecessor has a lower limit,
 * it becomes a blocker, and its limit applies (see `countHolders`).
 *
 * Invariant: every live numbered node with a sequence number from `#from` to below `#to` is a
 * blocker, and none has a number below `#floor`. Nodes join only at the back, so a read stays valid
 * for all waiters that existed at its revision, and it need not be linearizable.
 */

import { CREATE_COUNT_MAX, PAGE_NODES_MAX } from '../../common/model/limits.js';
import { compareNodesByCreation, type TreeNode } from '../../common/model/node.js';
import { lastPathSegment } from '../../common/model/path.js';
import {
  findRankToRejoin,
  formatEndCursor,
  formatName,
  formatQueuePrefix,
  isQueueNode,
  parseLimit,
  parseQueueRole,
  parseSequence,
} from '../../common/model/wait-queue.js';
import { clientClosedError } from '../core/errors.js';
import type { Listing, RevisionNumber, Session } from '../types.js';
import { nodeDeletedError, type QueueNode } from './queue-node.js';
import {
  type Deletion,
  type DeletionListener,
  MAX_TIMEOUT,
  type ObservedNode,
  onceDeleted,
  scanQueue,
} from './wait-queue.js';

export interface QueueConfig {
  readonly path: string;
  /** Name prefix of this client's nodes. */
  readonly prefix: string;
  /** Maximum number of concurrent holders. */
  readonly limit: number;
}

export interface BlockersDeps {
  readonly session: Session;
  /** Returns the node if it is one of this client, whose watch can then be shared. */
  readonly findOwnNode: (createRevision: RevisionNumber) => QueueNode | undefined;
  /** Called when `isBlocked` may have a new result. */
  readonly onChange: () => void;
}

/** Asks the caller to leave the queue and to join it again (see `findRankToRejoin`). */
export class RejoinRequest extends Error {
  readonly prefix: string;

  constructor(prefix: string) {
    super(`rejoin the queue as ${prefix}`);
    this.prefix = prefix;
  }
}

/** With a higher limit, counting the nodes costs less than reading a waiter's predecessors. */
const NEIGHBORS_MAX = 4;
const READ_OPTIONS = { ...MAX_TIMEOUT, consistency: 'session' } as const;

export class Blockers implements Disposable {
  readonly #config: QueueConfig;
  readonly #deps: BlockersDeps;
  /** The watches of the numbered blockers, by sequence number. */
  readonly #numbered = new Map<number, Disposable>();
  /** The watches of the blockers with other names, by path. */
  readonly #others = new Map<string, Disposable>();
  #floor = 0;
  #from = 0;
  #to = 0;
  /** The range above holds for the waiters that were created up to this revision. */
  #revision = 0;
  /** The waiters that were created up to this revision are known to have a free place. */
  #freeRevision = 0;
  /** The lowest limit of this client and of `#others`. */
  #limit: number;
  #hasOtherNames = false;
  /** True if a blocker was removed in a way that may have removed the waiter's node too. */
  #mustCheckWaiter = false;
  #watchError: Error | undefined;

  constructor(config: QueueConfig, deps: BlockersDeps) {
    this.#config = config;
    this.#deps = deps;
    this.#limit = config.limit;
  }

  /**
   * Returns false if the waiter may hold the lock. Calls must not overlap. Throws NO_NODE if the
   * waiter's node is found to be deleted, and a `RejoinRequest` if it must not stay.
   */
  async isBlocked(waiter: QueueNode): Promise<boolean> {
    if (this.#watchError !== undefined) throw this.#watchError;
    if (this.#isFree(waiter)) return false;
    const sequence = this.#getSequence(waiter);
    if (sequence === undefined) this.#ignoreNumbers();
    else if (waiter.createRevision > this.#revision || sequence < this.#to)
      await this.#survey(waiter, sequence);
    else if (sequence > this.#to) await this.#extendTo(sequence);
    if (this.#isFree(waiter)) return false;
    while (this.#missing > 0 && this.#from > this.#floor) {
      const { nodes, from } = await this.#findNearest(
        this.#floor,
        this.#from,
        this.#missing,
        Number.POSITIVE_INFINITY,
      );
      this.#from = from;
      for (const node of nodes) this.#addNumbered(node);
    }
    if (this.#missing <= 0) return true;
    if (this.#hasOtherNames && (await this.#addOthers(waiter))) return true;
    if (this.#mustCheckWaiter) await this.#checkExists(waiter);
    return false;
  }

  /** Records that the waiter now holds the lock, and so blocks the next one. */
  addHolder(holder: QueueNode): void {
    const { path, createRevision } = holder;
    if (this.#getSequence(holder) === undefined || this.#isFree(holder)) return;
    this.#to++;
    this.#addNumbered({ path, createRevision, revision: createRevision });
  }

  /** Stops all watches. The next call of `isBlocked` starts from nothing. */
  [Symbol.dispose](): void {
    for (const watches of [this.#numbered, this.#others]) {
      for (const watch of watches.values()) watch[Symbol.dispose]();
      watches.clear();
    }
    this.#revision = 0;
    this.#limit = this.#config.limit;
    this.#watchError = undefined;
  }

  get #missing(): number {
    return this.#limit - this.#numbered.size - this.#others.size;
  }

  #isFree({ createRevision }: QueueNode): boolean {
    return createRevision <= this.#freeRevision;
  }

  /** Names with more than ten digits no longer sort by number, and count as other names. */
  #getSequence({ path }: QueueNode): number | undefined {
    const sequence = parseSequence(path, this.#config.prefix);
    return sequence === CREATE_COUNT_MAX ? undefined : sequence;
  }

  #ignoreNumbers(): void {
    this[Symbol.dispose]();
    this.#from = this.#floor;
    this.#hasOtherNames = true;
    this.#mustCheckWaiter = true;
  }

  /** Reads both ends of the list of children and the waiter's neighbors, in one round trip. */
  async #survey(waiter: QueueNode, sequence: number): Promise<void> {
    const { path, prefix, limit } = this.#config;
    const isCounting = limit > NEIGHBORS_MAX;
    const width = isCounting ? 0 : limit;
    const from = Math.max(0, sequence - width);
    this[Symbol.dispose]();
    this.#mustCheckWaiter = false;
    const [head, tail, parent, nodes] = await Promise.all([
      this.#list('', 1),
      this.#list(formatEndCursor(prefix), 1),
      isCounting ? this.#deps.session.get(path, READ_OPTIONS) : undefined,
      this.#readRange(from, sequence + 1, width + 1),
    ]);
    if (nodes.pop()?.createRevision !== waiter.createRevision) throw nodeDeletedError(waiter.path);
    const firstSequence = parseSequence(head.nodes[0]?.path ?? '', prefix);
    this.#hasOtherNames = firstSequence === undefined || tail.nodes.length > 0;
    if (parent !== undefined && (await this.#canAllHold(parent.stat.childCount))) {
      this.#freeRevision = head.revision;
      return;
    }
    this.#floor = firstSequence ?? 0;
    this.#from = from;
    this.#to = sequence;
    this.#revision = head.revision;
    for (const node of nodes) this.#addNumbered(node);
  }

  /** Returns true if that many nodes are within every limit in the queue. */
  async #canAllHold(count: number): Promise<boolean> {
    if (count > this.#config.limit) return false;
    if (this.#hasOtherNames)
      for await (const { node } of this.#scan(() => true))
        if (count > parseLimit(node.path)) return false;
    return true;
  }

  /** Moves on to a later waiter, and replaces the furthest blockers with those in between. */
  async #extendTo(sequence: number): Promise<void> {
    const { limit } = this.#config;
    const { nodes, from } = await this.#findNearest(this.#to, sequence, limit, limit);
    if (from > this.#to) this.#from = from;
    this.#to = sequence;
    for (const node of nodes) this.#addNumbered(node);
    const surplus = Math.max(0, this.#numbered.size - limit);
    for (const furthest of [...this.#numbered.keys()].sort((a, b) => a - b).slice(0, surplus)) {
      this.#numbered.get(furthest)![Symbol.dispose]();
      this.#numbered.delete(furthest);
      this.#from = Math.max(this.#from, furthest + 1);
    }
  }

  /**
   * Returns the last `count` live nodes with numbers from `floor` to below `to`, and the number down
   * to which it has searched. A list reads only forwards, so this is an exponential search.
   * If the whole range has too many nodes, it assumes that there are no gaps.
   */
  async #findNearest(floor: number, to: number, count: number, firstStep: number) {
    const nodes: ObservedNode[] = [];
    let from = to;
    for (let step = firstStep; nodes.length < count && from > floor;) {
      const missing = count - nodes.length;
      const width = Math.min(step, from - floor);
      const found = await this.#readRange(from - width, from, missing + 1);
      if (found.length > missing) {
        step = width === to - floor ? missing : Math.ceil(width / 2);
      } else {
        nodes.push(...found);
        from -= width;
        step = 2 * width;
      }
    }
    return { nodes, from };
  }

  /** Returns the first `count` live nodes with numbers from `from` to below `to`. */
  async #readRange(from: number, to: number, count: number): Promise<ObservedNode[]> {
    const { prefix } = this.#config;
    const endName = formatName(prefix, to);
    const nodes: ObservedNode[] = [];
    let after: string | undefined = from === 0 ? prefix : formatName(prefix, from - 1);
    while (after !== undefined && nodes.length < Math.min(count, to - from)) {
      const page = await this.#list(after, Math.min(count - nodes.length, PAGE_NODES_MAX));
      for (const node of page.nodes) {
        if (lastPathSegment(node.path) >= endName) return nodes;
        if (isQueueNode(node) && parseSequence(node.path, prefix) !== undefined)
          nodes.push(toObservedNode(node, page.revision));
      }
      after = page.next;
    }
    return nodes;
  }

  #list(after: string, limit: number): Promise<Listing> {
    return this.#deps.session.list(this.#config.path, { ...READ_OPTIONS, after, limit });
  }

  #scan(canSkip: (prefix: string) => boolean) {
    const options = { getCallOptions: () => READ_OPTIONS, canSkip };
    return scanQueue(this.#deps.session, this.#config.path, options);
  }

  /**
   * Looks for blockers among the nodes of other programs, limits and recipes, whose names do not tell
   * their order. Returns true if the waiter is then blocked.
   */
  async #addOthers(waiter: QueueNode): Promise<boolean> {
    const skippedPrefix = this.#getSequence(waiter) === undefined ? '' : this.#config.prefix;
    const entries = await Array.fromAsync(this.#scan((prefix) => prefix === skippedPrefix));
    const rank = findRankToRejoin(
      waiter.path,
      entries.map(({ node }) => node.path),
    );
    if (rank !== undefined)
      throw new RejoinRequest(formatQueuePrefix(parseQueueRole(waiter.path)!, rank));
    const predecessors = entries
      .filter(({ node }) => node.stat.createRevision < waiter.createRevision)
      .filter(({ node }) => parseSequence(node.path, skippedPrefix) === undefined)
      .sort((a, b) => compareNodesByCreation(b.node, a.node));
    for (const { node, revision } of predecessors)
      if (parseLimit(node.path) < this.#limit) this.#addOther(toObservedNode(node, revision));
    for (const { node, revision } of predecessors)
      if (this.#missing > 0) this.#addOther(toObservedNode(node, revision));
    return this.#missing <= 0;
  }

  #addOther(node: ObservedNode): void {
    if (this.#others.has(node.path)) return;
    const forget = (): void => {
      this.#others.delete(node.path);
      this.#limit = Math.min(this.#config.limit, ...this.#others.keys().map(parseLimit));
    };
    this.#others.set(node.path, this.#watch(node, forget));
    this.#limit = Math.min(this.#limit, parseLimit(node.path));
  }

  #addNumbered(node: ObservedNode): void {
    const sequence = parseSequence(node.path, this.#config.prefix)!;
    const forget = ({ isRelease }: Deletion): void => {
      this.#numbered.delete(sequence);
      // The only holder had no node ahead of it.
      if (isRelease && this.#config.limit === 1) this.#floor = sequence;
    };
    this.#numbered.set(sequence, this.#watch(node, forget));
  }

  #watch(node: ObservedNode, forget: (deletion: Deletion) => void): Disposable {
    const { session, findOwnNode, onChange } = this.#deps;
    const listener: DeletionListener = {
      onDeleted: (deletion) => {
        forget(deletion);
        this.#mustCheckWaiter ||= !deletion.isRelease;
        onChange();
      },
      onEnd: (error) => {
        this.#watchError = error ?? clientClosedError();
        onChange();
      },
    };
    const ownNode = findOwnNode(node.createRevision);
    return ownNode?.isWatched ? ownNode.listen(listener) : onceDeleted(session, node, listener);
  }

  /** The response also delivers the earlier deletions of all other waiters (guarantee W10). */
  async #checkExists({ path, createRevision }: QueueNode): Promise<void> {
    this.#mustCheckWaiter = false;
    const node = await this.#deps.session.get(path, READ_OPTIONS);
    if (node?.stat.createRevision !== createRevision) throw nodeDeletedError(path);
  }
}

function toObservedNode({ path, stat }: TreeNode, revision: RevisionNumber): ObservedNode {
  return { path, createRevision: stat.createRevision, revision };
}
