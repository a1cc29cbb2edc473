/**
 * The reference-counted session that a client's locks and elections share, and the other
 * dependencies of those recipes.
 */

import type { Time } from '../../common/lib/environment.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { Entropy } from '../core/entropy.js';
import type { TreeWatch } from '../core/watch.js';
import type { ClientLogger, Session, Tree } from '../types.js';

interface SessionRef {
  readonly opening: Promise<Session>;
  users: number;
}

/**
 * The session shared by all locks and elections of a client. It is opened for the first user and
 * closed after the last. One session is enough because each lock has its own node; separate
 * sessions would cost a connection and two more writes per lock. Invariant: a session that has
 * ended gets no new users.
 */
export class SharedSession {
  readonly #open: () => Promise<Session>;
  #current: SessionRef | undefined;

  /**
   * `open` must open a session that has no disconnect grace period and is closed with the client.
   */
  constructor(open: () => Promise<Session>) {
    this.#open = open;
  }

  /**
   * Acquires a reference to the session. The caller must call the returned function exactly once to
   * release it.
   */
  async acquire(): Promise<{ readonly session: Session; readonly release: () => Promise<void> }> {
    this.#current ??= this.#start();
    const sessionRef = this.#current;
    sessionRef.users++;
    const session = await sessionRef.opening;
    if (session.signal.aborted) throw session.signal.reason;
    const release = async (): Promise<void> => {
      sessionRef.users--;
      if (sessionRef.users > 0) return;
      this.#clearIfCurrent(sessionRef);
      await session.close();
    };
    return { session, release };
  }

  #start(): SessionRef {
    const sessionRef = { opening: this.#open(), users: 0 };
    const clear = (): void => this.#clearIfCurrent(sessionRef);
    sessionRef.opening.then(({ signal }) => signal.addEventListener('abort', clear), clear);
    return sessionRef;
  }

  #clearIfCurrent(sessionRef: SessionRef): void {
    if (this.#current === sessionRef) this.#current = undefined;
  }
}

/** The dependencies that locks, semaphores and elections get from their client. */
export interface RecipeDeps {
  /** Node operations for reads and watches that need no session. */
  readonly tree: Tree;
  /**
   * Watches the children of a path. On a permission error, the watch reports it and keeps retrying.
   */
  readonly watch: (path: string, signal: AbortSignal) => TreeWatch;
  /** The session shared by all of the client's locks and elections. */
  readonly session: SharedSession;
  readonly time: Time;
  readonly entropy: Entropy;
  readonly log: ClientLogger;
  /** Timeout for single requests to the cluster. It does not limit waiting for other holders. */
  readonly timeoutMs: number;
  /** The client's label, stored in lock nodes so that operators can see the holder. */
  readonly label: string;
  /** Creates the error for a wait that timed out. */
  readonly createTimeoutError: (description: string, lastError: unknown) => RollcallError;
}
