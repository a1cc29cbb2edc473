/**
 * Fair sharing of limited resources among clients. There is no fixed per-client quota, because a
 * whole fleet may share one token or address. Until four fifths of a resource are in use, every
 * client may take more. After that, heavy users are rejected while light users are still admitted.
 * The last slots are reserved for operators, who need them to investigate an overload.
 */

import { Fifo } from '../lib/collections/queue.js';
import { LOCAL_MEMBER_IDENTITY } from '../model/access.js';
import { FAIR_SHARE_FACTOR, OPERATOR_RESERVED_SHARE } from '../model/limits.js';
import { findTokenNamespace } from '../model/namespace.js';

/**
 * The usage of a shared resource: its limit, the total in use, and the amount used by the
 * requesting client.
 */
export interface ResourceUsage {
  readonly limit: number;
  readonly used: number;
  readonly usedByClient: number;
}

/**
 * Returns whether a client may take more of a resource. Its usage must stay below a multiple of the
 * free capacity, so the counts alone determine which clients are over their share.
 */
export function withinFairShare(
  { limit, used, usedByClient }: ResourceUsage,
  isOperator: () => boolean,
): boolean {
  const freeCapacity = limit - used;
  if (
    freeCapacity > limit * OPERATOR_RESERVED_SHARE &&
    usedByClient < freeCapacity * FAIR_SHARE_FACTOR
  )
    return true;
  return freeCapacity > 0 && isOperator();
}

/**
 * Matches identities that prove nothing about the client: `digest:` identities, because the
 * ZooKeeper listener accepts any user and password, and `ip:` addresses.
 */
const UNVERIFIED_IDENTITY = /^(?:ip|digest):/;

/**
 * Returns the key that a client's usage is charged to: its last authenticated identity, or else its
 * IP address. All tokens of a namespace share one key, because the namespace's admin can create any
 * number of them.
 */
export function quotaKey(identities: readonly string[]): string {
  const namespace = findTokenNamespace(identities);
  if (namespace !== undefined) return `token:${namespace}/*`;
  return (
    findAuthenticatedIdentity(identities) ??
    identities.find((identity) => identity.startsWith('ip:')) ??
    ''
  );
}

/**
 * Returns the client's last authenticated identity (token or certificate), or undefined if it has
 * none.
 */
export function findAuthenticatedIdentity(identities: readonly string[]): string | undefined {
  return getClientIdentities(identities).findLast(
    (identity) => !UNVERIFIED_IDENTITY.test(identity),
  );
}

/**
 * Returns the client's own identities. A protocol adapter may prepend the member's internal
 * identity to let a not yet authenticated client proceed; this function removes it.
 */
export function getClientIdentities(identities: readonly string[]): readonly string[] {
  return identities.length > 1 && identities[0] === LOCAL_MEMBER_IDENTITY
    ? identities.slice(1)
    : identities;
}

/** Counts the usage of a resource per quota key. */
export class UsageCounter {
  readonly #counts = new Map<string, number>();

  get(key: string): number {
    return this.#counts.get(key) ?? 0;
  }

  add(key: string, delta: number): void {
    const count = this.get(key) + delta;
    if (count === 0) this.#counts.delete(key);
    else this.#counts.set(key, count);
  }

  [Symbol.iterator](): IterableIterator<[string, number]> {
    return this.#counts.entries();
  }
}

/**
 * The limit of a resource and its use, in total and per quota key. It only counts: its owner decides
 * what to admit, and must release each amount under the key that it was charged to.
 */
export class UsageLedger {
  readonly limit: number;
  readonly #usageByKey = new UsageCounter();
  #used = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  get used(): number {
    return this.#used;
  }

  getUsedBy(key: string): number {
    return this.#usageByKey.get(key);
  }

  getUsage(key: string): ResourceUsage {
    return { limit: this.limit, used: this.#used, usedByClient: this.getUsedBy(key) };
  }

  /** Charges a client, or releases if `amount` is negative. Without a key, only the total changes. */
  add(key: string | undefined, amount: number): void {
    this.#used += amount;
    if (key !== undefined && amount !== 0) this.#usageByKey.add(key, amount);
  }
}

/**
 * A resource budget shared by all connections of a member. Each client may use a multiple of the
 * free capacity, so the total stays below the limit without coordination, and a client that uses
 * nothing always gets some.
 */
