/**
 * Closes the sessions that the client has given up as LOST, usually by its clock. The cluster may still
 * have them: it expires none without a quorum, and a new leader grants each a full timeout. Their
 * nodes would keep locks from everyone for that long.
 */

import type { Connection } from './connection.js';
import type { SessionConfig } from './session.js';

export class LostSessions {
  readonly #connect: (config: SessionConfig) => Connection;
  /** No new session opens while these cannot attach, which bounds their number. */
  readonly #connections = new Set<Connection>();
  #isClosed = false;

  constructor(connect: (config: SessionConfig) => Connection) {
    this.#connect = connect;
  }

  /** Attaches to the session as soon as a member responds, and closes it, in the background. */
  add({ sessionManager }: Connection): void {
    const lost = sessionManager.takeLost();
    if (lost === undefined || this.#isClosed) return;
    const connection = this.#connect({
      ...sessionManager.config,
      previousAttempt: undefined,
      lost,
    });
    this.#connections.add(connection);
    void connection.sessionManager.state
      .waitFor((state) => state !== 'SUSPENDED')
      .then(() => connection.close())
      .then(() => this.#connections.delete(connection));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#connections].map((connection) => connection.close()));
  }
}
