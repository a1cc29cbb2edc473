/** What locks and elections need of their client, and the session that they share. */

import type { Time } from '../../lib/environment.js';
import type { RollcallError } from '../../model/errors.js';
import type { Entropy } from '../core/random.js';
import type { TreeWatch } from '../core/watch.js';
import type { ClientLogger, Session, Tree } from '../types.js';

interface Shared {
  readonly opening: Promise<Session>;
  users: number;
}

/**
 * The session that all locks and elections of a client have in common: opened for the first, closed with
 * the last. One is enough, since each has a node of its own to hold by and to give up; one each would cost
 * a connection and two more changes for every lock. Invariant: a session that has ended has no new users.
 */
export class SharedSession {
  readonly #open: () => Promise<Session>;
  #current: Shared | undefined;

  /** `open`: one without disconnect grace, closed with the client. */
  constructor(open: () => Promise<Session>) {
    this.#open = open;
  }

  /** Each user leaves once. */
  async take(): Promise<{ readonly session: Session; readonly leave: () => Promise<void> }> {
    this.#current ??= this.#start();
    const shared = this.#current;
    shared.users++;
    const session = await shared.opening;
    if (session.signal.aborted) throw session.signal.reason;
    const leave = async (): Promise<void> => {
      shared.users--;
      if (shared.users > 0) return;
      this.#forget(shared);
      await session.close();
    };
    return { session, leave };
  }

  #start(): Shared {
    const shared = { opening: this.#open(), users: 0 };
    const forget = (): void => this.#forget(shared);
    shared.opening.then(({ signal }) => signal.addEventListener('abort', forget), forget);
    return shared;
  }

  #forget(shared: Shared): void {
    if (this.#current === shared) this.#current = undefined;
  }
}

/** What locks and elections need of their client. Types only. */
export interface RecipeHost {
  /** For reads and watches that need no session. */
  readonly tree: Tree;
  /** Children of a path; it goes on when the rules refuse it, and tells so. */
  readonly watch: (path: string, signal: AbortSignal) => TreeWatch;
  /** Of all locks and elections of the client. */
  readonly session: SharedSession;
  readonly time: Time;
  readonly entropy: Entropy;
  readonly log: ClientLogger;
  /** For single steps, which wait for the cluster and not for other holders. */
  readonly timeoutMs: number;
  /** Who holds a lock, for operators. */
  readonly label: string;
  /** Of what was waited for in vain. */
  readonly late: (what: string, trouble: unknown) => RollcallError;
}
