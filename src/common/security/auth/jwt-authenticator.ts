/**
 * JWT authentication against the issuers that the cluster trusts. Verification is slow, so the
 * identity is cached until the token expires, the issuer is no longer trusted, or the issuer's keys
 * change.
 */

import { createHash } from 'node:crypto';
import type {
  JSONWebKeySet,
  JWTPayload,
  JWTVerifyGetKey,
  JWTVerifyOptions,
  JWTVerifyResult,
} from 'jose';
import { CLIENT_BYTES } from '../../admission/client-memory.js';
import { validateIdentities } from '../../codec/command.js';
import { CONTROL_CHARACTER, validateText } from '../../codec/command-field-codecs.js';
import { isInlineKeySet, validateKeysUrl } from '../../codec/jwt-issuer.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import { LruCache } from '../../lib/collections/lru-cache.js';
import type { Logger } from '../../lib/environment.js';
import { getMemoryBudgets } from '../../lib/memory/process-memory.js';
import type { IssuerRule, TokenIdentity } from '../../model/access.js';
import { findIssuerName } from '../../model/access.js';
import { RollcallError } from '../../model/errors.js';
import { JWKS_FETCH_MS_MAX } from '../../model/limits.js';
import {
  JWKS_AGE_MS,
  JWKS_PAUSE_MS,
  JWT_CACHE_ENTRIES_MAX,
  JWT_CHECKS_MAX,
  JWT_IDENTITY_LISTS_MAX,
  JWT_LEEWAY_MS,
  JWTS_VERIFIED_AT_ONCE,
} from '../limits.js';
import { describeFetchError, readIssuerResponse } from './issuer-fetch.js';

export interface JwtAuthenticatorDeps extends IssuerKeysDeps {
  readonly access: { readonly issuers: ReadonlyMap<string, IssuerRule> };
  /** Returns the wall-clock time in milliseconds since the Unix epoch. */
  wallMs(): number;
}

type AuthResult = TokenIdentity | RollcallError;

interface VerifiedToken {
  readonly bearer: TokenIdentity;
  readonly issuer: Issuer;
  readonly keys: JWTVerifyGetKey;
}

interface Issuer {
  readonly name: string;
  readonly rule: IssuerRule;
}

interface PresentedToken {
  readonly token: string;
  readonly hash: string;
}

/**
 * Only asymmetric algorithms are accepted. With a shared secret or `none`, any party that can
 * verify tokens could also forge them.
 */
const ALGORITHMS = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
  'Ed25519',
];

const UNVERIFIED_MESSAGE = 'this JWT was not signed for this cluster by a trusted issuer';
/**
 * Maximum number of characters of a JWT claim to quote in an error. A header can contain thousands.
 */
const QUOTED_CLAIM_LENGTH_MAX = 200;

