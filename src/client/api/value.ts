/**
 * Public types for watching the value of a single node, such as configuration, a feature flag or a
 * limit.
 */
import type { RollcallError } from '../../common/model/errors.js';
import type { DiscoveryState } from './state-descriptions.js';
import type { CallOptions, RevisionNumber } from './tree.js';

/** Options for `Client.value`. */
export interface ValueOptions<T> {
  /**
   * Converts the node's text to a value and throws if it is invalid, for example `JSON.parse` or a
   * schema parser. By default the text is returned unchanged.
   */
  readonly parse?: ((text: string) => T) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The state of a watched value at one point in time. */
export interface ValueSnapshot<T> {
  /**
   * The value, or undefined if the node does not exist or is not loaded yet. Use `state` to
   * distinguish the two.
   */
  readonly value: T | undefined;
  /** Revision of the change that set the value. */
  readonly revision: RevisionNumber;
  readonly state: DiscoveryState;
  /**
   * The error if `parse` rejected the current data or this client may not read the node. `value`
   * then holds the last valid value.
   */
  readonly error: RollcallError | undefined;
}

/**
 * A node's value, cached in memory and kept current by a watch; `state` reports when it may be
 * stale. The last known value survives connection loss. It becomes undefined only when a committed
 * delete or a quorum read confirms that the node is absent (CONFIRMED_EMPTY).
 *
 * @example
 * ```ts
 * const limit = await client.value('/config/web/limit', { parse: Number }).ready();
 * console.log(limit.value);
 * ```
 */
export interface Value<T>
  extends ValueSnapshot<T>,
    AsyncIterable<ValueSnapshot<T>>,
    AsyncDisposable {
  readonly path: string;
  /** Milliseconds since the value was last known to be current; 0 while it is. */
  readonly ageMs: number;
  /**
   * Resolves once the value is loaded or the node is known not to exist. Rejects if `parse` rejects
   * the initial data.
   */
  ready(options?: CallOptions): Promise<Value<T>>;
  /**
   * Calls the listener on every change of the value or its state, and immediately if the value is
   * already loaded.
   */
  subscribe(listener: (snapshot: ValueSnapshot<T>) => void): Disposable;
  close(): Promise<void>;
}
