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

/** Context that `share` passes to its callback. */
export interface OwnedKey<Key extends GroupKey = string> {
  readonly key: Key;
  /**
   * Aborts when the key must move or may have been lost, and when the callback has thrown. The next
   * owner starts after the callback has returned, or after this participant's session has ended.
   */
  readonly signal: AbortSignal;
  /** Resolves when `signal` aborts, or at once if it has. Unlike the event, it cannot be missed. */
  readonly stopped: Promise<void>;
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

/** Options for `Group.share`. */
export interface ShareOptions {
  /** Text that the others see, such as an address. Default: the client's label. */
  readonly value?: string | undefined;
  /** Hands the keys over and leaves the group. */
  readonly signal?: AbortSignal | undefined;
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
   * callbacks have returned. A callback that throws is logged and called again, after 0.1 to 30 s.
   * Rejects with UNIMPLEMENTED if the member is older than this SDK.
   */
  share<Key extends GroupKey>(
    keys: Iterable<Key>,
    fn: (owned: OwnedKey<Key>) => unknown,
    options?: Pick<CallOptions, 'signal'>,
  ): Promise<void>;
  /**
   * Replaces the keys of the current call of `share`, in the background. Only the keys that are
   * removed or must move are stopped. Throws INVALID_ARGUMENT if there is no such call.
   */
  setKeys(keys: Iterable<GroupKey>): void;
  /** Hands its keys over, which waits for their callbacks, and then leaves the group. */
  leave(): Promise<void>;
}

/**
 * A group, which a process can watch, join and share keys in. Disposing it closes it.
 *
 * @example
 * ```ts
 * const workers = client.group('/groups/orders/workers');
 * await workers.share(shards, ({ key, signal, fencingToken }) => consume(key, signal, fencingToken));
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
  /** Joins the group, and loads it as `ready` does. Fails with DENIED without permission. */
  join(options?: JoinOptions): Promise<Participation>;
  /**
   * Joins the group, shares keys as `Participation.share` does, and leaves when that ends. Unlike
   * `join`, it does not watch the group, so the process receives only what concerns its own keys.
   */
  share<Key extends GroupKey>(
    keys: Iterable<Key>,
    fn: (owned: OwnedKey<Key>) => unknown,
    options?: ShareOptions,
  ): Promise<void>;
  /** Like `Participation.setKeys`, for the current call of this group's `share`. */
  setKeys(keys: Iterable<GroupKey>): void;
  /** Makes the participants that were joined through this view leave, and stops watching. */
  close(): Promise<void>;
}