export class JwtAuthenticator {
  readonly #deps: JwtAuthenticatorDeps;
  readonly #getIssuerKeys = memoizeWeak((rule: IssuerRule) => new IssuerKeys(rule, this.#deps));
  /**
   * Verified tokens, oldest first. Keyed by hash so that no usable token is retained in the
   * member's memory.
   */
  readonly #tokenCache = new LruCache<string, VerifiedToken>(
    // A member with little memory needs no more than it can have connections.
    Math.min(JWT_CACHE_ENTRIES_MAX, getMemoryBudgets().clients / CLIENT_BYTES.connection),
  );
  readonly #identityLists = new LruCache<string, readonly string[]>(JWT_IDENTITY_LISTS_MAX);
  readonly #inFlight = new Map<string, Promise<AuthResult>>();
  readonly #verifyQueues: Promise<unknown>[] = Array(JWTS_VERIFIED_AT_ONCE).fill(Promise.resolve());
  #verificationCount = 0;

  constructor(deps: JwtAuthenticatorDeps) {
    this.#deps = deps;
  }

  /**
   * Authenticates a JWT. Returns UNAUTHENTICATED if the token is invalid, or UNAVAILABLE if it
   * cannot be verified right now.
   */
  identify(token: string): AuthResult | Promise<AuthResult> {
    const hash = createHash('sha256').update(token).digest('base64');
    const cachedToken = this.#tokenCache.peek(hash);
    if (cachedToken !== undefined && this.#isStillValid(cachedToken)) return cachedToken.bearer;
    this.#tokenCache.delete(hash);
    const inFlightCheck = this.#inFlight.get(hash);
    if (inFlightCheck !== undefined) return inFlightCheck;
    if (this.#inFlight.size >= JWT_CHECKS_MAX)
      return new RollcallError('OVERLOADED', 'too many JWT verifications in progress: try again');
    const pendingCheck = this.#authenticate({ token, hash }).finally(() =>
      this.#inFlight.delete(hash),
    );
    this.#inFlight.set(hash, pendingCheck);
    return pendingCheck;
  }

  /** Returns `bearer`, which `identify` returned earlier, unless its issuer has been removed. */
  checkIssuer(bearer: TokenIdentity): AuthResult {
    const isTrusted = this.#deps.access.issuers.has(findIssuerName(bearer.identities[0]!)!);
    return isTrusted ? bearer : new RollcallError('UNAUTHENTICATED', UNVERIFIED_MESSAGE);
  }

  /** Interns an identity list, so that cached tokens do not each retain hundreds of groups. */
  #intern(identities: readonly string[]): readonly string[] {
    const key = identities.join('\n');
    const list = this.#identityLists.get(key) ?? identities;
    this.#identityLists.set(key, list);
    return list;
  }

  #isStillValid({ bearer, issuer, keys }: VerifiedToken): boolean {
    const { access } = this.#deps;
    const isTrusted = access.issuers.get(issuer.name) === issuer.rule;
    return (
      isTrusted &&
      this.#getIssuerKeys(issuer.rule).current === keys &&
      bearer.expiresAt > this.#deps.wallMs()
    );
  }

  async #authenticate(presentedToken: PresentedToken): Promise<AuthResult> {
    const issuer = await this.#findIssuer(presentedToken);
    if (issuer instanceof RollcallError) return issuer;
    const issuerKeys = this.#getIssuerKeys(issuer.rule);
    const earlierRefresh = issuerKeys.pendingRefresh;
    const { current } = issuerKeys;
    const result = current && (await this.#verify(presentedToken, issuer, current));
    if (result !== undefined) return result;
    // A fetch that began before this request may have the key, but cannot prove that there is none.
    const earlierKeys = await earlierRefresh;
    if (typeof earlierKeys === 'function') {
      const earlierResult = await this.#verify(presentedToken, issuer, earlierKeys);
      if (earlierResult !== undefined) return earlierResult;
    }
    // No keys are cached yet, or the issuer has rotated to a new key.
    const keys = await issuerKeys.refresh();
    if (keys instanceof RollcallError) return keys;
    const noKeyReason = `${issuer.rule.issuer} has no key that matches the token's signature`;
    return (
      (await this.#verify(presentedToken, issuer, keys)) ??
      unverifiedJwtError(noKeyReason, await decodeClaims(presentedToken.token))
    );
  }

  /**
   * Queues a JWT signature verification, so that only a few run at once. Unauthenticated clients
   * can trigger them, and they use the same thread pool as the member's log writes.
   */
  #enqueueVerification<T>(verify: () => Promise<T>): Promise<T> {
    const queueIndex = this.#verificationCount++ % this.#verifyQueues.length;
    const verification = this.#verifyQueues[queueIndex]!.then(verify);
    this.#verifyQueues[queueIndex] = verification.catch(() => {});
    return verification;
  }

  /**
   * Finds the trusted issuer that matches the token's `iss` and `aud` claims, which are still
   * unverified at this point.
   */
  async #findIssuer({ token }: PresentedToken): Promise<Issuer | RollcallError> {
    const { iss, aud = [] } = (await decodeClaims(token)) ?? {};
    if (iss === undefined) return unauthenticatedError(describeMalformedToken(token));
    const audiences = [aud].flat();
    for (const [name, rule] of this.#deps.access.issuers)
      if (rule.issuer === iss && audiences.includes(rule.audience)) return { name, rule };
    const reason = `issuer "${iss}" is not trusted for audience "${audiences.join('", "')}": see \`rollcall access issuer\``;
    return unverifiedJwtError(reason, { iss, aud });
  }

  /**
   * Verifies the token and caches it on success. Returns undefined if `keys` does not contain the
   * signing key.
   */
  async #verify(
    { token, hash }: PresentedToken,
    issuer: Issuer,
    keys: JWTVerifyGetKey,
  ): Promise<AuthResult | undefined> {
    const { rule } = issuer;
    const { errors } = await import('jose');
    const verifyOptions = {
      issuer: rule.issuer,
      audience: rule.audience,
      algorithms: ALGORITHMS,
      clockTolerance: JWT_LEEWAY_MS / 1000,
      currentDate: new Date(this.#deps.wallMs()),
      requiredClaims: ['exp', 'sub'],
    };
    try {
      const { payload } = await this.#enqueueVerification(() =>
        verifyWithAny(token, keys, verifyOptions),
      );
      const identities = toIdentities(issuer, payload);
      if (typeof identities === 'string') return unauthenticatedError(identities);
      const expiresAt = payload.exp! * 1000 + JWT_LEEWAY_MS;
      const bearer = { identities: this.#intern(identities), expiresAt };
      this.#tokenCache.set(hash, { bearer, issuer, keys });
      return bearer;
    } catch (error) {
      if (error instanceof errors.JWKSNoMatchingKey) return undefined;
      const { message } = error as Error;
      // The `jose` library validates claims only after the signature, so an expiry or claim error
      // implies that the signature was valid.
      const isSigned =
        error instanceof errors.JWTExpired || error instanceof errors.JWTClaimValidationFailed;
      return isSigned
        ? unauthenticatedError(`the JWT was rejected: ${message}`)
        : unverifiedJwtError(message, await decodeClaims(token));
    }
  }
}

