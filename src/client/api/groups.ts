/** Public types for groups: ordered sets of live processes that can share keys among themselves. */
import type { RollcallError } from '../../common/model/errors.js';
import type { LockOptions } from './locks.js';
import type { CallOptions } from './tree.js';

/** A process in a group. */
export interface Participant {
  /** Name of the participant's node. A participant that rejoins gets a new one. */
  readonly id: string;
  readonly value: string;
  /** When it joined, in Unix milliseconds by the leader's clock. */
  readonly joinedAt: number;
}

/** The name of a unit of work, such as a shard. The number 7 and the string `'7'` are one key. */
export type GroupKey = string | number;

/** The participant that owns a key. */
export interface KeyOwner {
  readonly participant: Participant;
  /** Fencing token that increases with each new owner of the key. */
  readonly fencingToken: number;
}

/** Context that `Participation.share` passes to its callback. */
export interface OwnedKey<Key extends GroupKey = string> {
  readonly key: Key;
  /**
   * Aborts when the key must move or may have been lost. The next owner starts after the callback
   * has returned, or after this participant's session has ended.
   */
  readonly signal: AbortSignal;
  /**
   * Fencing token that increases with each new owner of the key. An external resource is safe only
   * if it rejects tokens lower than the highest that it has seen for this key.
   */
  readonly fencingToken: number;
}

/** Options for `Group.join`. By default the call waits until the cluster responds. */
export interface JoinOptions extends LockOptions {
  /** Text that the others see, such as an address. Default: the client's label. */
  readonly value?: string | undefined;
}

/**
 * This process's place in a group. After losing it, for example with its session, it rejoins at the
 * back by itself. Disposing it leaves the group.
 */
export interface Participation extends AsyncDisposable {
  /** The ID under which it is listed, or was listed last. */
  readonly id: string;
  /**
   * Spreads `keys` evenly over the participants that list them, and calls `fn` for each key that
   * this one receives. If `fn` returns before its signal aborts, the key stays here until it moves.
   * At most 10,000 keys of up to 255 bytes, and one call at a time.
   *
   * Resolves when `options.signal` aborts, the participant leaves or the client closes, once all
   * callbacks have returned. If a callback throws before its signal aborts, all keys are handed over
   * and the call rejects with that error.
   */
  share<Key extends GroupKey>(
    keys: Iterable<Key>,
    fn: (owned: OwnedKey<Key>) => unknown,
    options?: Pick<CallOptions, 'signal'>,
  ): Promise<void>;
  /** Hands its keys over, which waits for their callbacks, and then leaves the group. */
  leave(): Promise<void>;
}

/**
 * A continuously updated view of a group, which a process may also join. Disposing it closes it.
 *
 * @example
 * ```ts
 * const me = await client.group('/groups/orders/workers').join({ value: 'host-a' });
 * await me.share(shards, ({ key, signal, fencingToken }) => consume(key, signal, fencingToken));
 * ```
 */
export interface Group extends AsyncDisposable {
  readonly path: string;
  /** The participants in the order of joining. It is empty until `ready` or `join` resolves. */
  readonly participants: readonly Participant[];
  /** False while `participants` may be stale, because the cluster is not responding. */
  readonly isLive: boolean;
  /**
   * The error that currently prevents this client from watching the group or taking part in it, if
   * any. The SDK keeps retrying.
   */
  readonly error: RollcallError | undefined;
  /** Resolves once the participants are loaded. */
  ready(options?: CallOptions): Promise<Group>;
  /** Yields the participants, followed by every change. A slow consumer gets only the latest. */
  observe(options?: Pick<CallOptions, 'signal'>): AsyncIterable<readonly Participant[]>;
  /** Returns the last known owner of a key, without a request, or undefined if it has none. */
  ownerOf(key: GroupKey): KeyOwner | undefined;
  /** Joins the group. Fails with DENIED if the client lacks permission. */
  join(options?: JoinOptions): Promise<Participation>;
  /** Makes the participants that were joined through this view leave, and stops watching. */
  close(): Promise<void>;
}