export class SharedBudget extends UsageLedger {
  /** The listeners that wait for their clients' shares, with their quota keys, oldest first. */
  readonly #waiters = new Map<() => void, string>();
  readonly #charges = new WeakMap<object, { key: string; amount: number; holderCount: number }>();
  #queuedCount = 0;

  /** Number of requests that wait for capacity. Stalled connections are closed while there are any. */
  get queuedCount(): number {
    return this.#queuedCount;
  }

  addQueued(delta: number): void {
    this.#queuedCount += delta;
  }

  /** Adds a holder to an item that clients share. The item counts once, for its first holder. */
  retain(item: object, key: string, amount: number): void {
    const charge = this.#charges.get(item) ?? { key, amount, holderCount: 0 };
    if (charge.holderCount++ > 0) return;
    this.#charges.set(item, charge);
    this.add(key, amount);
  }

  isRetained(item: object): boolean {
    return this.#charges.has(item);
  }

  /** Reverses one `retain`. */
  release(item: object): void {
    const charge = this.#charges.get(item)!;
    if (--charge.holderCount > 0) return;
    this.#charges.delete(item);
    this.add(charge.key, -charge.amount);
  }

  /** The amount that one client may use right now. */
  get share(): number {
    return Math.max(0, this.limit - this.used) * FAIR_SHARE_FACTOR;
  }

  isWithinShare(key: string): boolean {
    return this.getUsedBy(key) < this.share;
  }

  /** Calls `wake` once, from a `wakeWaiters` at which the client is within its share. */
  waitForShare(key: string, wake: () => void): void {
    this.#waiters.set(wake, key);
  }

  cancelWait(wake: () => void): void {
    this.#waiters.delete(wake);
  }

  wakeWaiters(): void {
    if (this.#waiters.size === 0) return;
    for (const [wake, key] of [...this.#waiters])
      if (this.isWithinShare(key) && this.#waiters.delete(wake)) wake();
  }
}

interface KeyQueue<T> {
  readonly key: string;
  readonly items: Fifo<T>;
}

/**
 * Round-robin fair queue with one FIFO queue per quota key. A client with thousands of queued items
 * delays only itself, and the items of one key keep their order. The queue is unbounded; its owner
 * must enforce limits.
 */
export class FairQueue<T> {
  /** The queue of each quota key. Empty queues are removed. */
  readonly #queues = new Map<string, KeyQueue<T>>();
  /** The same queues in round-robin order, starting with the next one to serve. */
  readonly #rotation = new Fifo<KeyQueue<T>>();
  #length = 0;

  /** The total number of items in all queues. */
  get length(): number {
    return this.#length;
  }

  has(key: string): boolean {
    return this.#queues.has(key);
  }

  push(key: string, item: T): void {
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      queue = { key, items: new Fifo() };
      this.#queues.set(key, queue);
      this.#rotation.push(queue);
    }
    queue.items.push(item);
    this.#length++;
  }

  /** Removes one item from the next queue in round-robin order. */
  take(): T | undefined {
    return this.takeUntil(() => true)[0];
  }

  /**
   * Removes items from the next queue in round-robin order, up to and including the item for which
   * `isBatchFull` returns true. Skips the queues whose key cannot proceed now.
   */
  takeUntil(
    isBatchFull: (item: T) => boolean,
    canProceed: (key: string) => boolean = () => true,
  ): readonly T[] {
    const batch: T[] = [];
    for (
      let remainingQueues = this.#rotation.length;
      remainingQueues > 0 && batch.length === 0;
      remainingQueues--
    ) {
      const queue = this.#rotation.shift()!;
      if (canProceed(queue.key)) this.#shift(queue, isBatchFull, batch);
      if (queue.items.length > 0) this.#rotation.push(queue);
      else this.#queues.delete(queue.key);
    }
    return batch;
  }

  #shift({ items }: KeyQueue<T>, isBatchFull: (item: T) => boolean, batch: T[]): void {
    while (items.length > 0) {
      const item = items.shift()!;
      batch.push(item);
      this.#length--;
      if (isBatchFull(item)) return;
    }
  }

  /** Returns whether any key with queued items can proceed. */
  some(canProceed: (key: string) => boolean): boolean {
    for (const key of this.#queues.keys()) if (canProceed(key)) return true;
    return false;
  }

  /** Iterates over all items, one key's queue after another. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (const { items } of this.#queues.values()) yield* items;
  }
}