/**
 * Verifies a JWT. If the token has no key ID, tries every key that fits its algorithm. Rejects like
 * `jwtVerify`, and with JWKSNoMatchingKey if no key matches the signature, because a newer key
 * might.
 */
async function verifyWithAny(
  token: string,
  keys: JWTVerifyGetKey,
  verifyOptions: JWTVerifyOptions,
): Promise<JWTVerifyResult> {
  const { decodeProtectedHeader, errors, jwtVerify } = await import('jose');
  const isSignatureMismatch = (error: unknown): boolean =>
    error instanceof errors.JWSSignatureVerificationFailed;
  try {
    return await jwtVerify(token, keys, verifyOptions);
  } catch (error) {
    if (error instanceof errors.JWKSMultipleMatchingKeys) {
      for await (const key of error) {
        const verifyResult = await jwtVerify(token, key, verifyOptions).catch(
          (keyError: unknown) => {
            if (!isSignatureMismatch(keyError)) throw keyError;
          },
        );
        if (verifyResult !== undefined) return verifyResult;
      }
    } else if (!isSignatureMismatch(error) || decodeProtectedHeader(token).kid !== undefined)
      throw error;
    throw new errors.JWKSNoMatchingKey();
  }
}

async function decodeClaims(token: string): Promise<JWTPayload | undefined> {
  const { decodeJwt } = await import('jose');
  try {
    return decodeJwt(token);
  } catch {
    return undefined;
  }
}

const isName = (claim: unknown): boolean =>
  typeof claim === 'string' && claim !== '' && !CONTROL_CHARACTER.test(claim);

/** Maps verified claims to identities. Returns an error message if they are unusable. */
function toIdentities({ name, rule }: Issuer, claims: JWTPayload): readonly string[] | string {
  const usernameClaim = rule.usernameClaim || 'sub';
  const username = claims[usernameClaim];
  if (username === undefined)
    return `the JWT has no claim "${usernameClaim}": configure the issuer to include it`;
  if (!isName(username)) return `the JWT subject (${usernameClaim}) is not a valid name`;
  // Some providers let a user enter any address.
  if (usernameClaim === 'email' && String(claims.email_verified ?? true) !== 'true')
    return `the email address ${quoteClaim(username)} is not verified: verify it with the issuer`;
  const groups = rule.groupsClaim === '' ? [] : [claims[rule.groupsClaim] ?? []].flat();
  if (!groups.every(isName)) return `the JWT claim "${rule.groupsClaim}" is not a list of names`;
  const identity = `jwt:${name}:${username}`;
  const identities = [...new Set(groups.map((group) => `group:${name}:${group}`).sort()), identity];
  const sizeError = validateIdentities(identities);
  return (
    validateText(`the subject (${usernameClaim})`, identity) ??
    (sizeError === undefined
      ? identities
      : `${sizeError}: configure the issuer to list fewer groups`)
  );
}

function unauthenticatedError(text: string): RollcallError {
  return new RollcallError('UNAUTHENTICATED', text);
}

function describeMalformedToken(text: string): string {
  return text.startsWith('rct_')
    ? 'this token (rct_…) is incomplete or mistyped'
    : 'this is neither a Rollcall token (rct_…) nor a JWT';
}

/**
 * Builds the error for a JWT without a trusted signature. Any client can forge one, so the message
 * only echoes the token's own claims and does not reveal the trusted issuers and audiences.
 * `reason` is only logged.
 */
function unverifiedJwtError(reason: string, { iss, aud = [] }: JWTPayload = {}): RollcallError {
  const claimsText = `its issuer is ${quoteClaim(iss)} and its audience is ${quoteClaim([aud].flat().join(', '))}`;
  const text = `${UNVERIFIED_MESSAGE}: ${claimsText}; see the member's log for details`;
  return new RollcallError('UNAUTHENTICATED', text, { cause: new Error(reason) });
}

const quoteClaim = (claim: unknown): string =>
  JSON.stringify(String(claim).slice(0, QUOTED_CLAIM_LENGTH_MAX).toWellFormed());

interface IssuerKeysDeps {
  readonly logger: Logger;
  /** Returns the monotonic time in milliseconds. */
  nowMs(): number;
}

