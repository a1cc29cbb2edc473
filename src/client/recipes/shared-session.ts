/**
 * The reference-counted session that a client's locks and elections share, and the other
 * dependencies of those recipes.
 */

import type { Cancel, Random, Time } from '../../common/lib/environment.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { TreeWatch } from '../core/watch.js';
import { SESSION_LINGER_MS } from '../limits.js';
import type { ClientLogger, Session, Tree, WatchScopeName } from '../types.js';
import type { Holders } from './holders.js';

interface SessionRef {
  readonly opening: Promise<Session>;
  users: number;
  cancelClose?: Cancel;
}

export interface SharedSessionDeps {
  readonly time: Time;
  /** Opens a session that has no disconnect grace period and is closed with the client. */
  readonly open: () => Promise<Session>;
  /** Called when the last session has closed. The next user opens a new one. */
  readonly onIdle?: () => void;
}

/**
 * The session shared by all locks, elections and groups of a client. It is opened for the first user
 * and closed shortly after the last. One session is enough because each lock has its own node;
 * separate sessions would cost a connection and two more writes per lock.
 *
 * Invariants: a session that has ended gets no new users. Even a lost session is closed only after
 * its last user, whose function may still be running.
 */
export class SharedSession {
  readonly #deps: SharedSessionDeps;
  #current: SessionRef | undefined;
  /** The users of the current session and of lost ones. */
  #userCount = 0;

  constructor(deps: SharedSessionDeps) {
    this.#deps = deps;
  }

  get isInUse(): boolean {
    return this.#userCount > 0;
  }

  /**
   * Acquires a reference to the session. The caller must call the returned function exactly once to
   * release it.
   */
  async acquire(): Promise<{ readonly session: Session; readonly release: () => void }> {
    this.#current ??= this.#start();
    const sessionRef = this.#current;
    sessionRef.cancelClose?.();
    sessionRef.users++;
    this.#userCount++;
    let session: Session | undefined;
    const release = (): void => {
      this.#userCount--;
      if (--sessionRef.users > 0) return;
      sessionRef.cancelClose = this.#deps.time.after(SESSION_LINGER_MS, async () => {
        this.#clearIfCurrent(sessionRef);
        await session?.close();
        if (this.#current === undefined && !this.isInUse) this.#deps.onIdle?.();
      });
    };
    try {
      session = await sessionRef.opening;
      session.signal.throwIfAborted();
      return { session, release };
    } catch (error) {
      release();
      throw error;
    }
  }

  #start(): SessionRef {
    const sessionRef = { opening: this.#deps.open(), users: 0 };
    const clear = (): void => this.#clearIfCurrent(sessionRef);
    const onOpened = ({ signal }: Session): void =>
      signal.aborted ? clear() : signal.addEventListener('abort', clear);
    sessionRef.opening.then(onOpened, clear);
    return sessionRef;
  }

  #clearIfCurrent(sessionRef: SessionRef): void {
    if (this.#current === sessionRef) this.#current = undefined;
  }
}

/** The dependencies that locks, semaphores, elections and groups get from their client. */
export interface RecipeDeps {
  /** Node operations for reads and watches that need no session. */
  readonly tree: Tree;
  /**
   * Watches a path, by default with its children. On a permission error, the watch reports it and
   * keeps retrying.
   */
  readonly watch: (path: string, signal: AbortSignal, scope?: WatchScopeName) => TreeWatch;
  /** The session shared by all of the client's locks and elections. */
  readonly session: SharedSession;
  readonly time: Time;
  readonly random: Random;
  readonly holders: Holders;
  readonly log: ClientLogger;
  /** Timeout for single requests to the cluster. It does not limit waiting for other holders. */
  readonly timeoutMs: number;
  /** The client's label, stored in lock nodes so that operators can see the holder. */
  readonly label: string;
  /** Creates the error for a wait that timed out. */
  readonly createTimeoutError: (description: string, lastError: unknown) => RollcallError;
}
