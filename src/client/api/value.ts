/** The value of one node, followed: configuration, a flag, a limit. Types only. */
import type { RollcallError } from '../../model/errors.js';
import type { DiscoveryState } from './describe.js';
import type { CallOptions, RevisionNumber } from './tree.js';

/** Options of `value`. */
export interface ValueOptions<T> {
  /**
   * Makes a value of the node's text, and throws when it is none: `JSON.parse`, or a schema's parser over it.
   * Default: the text itself.
   */
  readonly parse?: ((text: string) => T) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What is known of a value at one moment. */
export interface ValueSnapshot<T> {
  /** undefined when there is no such node, or when nothing is known yet: see `state`. */
  readonly value: T | undefined;
  /** Revision of the change that set it. */
  readonly revision: RevisionNumber;
  readonly state: DiscoveryState;
  /** Why `parse` refused the present data, or why this client may not read it now; `value` is then the last valid one. */
  readonly error: RollcallError | undefined;
}

/**
 * A value in memory, always current or known not to be. The last known one is kept through every loss of
 * connection; it is undefined only when the log or a quorum says that there is none (CONFIRMED_EMPTY).
 */
export interface Value<T>
  extends ValueSnapshot<T>,
    AsyncIterable<ValueSnapshot<T>>,
    AsyncDisposable {
  readonly path: string;
  /** Milliseconds since the value was last known to be current; 0 while it is. */
  readonly ageMs: number;
  /** Resolves once the value is known, or that there is no such node. Rejects when `parse` refuses the first data. */
  ready(options?: CallOptions): Promise<Value<T>>;
  /** Calls the listener at every change of the value or its state, and now if it is known. */
  subscribe(listener: (snapshot: ValueSnapshot<T>) => void): Disposable;
  close(): Promise<void>;
}
