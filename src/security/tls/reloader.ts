/**
 * Credentials whose files may be replaced at any time, in any manner: by rename, in place, or by the links of
 * Kubernetes. The files are read every few seconds, since notices of the file system miss some of these.
 * What cannot be used is not taken: the old credentials stay, and the log and `problem` say why.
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

/** Renewal is usual after two thirds of a certificate's time: with a tenth left, nobody has thought of it. */
const LAST_PART = 0.1;
const REMINDER_MS = 86_400_000;

export interface WatchTerms {
  /** Who must be able to prove itself with them. */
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

  /** Throws INVALID_ARGUMENT when they cannot be used from the start. */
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

  /** Why newer files are not taken; undefined: those in use are the newest. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Called with new credentials once they are `current`. Returns what ends that. */
  onChange(listener: (credentials: Credentials) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Reads the files now. Never rejects. */
  async look(): Promise<void> {
    try {
      const texts = await readFiles(this.#files);
      if (!this.#isClosed) this.#take(texts);
    } catch (error) {
      // Whatever it is: the same files may have come to all members at once, and none may end by them.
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
      this.#terms.log.info({ expiresAt: ends }, 'new certificate files are in use');
    }
    this.#problem = undefined;
  }

  #refuse(problem: string): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    const ends = new Date(this.#current.expiresAt).toISOString();
    this.#terms.log.error(
      { event: 'certificate.refused', error: problem, expiresAt: ends },
      'new certificate files are not taken: the old ones stay in use',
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
      'the certificate in use ends soon: replace its files, or other members will refuse this one',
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
