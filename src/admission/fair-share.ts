/**
 * How something of which there is only so much is shared by all who want some of it. Nobody has a fixed number, for a whole fleet
 * may share a token or an address. Until four fifths are taken everybody gets more; from then on whoever has much gets
 * no more, and whoever has little still does. The last places are for operators, who come to see what is wrong.
 */

import { Fifo } from '../lib/collections/queue.js';
import { MEMBER_ITSELF } from '../model/access.js';
import { LAST_PLACES_SHARE, SHARE_OF_FREE_MAX } from '../model/limits.js';
import { boundNamespace } from '../model/namespace.js';

/** Of something shared: how much there may be, how much there is, and how much of it is whose who asks. */
export interface Shared {
  readonly limit: number;
  readonly used: number;
  readonly own: number;
}

/** What he has may not be more than some times of what is free: so it follows from the numbers alone who has too much. */
export function mayHaveMore({ limit, used, own }: Shared, isOperator: () => boolean): boolean {
  const free = limit - used;
  if (free > limit * LAST_PLACES_SHARE && own < free * SHARE_OF_FREE_MAX) return true;
  return free > 0 && isOperator();
}

/** Not given to him by anybody: every user and password is somebody at ZooKeeper's port, and addresses come last. */
const INVENTED = /^(?:ip|digest):/;

/**
 * To whom it is counted: what he has shown last, else the address that he comes from. All tokens of a namespace are one, for its
 * admin makes as many as he likes.
 */
export function holderOf(identities: readonly string[]): string {
  const namespace = boundNamespace(identities);
  if (namespace !== undefined) return `token:${namespace}/*`;
  return shownBy(identities) ?? identities.find((identity) => identity.startsWith('ip:')) ?? '';
}

/** What he has shown last of who he is: a token, a certificate. Undefined: nothing. */
export function shownBy(identities: readonly string[]): string | undefined {
  return broughtIn(identities).findLast((identity) => !INVENTED.test(identity));
}

/** Before somebody who has not said yet who he is, a door puts the member itself, by whose right he is let in. */
export function broughtIn(identities: readonly string[]): readonly string[] {
  return identities.length > 1 && identities[0] === MEMBER_ITSELF
    ? identities.slice(1)
    : identities;
}

/** How many of something each holder has (`fair-share.ts`). */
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
 * How much of something all connections of a member have together, for a bound that each of them feels: it may have
 * some times of what is free. So the sum stays below the limit by itself, and whoever has nothing always gets some.
 */
export class SharedCount {
  readonly limit: number;
  /** What each holder has on all his connections. */
  readonly held = new Tally();
  used = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  /** That one of them may have now. */
  get share(): number {
    return Math.max(0, this.limit - this.used) * SHARE_OF_FREE_MAX;
  }
}

interface Lane<T> {
  readonly holder: string;
  readonly items: Fifo<T>;
}

/**
 * Where things wait in lanes, one for each holder, which take turns: whoever has thousands of them waits for himself, and others pass. What
 * is of one holder keeps its order. Bounds are its owner's business.
 */
export class Lanes<T> {
  /** None is empty. */
  readonly #lanes = new Map<string, Lane<T>>();
  /** The same, the one whose turn it is first. */
  readonly #turns = new Fifo<Lane<T>>();
  #length = 0;

  /** Of all together. */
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

  /** The first one of whoever's turn it is, which is over with it. */
  take(): T | undefined {
    return this.takeUntil(() => true)[0];
  }

  /** The first ones of whoever's turn it is, up to one that is enough. Who may not go on now passes his turn on. */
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

  /** Whether anybody who waits may go on. */
  some(mayGoOn: (holder: string) => boolean): boolean {
    for (const holder of this.#lanes.keys()) if (mayGoOn(holder)) return true;
    return false;
  }

  /** Lane by lane. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (const { items } of this.#lanes.values()) yield* items;
  }
}
