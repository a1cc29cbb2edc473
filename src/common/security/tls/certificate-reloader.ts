/**
 * Hot reloading of TLS credentials. The files may be replaced at any time: by rename, in place, or
 * by a Kubernetes symlink swap. They are polled every few seconds, because file system
 * notifications miss some of these cases. Invalid files are rejected: the old credentials stay in
 * use, and the error is logged and exposed as `reloadError`.
 */

import type { Logger } from '../../lib/environment.js';
import { CREDENTIALS_POLL_INTERVAL_MS } from '../limits.js';
import {
  type CredentialFiles,
  type Credentials,
  checkCredentials,
  readCredentialFiles,
} from './credentials.js';
import type { MemberIdentity } from './uri-identity.js';

/**
 * Expiry warnings start when this fraction of the certificate's lifetime remains. Certificates are
 * normally renewed with a third of their lifetime left, so a warning means that renewal was missed.
 */
const EXPIRY_WARNING_FRACTION = 0.1;
const EXPIRY_WARNING_INTERVAL_MS = 86_400_000;

export interface CredentialReloaderOptions {
  /** The member that the certificate must identify. */
  readonly member?: MemberIdentity;
  readonly log: Logger;
}

export class CredentialReloader {
  readonly #files: CredentialFiles;
  readonly #options: CredentialReloaderOptions;
  readonly #listeners = new Set<(credentials: Credentials) => void>();
  #texts: CredentialFiles;
  #current: Credentials;
  #reloadError: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #lastWarnedAt = 0;
  #isClosed = false;

  /**
   * Loads the credentials and starts polling. Throws INVALID_ARGUMENT if the initial files are
   * invalid.
   */
  static async open(
    files: CredentialFiles,
    options: CredentialReloaderOptions,
  ): Promise<CredentialReloader> {
    const texts = await readCredentialFiles(files);
    return new CredentialReloader(files, options, texts);
  }

  private constructor(
    files: CredentialFiles,
    options: CredentialReloaderOptions,
    texts: CredentialFiles,
  ) {
    this.#files = files;
    this.#options = options;
    this.#texts = texts;
    this.#current = this.#validate(texts);
    this.#scheduleReload();
  }

  get current(): Credentials {
    return this.#current;
  }

  /** The reason why the latest files were rejected, or undefined if they are in use. */
  get reloadError(): string | undefined {
    return this.#reloadError;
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
  async reload(): Promise<void> {
    try {
      const texts = await readCredentialFiles(this.#files);
      if (!this.#isClosed) this.#apply(texts);
    } catch (error) {
      // Catch every error: the same bad files may have been deployed to all members, and must not
      // crash them.
      if (!this.#isClosed) this.#reportReloadError((error as Error).message);
    }
    if (!this.#isClosed) this.#warnIfExpiring(Date.now());
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#listeners.clear();
  }

  #apply(texts: CredentialFiles): void {
    const isUnchanged = (['cert', 'key', 'ca'] as const).every(
      (file) => texts[file] === this.#texts[file],
    );
    if (!isUnchanged) {
      this.#current = this.#validate(texts);
      for (const listener of this.#listeners) listener(this.#current);
      this.#texts = texts;
      const expiresAt = new Date(this.#current.expiresAt).toISOString();
      this.#options.log.info({ expiresAt }, 'reloaded the TLS certificate files');
    }
    this.#reloadError = undefined;
  }

  #reportReloadError(reloadError: string): void {
    if (reloadError === this.#reloadError) return;
    this.#reloadError = reloadError;
    const expiresAt = new Date(this.#current.expiresAt).toISOString();
    this.#options.log.error(
      { event: 'certificate.refused', error: reloadError, expiresAt },
      'rejected the new TLS certificate files; the previous ones stay in use',
    );
  }

  #warnIfExpiring(now: number): void {
    const { validFrom, expiresAt } = this.#current;
    if (
      expiresAt - now > (expiresAt - validFrom) * EXPIRY_WARNING_FRACTION ||
      now - this.#lastWarnedAt < EXPIRY_WARNING_INTERVAL_MS
    )
      return;
    this.#lastWarnedAt = now;
    const expiryTime = new Date(expiresAt).toISOString();
    this.#options.log.warn(
      { event: 'certificate.expiring', expiresAt: expiryTime },
      'the TLS certificate expires soon: replace its files, or other members will reject this one',
    );
  }

  #validate(texts: CredentialFiles): Credentials {
    const { member } = this.#options;
    return checkCredentials(texts, { files: this.#files, now: Date.now(), member });
  }

  #scheduleReload(): void {
    this.#timer = setTimeout(async () => {
      await this.reload();
      if (!this.#isClosed) this.#scheduleReload();
    }, CREDENTIALS_POLL_INTERVAL_MS).unref();
  }
}
