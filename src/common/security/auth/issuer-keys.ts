/**
 * The public keys of the trusted JWT issuers. Unless a rule contains its keys, the member fetches
 * them periodically and when a token needs a missing one, and saves them for its next start. A
 * failed fetch changes nothing. Fetched keys belong to one `keysRevision` of one rule, so they are
 * never used for another issuer or source, or for a rule that was removed and set again.
 */
import { createHash } from 'node:crypto';
import type { JWK } from 'jose';
import { isInlineKeySet, parseKeySet } from '../../codec/jwt-issuer.js';
import { memoizeWeak } from '../../lib/collections/memoize.js';
import type { Cancel, Logger, Time } from '../../lib/environment.js';
import { type IssuerRule, KUBERNETES_KEYS } from '../../model/access.js';
import { RollcallError } from '../../model/errors.js';
import { JWKS_FETCH_MS_MAX } from '../../model/limits.js';
import { SERVICE_ACCOUNT_DIR } from '../kubernetes-service-account.js';
import { JWKS_AGE_MS, JWKS_PAUSE_MS, JWKS_POLL_INTERVAL_MS, JWKS_RETRY_MS } from '../limits.js';
import { describeFetchError } from './issuer-fetch.js';
import { fetchJwks, type PodEnvironment } from './jwks-fetch.js';

type KeySource = Pick<IssuerRule, 'issuer' | 'keys' | 'keysRevision'>;

export interface SavedKeySet extends KeySource {
  /** The JWKS document, as it was fetched. */
  readonly jwks: string;
}

/** Durable storage for fetched keys. Its methods log their errors, and never reject. */
export interface IssuerKeyStore {
  read(): Promise<readonly SavedKeySet[]>;
  /** Replaces the content, and resolves with whether that succeeded. */
  write(keySets: readonly SavedKeySet[]): Promise<boolean>;
}

export interface IssuerKeysDeps {
  readonly service: {
    readonly access: { readonly issuers: ReadonlyMap<string, IssuerRule> };
    /** The revision that the member has applied. */
    readonly revision: number;
  };
  readonly logger: Logger;
  readonly time: Pick<Time, 'nowMs' | 'after'>;
  /** Default: the environment of this process. */
  readonly pod?: PodEnvironment;
}

/** Public keys by fingerprint. Unlike a key ID, the fingerprint changes with the key itself. */
export type PublicKeys = ReadonlyMap<string, JWK>;

export class IssuerKeys {
  readonly #deps: IssuerKeysDeps;
  #keySets: readonly KeySet[] = [];
  #saved: readonly SavedKeySet[] = [];
  /** The value of `#saved` that the store has. */
  #stored = this.#saved;
  #store: IssuerKeyStore | undefined;
  #pendingWrite = Promise.resolve();
  #cancelPoll: Cancel | undefined;

  constructor(deps: IssuerKeysDeps) {
    this.#deps = deps;
  }

  /** Returns the key set of a rule. It stays the same while only other fields of the rule change. */
  readonly get = memoizeWeak((rule: IssuerRule): KeySet => {
    const existing = this.#keySets.find(({ source }) => isSameSource(source, rule));
    if (existing !== undefined) return existing;
    const { issuer, keys, keysRevision } = rule;
    const source = { issuer, keys, keysRevision };
    const keySet = new KeySet(source, {
      ...this.#deps,
      savedJwks: this.#saved.find((saved) => isSameSource(saved, source))?.jwks,
      onFetched: (jwks) => this.#save({ ...source, jwks }),
    });
    this.#keySets = [...this.#keySets, keySet];
    return keySet;
  });

  /** Reads the saved keys and starts the periodic fetches. Call it before the first request. */
  async start(store?: IssuerKeyStore): Promise<void> {
    this.#saved = (await store?.read()) ?? [];
    this.#stored = this.#saved;
    this.#store = store;
    this.#poll();
  }

  /** Stops the periodic fetches. The store is not used after the promise resolves. */
  stop(): Promise<void> {
    this.#cancelPoll?.();
    this.#store = undefined;
    return this.#pendingWrite;
  }

  #poll(): void {
    const { service, time } = this.#deps;
    this.#cancelPoll = time.after(JWKS_POLL_INTERVAL_MS, () => this.#poll());
    this.#keySets = [...service.access.issuers.values()].map((rule) => this.get(rule));
    for (const keySet of this.#keySets) keySet.refreshIfDue();
    // A member that is still replaying its log may not have applied the rule yet.
    const retained = this.#saved.filter(
      (saved) =>
        saved.keysRevision > service.revision ||
        this.#keySets.some(({ source }) => isSameSource(source, saved)),
    );
    if (retained.length === this.#saved.length) return;
    this.#saved = retained;
    this.#flush();
  }

  #save(fetched: SavedKeySet): void {
    const previous = this.#saved.find((saved) => isSameSource(saved, fetched));
    if (previous?.jwks !== fetched.jwks)
      this.#saved = [...this.#saved.filter((saved) => saved !== previous), fetched];
    this.#flush();
  }

  /** Writes the keys unless the store has them, so that the next fetch repeats a failed write. */
  #flush(): void {
    this.#pendingWrite = this.#pendingWrite.then(async () => {
      const saved = this.#saved;
      if (saved !== this.#stored && (await this.#store?.write(saved))) this.#stored = saved;
    });
  }
}