/**
 * JWKS cache for one issuer. Unless the issuer rule contains the keys inline, they are fetched from
 * the issuer, and refetched when they are stale or a key is missing. Cached keys stay valid while
 * the issuer is unreachable.
 */
class IssuerKeys {
  readonly #rule: IssuerRule;
  readonly #deps: IssuerKeysDeps;
  #keySet: JWTVerifyGetKey | undefined;
  #jwksText = '';
  #lastFetchAtMs = Number.NEGATIVE_INFINITY;
  #pendingRefresh: Promise<JWTVerifyGetKey | RollcallError> | undefined;
  /** The error of the most recent fetch, or undefined if it succeeded. */
  #lastError: string | undefined;

  constructor(rule: IssuerRule, deps: IssuerKeysDeps) {
    this.#rule = rule;
    this.#deps = deps;
  }

  /**
   * The cached key set, which is a new object after every key change. Reading a stale key set
   * starts a background refresh.
   */
  get current(): JWTVerifyGetKey | undefined {
    if (!isInlineKeySet(this.#rule.keys) && this.#deps.nowMs() - this.#lastFetchAtMs > JWKS_AGE_MS)
      void this.refresh();
    return this.#keySet;
  }

  get pendingRefresh(): Promise<JWTVerifyGetKey | RollcallError> | undefined {
    return this.#pendingRefresh;
  }

  /**
   * Reloads the keys when none are cached or the needed key is missing. Returns UNAVAILABLE if the
   * issuer is unreachable or was queried too recently.
   */
  refresh(): Promise<JWTVerifyGetKey | RollcallError> {
    this.#pendingRefresh ??= this.#loadKeys().finally(() => {
      this.#pendingRefresh = undefined;
    });
    return this.#pendingRefresh;
  }

  async #loadKeys(): Promise<JWTVerifyGetKey | RollcallError> {
    const { keys } = this.#rule;
    const hasInlineKeys = isInlineKeySet(keys);
    const waitMs = this.#lastFetchAtMs + JWKS_PAUSE_MS - this.#deps.nowMs();
    if (!hasInlineKeys && waitMs > 0) return this.#unavailableError(waitMs);
    this.#lastFetchAtMs = this.#deps.nowMs();
    try {
      const keySet = await this.#installKeys(hasInlineKeys ? keys : await fetchJwks(this.#rule));
      this.#logFetchResult(undefined);
      return keySet;
    } catch (error) {
      this.#logFetchResult(describeFetchError(error, JWKS_FETCH_MS_MAX));
      return this.#unavailableError(JWKS_PAUSE_MS);
    }
  }

  async #installKeys(text: string): Promise<JWTVerifyGetKey> {
    if (this.#keySet !== undefined && text === this.#jwksText) return this.#keySet;
    const { createLocalJWKSet } = await import('jose');
    this.#keySet = createLocalJWKSet(JSON.parse(text) as JSONWebKeySet);
    this.#jwksText = text;
    return this.#keySet;
  }

  /**
   * Builds the UNAVAILABLE error. The JWT is unverified, so the message reveals no more than its
   * claims do; the JWKS URL appears only in the log.
   */
  #unavailableError(retryAfterMs: number): RollcallError {
    const { issuer, keys } = this.#rule;
    const reason =
      this.#lastError ?? 'the keys were fetched a moment ago and did not include this one';
    const redactedReason = keys === '' ? reason : reason.replaceAll(keys, 'its JWKS URL');
    const text = `cannot fetch the token's signing key from ${issuer} right now: ${redactedReason}`;
    return new RollcallError('UNAVAILABLE', text, {
      retryAfterMs,
      ...(this.#lastError !== undefined && { reason: 'ISSUER_KEYS_UNAVAILABLE' }),
    });
  }

  #logFetchResult(fetchError: string | undefined): void {
    const { issuer } = this.#rule;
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

async function fetchJwks({ issuer, keys }: IssuerRule): Promise<string> {
  const signal = AbortSignal.timeout(JWKS_FETCH_MS_MAX);
  if (keys !== '') return fetchText(keys, signal);
  const discoveryUrl = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`;
  const discovery = JSON.parse(await fetchText(discoveryUrl, signal));
  if (discovery?.issuer !== issuer)
    throw new Error(`${discoveryUrl} describes a different issuer: ${discovery?.issuer}`);
  return fetchText(String(discovery.jwks_uri), signal);
}

async function fetchText(url: string, signal: AbortSignal): Promise<string> {
  const validationError = validateKeysUrl(url);
  if (validationError !== undefined) throw new Error(validationError);
  const response = await fetch(url, { signal, redirect: 'error' });
  const text = await readIssuerResponse(response);
  if (!response.ok) throw new Error(`${url} returned HTTP status ${response.status}`);
  return text;
}
