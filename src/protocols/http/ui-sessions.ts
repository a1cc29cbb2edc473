/**
 * The sessions of the web UI at one member. They are kept in memory and are not replicated. A
 * session keeps the token that opened it, so that every request authenticates that token again.
 */
import { createHash, randomBytes } from 'node:crypto';
import { UsageCounter } from '../../common/admission/fair-share.js';
import type { Clock } from '../../common/lib/environment.js';
import { UI_SESSION_IDLE_MS_MAX, UI_SESSION_MS_MAX, UI_SESSIONS_MAX } from './limits.js';

const SECRET_BYTES = 32;

/** The two secrets of a web UI session. Both are needed to look it up. */
export interface SessionSecrets {
  /** The value of the HttpOnly cookie. */
  readonly cookie: string;
  /** The value that the UI keeps in origin-scoped storage and sends in a header. */
  readonly key: string;
}

export interface UiSession {
  /** The token, in the form of an Authorization header. */
  readonly authorization: string;
  /** Restarts the idle timeout. Returns false if the session has expired or been closed. */
  touch(): boolean;
  close(): void;
}

interface Entry {
  readonly session: UiSession;
  readonly quotaKey: string;
  readonly openedMs: number;
  usedMs: number;
}

export class UiSessions {
  readonly #clock: Pick<Clock, 'nowMs'>;
  /**
   * The sessions, keyed by the hash of their secrets, so that lookup timing reveals nothing about
   * them.
   */
  readonly #entries = new Map<string, Entry>();

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock;
  }

  /**
   * Opens a web UI session and returns its secrets. `quotaKey` identifies the user whose share of
   * the session limit it counts against.
   */
  open(authorization: string, quotaKey: string): SessionSecrets {
    this.#evictIfFull();
    const secrets = { cookie: createSecret(), key: createSecret() };
    const id = hashSecrets(secrets);
    const session = {
      authorization,
      touch: () => this.#touch(id),
      close: () => void this.#entries.delete(id),
    };
    const nowMs = this.#clock.nowMs();
    this.#entries.set(id, { session, quotaKey, openedMs: nowMs, usedMs: nowMs });
    return secrets;
  }

  /** Returns the session unless it has expired or been closed, and restarts its idle timeout. */
  find(secrets: SessionSecrets): UiSession | undefined {
    const id = hashSecrets(secrets);
    return this.#touch(id) ? this.#entries.get(id)!.session : undefined;
  }

  #touch(id: string): boolean {
    const entry = this.#entries.get(id);
    if (entry === undefined) return false;
    if (this.#isExpired(entry)) {
      this.#entries.delete(id);
      return false;
    }
    entry.usedMs = this.#clock.nowMs();
    return true;
  }

  #isExpired({ openedMs, usedMs }: Entry): boolean {
    const nowMs = this.#clock.nowMs();
    return nowMs - usedMs >= UI_SESSION_IDLE_MS_MAX || nowMs - openedMs >= UI_SESSION_MS_MAX;
  }

  /**
   * Removes expired sessions. If the table is still full, evicts the least recently used session of
   * the principal that has the most.
   */
  #evictIfFull(): void {
    const counts = new UsageCounter();
    for (const entry of this.#entries.values()) {
      if (this.#isExpired(entry)) entry.session.close();
      else counts.add(entry.quotaKey, 1);
    }
    if (this.#entries.size < UI_SESSIONS_MAX) return;
    const entryToEvict = [...this.#entries.values()].reduce((candidate, entry) => {
      const sessionCountDifference = counts.get(entry.quotaKey) - counts.get(candidate.quotaKey);
      return sessionCountDifference > 0 ||
        (sessionCountDifference === 0 && entry.usedMs < candidate.usedMs)
        ? entry
        : candidate;
    });
    entryToEvict.session.close();
  }
}

function createSecret(): string {
  return randomBytes(SECRET_BYTES).toString('base64url');
}

function hashSecrets({ cookie, key }: SessionSecrets): string {
  return createHash('sha256')
    .update(JSON.stringify([cookie, key]))
    .digest('base64');
}