function isSameSource(a: KeySource, b: KeySource): boolean {
  return a.keysRevision === b.keysRevision && a.issuer === b.issuer && a.keys === b.keys;
}

interface KeySetDeps extends Omit<IssuerKeysDeps, 'service'> {
  readonly savedJwks: string | undefined;
  onFetched(jwks: string): void;
}

/** The keys from one source. */
class KeySet {
  readonly source: KeySource;
  readonly #deps: KeySetDeps;
  readonly #isInline: boolean;
  #keys: PublicKeys | undefined;
  #lastFetchAtMs = Number.NEGATIVE_INFINITY;
  #pendingRefresh: Promise<RollcallError | undefined> | undefined;
  /** The error of the most recent fetch, or undefined if it succeeded. */
  #lastError: string | undefined;

  constructor(source: KeySource, deps: KeySetDeps) {
    this.source = source;
    this.#deps = deps;
    this.#isInline = isInlineKeySet(source.keys);
    if (this.#isInline) this.#keys = toPublicKeys(source.keys);
  }

  /** The current keys, or undefined while none are known. */
  get keys(): PublicKeys | undefined {
    return this.#keys;
  }

  get pendingRefresh(): Promise<unknown> | undefined {
    return this.#pendingRefresh;
  }

  refreshIfDue(): void {
    const intervalMs = this.#lastError === undefined ? JWKS_AGE_MS : JWKS_RETRY_MS;
    if (this.#deps.time.nowMs() - this.#lastFetchAtMs >= intervalMs) void this.refresh();
  }

  /**
   * Brings the keys up to date. Resolves with UNAVAILABLE if the issuer is unreachable or was
   * queried too recently.
   */
  async refresh(): Promise<RollcallError | undefined> {
    if (this.#isInline) return undefined;
    this.#pendingRefresh ??= this.#fetchKeys().finally(() => {
      this.#pendingRefresh = undefined;
    });
    return this.#pendingRefresh;
  }

  async #fetchKeys(): Promise<RollcallError | undefined> {
    const { time, savedJwks, onFetched, pod = THIS_POD } = this.#deps;
    const waitMs = this.#lastFetchAtMs + JWKS_PAUSE_MS - time.nowMs();
    if (waitMs > 0) return this.#unavailableError(waitMs);
    this.#lastFetchAtMs = time.nowMs();
    try {
      const jwks = await fetchJwks(this.source, pod);
      const keys = toPublicKeys(jwks);
      if (keys === undefined) throw new Error('the response is not a JWKS with at least one key');
      this.#keys = keys;
      this.#logFetchResult(undefined);
      onFetched(jwks);
      return undefined;
    } catch (error) {
      // The saved keys are only a fallback, because the issuer may since have withdrawn one.
      if (savedJwks !== undefined) this.#keys ??= toPublicKeys(savedJwks);
      this.#logFetchResult(describeFetchError(error, JWKS_FETCH_MS_MAX));
      return this.#unavailableError(JWKS_PAUSE_MS);
    }
  }

  /**
   * Builds the UNAVAILABLE error. The JWT is unverified, so the message reveals no more than its
   * claims do; the JWKS URL appears only in the log.
   */
  #unavailableError(retryAfterMs: number): RollcallError {
    const { issuer, keys } = this.source;
    const reason =
      this.#lastError ?? 'the keys were fetched a moment ago and did not include this one';
    const isUrl = keys !== '' && keys !== KUBERNETES_KEYS;
    const redactedReason = isUrl ? reason.replaceAll(keys, 'its JWKS URL') : reason;
    const text = `cannot fetch the token's signing key from ${issuer} right now: ${redactedReason}`;
    return new RollcallError('UNAVAILABLE', text, {
      retryAfterMs,
      ...(this.#lastError !== undefined && { reason: 'ISSUER_KEYS_UNAVAILABLE' }),
    });
  }

  #logFetchResult(fetchError: string | undefined): void {
    const { issuer } = this.source;
    const fields = { event: 'access.issuer_keys_failed' as const, issuer, error: fetchError };
    if (fetchError !== undefined && fetchError !== this.#lastError)
      this.#deps.logger.warn(
        fields,
        'failed to fetch the keys of a JWT issuer; cached keys remain valid',
      );
    else if (fetchError === undefined && this.#lastError !== undefined)
      this.#deps.logger.info(fields, 'the keys of a JWT issuer can be fetched again');
    this.#lastError = fetchError;
  }
}

const THIS_POD: PodEnvironment = { variables: process.env, serviceAccountDir: SERVICE_ACCOUNT_DIR };

/** The members of a JWK that decide which tokens it verifies. */
const KEY_MEMBERS = ['kty', 'crv', 'n', 'e', 'x', 'y', 'kid', 'alg', 'use', 'key_ops'];

function toPublicKeys(jwks: string): PublicKeys | undefined {
  const keys = parseKeySet(jwks);
  const toFingerprint = (key: object) =>
    createHash('sha256').update(JSON.stringify(key, KEY_MEMBERS)).digest('base64');
  return keys && new Map(keys.map((key) => [toFingerprint(key), key as JWK]));
}
