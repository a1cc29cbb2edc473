/**
 * The wait queues (`common/model/wait-queue.ts`) in which this member keeps a node for a client.
 * One watch serves all of a queue's clients, and a change costs as much as the queue has holders,
 * however many wait.
 */

import { MemoryAccount } from '../../../common/admission/client-memory.js';
import { MultiMap } from '../../../common/lib/collections/multi-map.js';
import type { RollcallError } from '../../../common/model/errors.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import { compareByCreation, type NodeStat, type TreeNode } from '../../../common/model/node.js';
import { parentPath } from '../../../common/model/path.js';
import {
  countHolders,
  findRankToRejoin,
  parseQueueRole,
} from '../../../common/model/wait-queue.js';
import type { CallContext } from '../fault-isolation.js';
import { QUEUE_NODE_BYTES } from '../limits.js';
import { type NodeCopy, SharedWatch } from '../shared-watch.js';

/** The owner of one node. Its methods must not call the member's API. */
export interface QueueSubscriber {
  readonly path: string;
  readonly createRevision: number;
  readonly quotaKey: string;
  /** Called first, unless the node holds already. With a rank, it must rejoin the queue. */
  onWaiting(rankToRejoin: number | undefined): void;
  onHolding(): void;
  onDeleted(): void;
  onFailed(error: RollcallError): void;
}

type QueueScope = 'children' | 'node';

interface QueueTarget {
  readonly root: string;
  readonly path: string;
  readonly scope: QueueScope;
}

export class QueueWatches {
  readonly #context: CallContext;
  readonly #byPath = new Map<string, QueueWatch>();

  constructor(context: CallContext) {
    this.#context = context;
  }

  /**
   * Follows a node that this member has applied. With the scope `node`, it is a queue of its own.
   * Returns a function that ends the subscription.
   */
  subscribe(root: string, subscriber: QueueSubscriber, scope: QueueScope): () => void {
    const path = scope === 'node' ? subscriber.path : parentPath(subscriber.path)!;
    const key = `${scope} ${qualifyPath(root, path)}`;
    const queue = this.#byPath.getOrInsertComputed(key, () => {
      return new QueueWatch(this.#context, { root, path, scope }, () => this.#byPath.delete(key));
    });
    queue.add(subscriber);
    return () => queue.remove(subscriber);
  }
}

class QueueWatch implements NodeCopy {
  readonly #context: CallContext;
  readonly #target: QueueTarget;
  readonly #onClose: () => void;
  readonly #watch: SharedWatch;
  readonly #account: MemoryAccount;
  /** The nodes by path, in the order of creation unless a snapshot has just added them. */
  #nodes = new Map<string, NodeStat>();
  #isSorted = false;
  /** The paths of the nodes of other programs. */
  readonly #foreignPaths = new Set<string>();
  readonly #subscribers = new Set<QueueSubscriber>();
  readonly #subscribersByPath = new MultiMap<string, QueueSubscriber>();
  /** The subscribers whose node may be gone, with the revision from which the copy can tell. */
  readonly #unchecked = new Map<QueueSubscriber, number>();
  readonly #notHolding = new Set<QueueSubscriber>();

  constructor(context: CallContext, target: QueueTarget, onClose: () => void) {
    this.#context = context;
    this.#target = target;
    this.#onClose = onClose;
    this.#account = new MemoryAccount(context.service.connections.memory);
    this.#watch = new SharedWatch(context, target, this);
  }

  add(subscriber: QueueSubscriber): void {
    this.#subscribers.add(subscriber);
    this.#subscribersByPath.add(subscriber.path, subscriber);
    this.#unchecked.set(subscriber, this.#context.service.revision);
    this.#notHolding.add(subscriber);
    this.#watch.sync();
  }

  remove(subscriber: QueueSubscriber): void {
    if (!this.#subscribers.delete(subscriber)) return;
    this.#subscribersByPath.delete(subscriber.path, subscriber);
    this.#unchecked.delete(subscriber);
    this.#notHolding.delete(subscriber);
    if (this.#subscribers.size > 0) return;
    this.#watch.close();
    this.#account.set(0);
    this.#onClose();
  }

  reset(): void {
    this.#nodes.clear();
    this.#foreignPaths.clear();
    this.#isSorted = false;
    for (const subscriber of this.#subscribers) this.#unchecked.getOrInsert(subscriber, 0);
  }

  apply({ path, stat }: Pick<TreeNode, 'path' | 'stat'>, isDeleted: boolean): void {
    const queuePath = this.#target.scope === 'node' ? path : parentPath(path);
    if (stat.kind !== 'ephemeral' || queuePath !== this.#target.path) return;
    if (isDeleted) {
      this.#nodes.delete(path);
      this.#foreignPaths.delete(path);
      for (const it of this.#subscribersByPath.get(path)) this.#unchecked.getOrInsert(it, 0);
    } else {
      this.#nodes.set(path, stat);
      if (parseQueueRole(path) === undefined) this.#foreignPaths.add(path);
    }
  }

  onAdvanced(): void {
    if (!this.#isSorted)
      this.#nodes = new Map([...this.#nodes].sort(([, a], [, b]) => compareByCreation(a, b)));
    this.#isSorted = true;
    const quotaKey = this.#subscribers.values().next().value?.quotaKey;
    this.#account.set(this.#nodes.size * QUEUE_NODE_BYTES, quotaKey);
    const checked: QueueSubscriber[] = [];
    for (const [subscriber, revision] of this.#unchecked) {
      if (revision > this.#watch.revision) continue;
      this.#unchecked.delete(subscriber);
      if (this.#nodes.get(subscriber.path)?.createRevision === subscriber.createRevision)
        checked.push(subscriber);
      else {
        this.remove(subscriber);
        subscriber.onDeleted();
      }
    }
    if (this.#notHolding.size > 0) this.#notifyHolders();
    for (const subscriber of checked)
      if (this.#notHolding.has(subscriber))
        subscriber.onWaiting(findRankToRejoin(subscriber.path, this.#foreignPaths));
  }

  onFailed(error: RollcallError): void {
    for (const subscriber of this.#subscribers) {
      this.remove(subscriber);
      subscriber.onFailed(error);
    }
  }

  #notifyHolders(): void {
    for (const path of this.#nodes.keys().take(countHolders(this.#nodes.keys())))
      for (const subscriber of this.#subscribersByPath.get(path))
        if (!this.#unchecked.has(subscriber) && this.#notHolding.delete(subscriber))
          subscriber.onHolding();
  }
}
