/**
 * Hot reloading of TLS credentials. The files may be replaced at any time: by rename, in place, or
 * by a Kubernetes symlink swap. They are polled every few seconds, because file system
 * notifications miss some of these cases. Invalid files are rejected: the old credentials stay in
 * use, and the error is logged and exposed as `problem`.
 */

import type { Logger } from '../../lib/environment.js';
import { CREDENTIALS_LOOK_MS } from '../../model/limits.js';
import {
  type CredentialFiles,
  type Credentials,
  checkCredentials,
  readFiles,
} from './credentials.js';
import type { MemberIdentity } from './uri-identity.js';

/**
 * Fraction of the certificate's lifetime that remains when expiry warnings start. Renewal normally
 * happens after two thirds, so by then it has been forgotten.
 */
const LAST_PART = 0.1;
const REMINDER_MS = 86_400_000;

export interface WatchTerms {
  /** The member that the certificate must identify. */
  readonly member?: MemberIdentity;
  readonly log: Logger;
}

export class WatchedCredentials {
  readonly #files: CredentialFiles;
  readonly #terms: WatchTerms;
  readonly #listeners = new Set<(credentials: Credentials) => void>();
  #texts: CredentialFiles;
  #current: Credentials;
  #problem: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #remindedAt = 0;
  #isClosed = false;

  /**
   * Loads the credentials and starts polling. Throws INVALID_ARGUMENT if the initial files are
   * invalid.
   */
  static async open(files: CredentialFiles, terms: WatchTerms): Promise<WatchedCredentials> {
    const texts = await readFiles(files);
    return new WatchedCredentials(files, terms, texts);
  }

  private constructor(files: CredentialFiles, terms: WatchTerms, texts: CredentialFiles) {
    this.#files = files;
    this.#terms = terms;
    this.#texts = texts;
    this.#current = this.#check(texts);
    this.#lookLater();
  }

  get current(): Credentials {
    return this.#current;
  }

  /** The reason why the latest files were rejected, or undefined if they are in use. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /**
   * Calls `listener` after new credentials have become `current`. Returns a function that
   * unsubscribes.
   */
  onChange(listener: (credentials: Credentials) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Reloads the files immediately. Never rejects. */
  async look(): Promise<void> {
    try {
      const texts = await readFiles(this.#files);
      if (!this.#isClosed) this.#take(texts);
    } catch (error) {
      // Catch every error: the same bad files may have been deployed to all members, and must not
      // crash them.
      if (!this.#isClosed) this.#refuse((error as Error).message);
    }
    if (!this.#isClosed) this.#remind(Date.now());
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#listeners.clear();
  }

  #take(texts: CredentialFiles): void {
    const isKnown = (['cert', 'key', 'ca'] as const).every((of) => texts[of] === this.#texts[of]);
    if (!isKnown) {
      this.#current = this.#check(texts);
      for (const listener of this.#listeners) listener(this.#current);
      this.#texts = texts;
      const ends = new Date(this.#current.expiresAt).toISOString();
      this.#terms.log.info({ expiresAt: ends }, 'reloaded the TLS certificate files');
    }
    this.#problem = undefined;
  }

  #refuse(problem: string): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    const ends = new Date(this.#current.expiresAt).toISOString();
    this.#terms.log.error(
      { event: 'certificate.refused', error: problem, expiresAt: ends },
      'rejected the new TLS certificate files; the previous ones stay in use',
    );
  }

  #remind(now: number): void {
    const { beginsAt, expiresAt } = this.#current;
    if (
      expiresAt - now > (expiresAt - beginsAt) * LAST_PART ||
      now - this.#remindedAt < REMINDER_MS
    )
      return;
    this.#remindedAt = now;
    const ends = new Date(expiresAt).toISOString();
    this.#terms.log.warn(
      { event: 'certificate.expiring', expiresAt: ends },
      'the TLS certificate expires soon: replace its files, or other members will reject this one',
    );
  }

  #check(texts: CredentialFiles): Credentials {
    const { member } = this.#terms;
    return checkCredentials(texts, { files: this.#files, now: Date.now(), member });
  }

  #lookLater(): void {
    this.#timer = setTimeout(async () => {
      await this.look();
      if (!this.#isClosed) this.#lookLater();
    }, CREDENTIALS_LOOK_MS).unref();
  }
}
