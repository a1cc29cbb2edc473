/**
 * Fair sharing of limited resources among clients. There is no fixed per-client quota, because a
 * whole fleet may share one token or address. Until four fifths of a resource are in use, every
 * client may take more. After that, heavy users are rejected while light users are still admitted.
 * The last slots are reserved for operators, who need them to investigate an overload.
 */

import { Fifo } from '../lib/collections/queue.js';
import { MEMBER_ITSELF } from '../model/access.js';
import { LAST_PLACES_SHARE, SHARE_OF_FREE_MAX } from '../model/limits.js';
import { boundNamespace } from '../model/namespace.js';

/**
 * The usage of a shared resource: its limit, the total in use, and the amount used by the
 * requesting client.
 */
export interface Shared {
  readonly limit: number;
  readonly used: number;
  readonly own: number;
}

/**
 * Returns whether a client may take more of a resource. Its usage must stay below a multiple of the
 * free capacity, so the counts alone determine which clients are over their share.
 */
export function mayHaveMore({ limit, used, own }: Shared, isOperator: () => boolean): boolean {
  const free = limit - used;
  if (free > limit * LAST_PLACES_SHARE && own < free * SHARE_OF_FREE_MAX) return true;
  return free > 0 && isOperator();
}

/**
 * Identities that no authority issued: the ZooKeeper listener accepts any user and password, and IP
 * addresses are only a fallback.
 */
const INVENTED = /^(?:ip|digest):/;

/**
 * Returns the key that a client's usage is charged to: its last authenticated identity, or else its
 * IP address. All tokens of a namespace share one key, because the namespace's admin can create any
 * number of them.
 */
export function holderOf(identities: readonly string[]): string {
  const namespace = boundNamespace(identities);
  if (namespace !== undefined) return `token:${namespace}/*`;
  return shownBy(identities) ?? identities.find((identity) => identity.startsWith('ip:')) ?? '';
}

/**
 * Returns the client's last authenticated identity (token or certificate), or undefined if it has
 * none.
 */
export function shownBy(identities: readonly string[]): string | undefined {
  return broughtIn(identities).findLast((identity) => !INVENTED.test(identity));
}

/**
 * Returns the client's own identities. A protocol adapter admits a client that has not
 * authenticated yet by prepending the member's identity, which is removed here.
 */
export function broughtIn(identities: readonly string[]): readonly string[] {
  return identities.length > 1 && identities[0] === MEMBER_ITSELF
    ? identities.slice(1)
    : identities;
}

/** Counts the usage of a resource per quota key. */
export class Tally {
  readonly #counts = new Map<string, number>();

  of(holder: string): number {
    return this.#counts.get(holder) ?? 0;
  }

  add(holder: string, difference: number): void {
    const count = this.of(holder) + difference;
    if (count === 0) this.#counts.delete(holder);
    else this.#counts.set(holder, count);
  }
}

/**
 * A resource budget shared by all connections of a member. Each client may use a multiple of the
 * free capacity, so the total stays below the limit without coordination, and a client that uses
 * nothing always gets some.
 */
export class SharedCount {
  readonly limit: number;
  /** The usage per quota key, summed over all of its connections. */
  readonly held = new Tally();
  used = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  /** The amount that one client may use right now. */
  get share(): number {
    return Math.max(0, this.limit - this.used) * SHARE_OF_FREE_MAX;
  }
}

interface Lane<T> {
  readonly holder: string;
  readonly items: Fifo<T>;
}

/**
 * Round-robin fair queue with one FIFO queue per quota key. A client with thousands of queued items
 * delays only itself, and the items of one key keep their order. The queue is unbounded; its owner
 * must enforce limits.
 */
export class Lanes<T> {
  /** The queue of each quota key. Empty queues are removed. */
  readonly #lanes = new Map<string, Lane<T>>();
  /** The same queues in round-robin order, starting with the next one to serve. */
  readonly #turns = new Fifo<Lane<T>>();
  #length = 0;

  /** The total number of items in all queues. */
  get length(): number {
    return this.#length;
  }

  has(holder: string): boolean {
    return this.#lanes.has(holder);
  }

  push(holder: string, item: T): void {
    let lane = this.#lanes.get(holder);
    if (lane === undefined) {
      lane = { holder, items: new Fifo() };
      this.#lanes.set(holder, lane);
      this.#turns.push(lane);
    }
    lane.items.push(item);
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
    isEnough: (item: T) => boolean,
    mayGoOn: (holder: string) => boolean = () => true,
  ): readonly T[] {
    const taken: T[] = [];
    for (let left = this.#turns.length; left > 0 && taken.length === 0; left--) {
      const lane = this.#turns.shift()!;
      if (mayGoOn(lane.holder)) this.#shift(lane, isEnough, taken);
      if (lane.items.length > 0) this.#turns.push(lane);
      else this.#lanes.delete(lane.holder);
    }
    return taken;
  }

  #shift({ items }: Lane<T>, isEnough: (item: T) => boolean, taken: T[]): void {
    while (items.length > 0) {
      const item = items.shift()!;
      taken.push(item);
      this.#length--;
      if (isEnough(item)) return;
    }
  }

  /** Returns whether any key with queued items can proceed. */
  some(mayGoOn: (holder: string) => boolean): boolean {
    for (const holder of this.#lanes.keys()) if (mayGoOn(holder)) return true;
    return false;
  }

  /** Iterates over all items, one key's queue after another. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (const { items } of this.#lanes.values()) yield* items;
  }
}
