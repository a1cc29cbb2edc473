/**
 * JWT authentication against the issuers that the cluster trusts. Verification is slow, so its
 * result is cached. `validate` alone decides whether a result still holds, for the cache and for
 * open streams.
 */

import { createHash } from 'node:crypto';
import type { JWK, JWTPayload, JWTVerifyGetKey } from 'jose';
import { CLIENT_BYTES } from '../../admission/client-memory.js';
import {
  CONTROL_CHARACTER,
  validateIdentities,
  validateText,
} from '../../codec/command-field-codecs.js';
import { LruCache } from '../../lib/collections/lru-cache.js';
import { getMemoryBudgets } from '../../lib/memory/process-memory.js';
import type { IssuerRule, TokenIdentity } from '../../model/access.js';
import { FEWER_GROUPS_HINT } from '../../model/access.js';
import { RollcallError } from '../../model/errors.js';
import {
  JWT_CACHE_ENTRIES_MAX,
  JWT_CHECKS_MAX,
  JWT_IDENTITY_LISTS_MAX,
  JWT_LEEWAY_MS,
  JWTS_VERIFIED_AT_ONCE,
} from '../limits.js';
import type { IssuerKeys } from './issuer-keys.js';
import { type ParsedJwt, parseJwt } from './parse-jwt.js';

export interface JwtAuthenticatorDeps {
  readonly access: { readonly issuers: ReadonlyMap<string, IssuerRule> };
  readonly issuerKeys: Pick<IssuerKeys, 'get'>;
  /** Returns the wall-clock time in milliseconds since the Unix epoch. */
  wallMs(): number;
}

type AuthResult = TokenIdentity | RollcallError;

/** The facts on which the identity of a verified token depends. */
interface Verification {
  readonly issuer: Issuer;
  readonly audiences: readonly string[];
  /** The fingerprint of the key that signed the token. */
  readonly fingerprint: string;
}

interface Issuer {
  readonly name: string;
  readonly rule: IssuerRule;
}

interface Attempt {
  readonly token: string;
  readonly jwt: ParsedJwt;
  readonly issuer: Issuer;
  /** The fingerprints of the keys that did not sign the token. */
  readonly triedKeys: Set<string>;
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
  /**
   * Verified tokens, oldest first. Keyed by hash so that no usable token is retained in the
   * member's memory.
   */
  readonly #tokenCache = new LruCache<string, TokenIdentity>(
    // A member with little memory needs no more than it can have connections.
    Math.min(JWT_CACHE_ENTRIES_MAX, getMemoryBudgets().clients / CLIENT_BYTES.connection),
  );
  readonly #verifications = new WeakMap<TokenIdentity, Verification>();
  /** The keys as `jose` has imported them. */
  readonly #importedKeys = new WeakMap<JWK, JWTVerifyGetKey>();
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
    const cached = this.#tokenCache.peek(hash);
    if (cached && cached.expiresAt > this.#deps.wallMs() && this.validate(cached) === undefined)
      return cached;
    const inFlightCheck = this.#inFlight.get(hash);
    if (inFlightCheck !== undefined) return inFlightCheck;
    if (this.#inFlight.size >= JWT_CHECKS_MAX)
      return new RollcallError('OVERLOADED', 'too many JWT verifications in progress: try again');
    const pendingCheck = this.#authenticate(token, cached)
      .then((result) => {
        if (result instanceof RollcallError) return result;
        this.#tokenCache.set(hash, result);
        // The rule or the keys may have changed during the verification.
        return this.validate(result) ?? result;
      })
      .finally(() => this.#inFlight.delete(hash));
    this.#inFlight.set(hash, pendingCheck);
    return pendingCheck;
  }

  /**
   * Returns UNAUTHENTICATED unless the current rules and keys would still give the token the
   * identity `bearer`, which `identify` returned earlier. It does not check the expiry. It verifies
   * no signature, so it is cheap enough for every message of a stream.
   */
  validate(bearer: TokenIdentity): RollcallError | undefined {
    const { issuer, audiences, fingerprint } = this.#verifications.get(bearer)!;
    const current = this.#findIssuer(issuer.rule.issuer, audiences);
    const isValid =
      current?.name === issuer.name &&
      current.rule.usernameClaim === issuer.rule.usernameClaim &&
      current.rule.groupsClaim === issuer.rule.groupsClaim &&
      this.#deps.issuerKeys.get(current.rule).keys?.has(fingerprint);
    if (isValid) return undefined;
    if (!this.#deps.access.issuers.has(issuer.name))
      return unauthenticatedError(UNVERIFIED_MESSAGE);
    const text = `the rule or the keys of the issuer ${issuer.name} have changed since this JWT was verified: authenticate again with a current one`;
    return new RollcallError('UNAUTHENTICATED', text, { reason: 'ISSUER_CHANGED' });
  }

  /** Interns an identity list, so that cached tokens do not each retain hundreds of groups. */
  #intern(identities: readonly string[]): readonly string[] {
    const key = identities.join('\n');
    return this.#identityLists.getOrInsertComputed(key, () => identities);
  }

  /** `previous` is the identity that the token had when it was last verified. */
  async #authenticate(token: string, previous: TokenIdentity | undefined): Promise<AuthResult> {
    const jwt = parseJwt(token);
    if (typeof jwt === 'string') return unauthenticatedError(jwt);
    const issuer = this.#findIssuer(jwt.iss, jwt.audiences);
    if (issuer === undefined) {
      const reason = `issuer "${jwt.iss}" is not trusted for audience "${jwt.audiences.join('", "')}": see \`rollcall access issuer\``;
      return unverifiedJwtError(reason, jwt);
    }
    if (!ALGORITHMS.includes(jwt.alg))
      return unverifiedJwtError(`its "alg" (Algorithm) ${quoteClaim(jwt.alg)} is not allowed`, jwt);
    const attempt = { token, jwt, issuer, triedKeys: new Set<string>() };
    return (await this.#verify(attempt)) ?? this.#verifyWithNewKeys(attempt, previous);
  }

  /** Handles a token that no known key has signed. The issuer may have rotated its keys. */
  async #verifyWithNewKeys(
    attempt: Attempt,
    previous: TokenIdentity | undefined,
  ): Promise<AuthResult> {
    const { jwt, issuer } = attempt;
    const keySet = this.#deps.issuerKeys.get(issuer.rule);
    if (previous !== undefined && keySet.keys !== undefined) {
      // The key may return, if the issuer's replicas disagree for a moment.
      void keySet.refresh();
      return unverifiedJwtError(`${jwt.iss} no longer has the key that signed the token`, jwt);
    }
    // A fetch that began before this request may have the key, but cannot prove that there is none.
    await keySet.pendingRefresh;
    const earlierResult = await this.#verify(attempt);
    if (earlierResult !== undefined) return earlierResult;
    const refreshError = await keySet.refresh();
    const result = await this.#verify(attempt);
    if (result !== undefined) return result;
    // A wrong signature under a known key ID is much more often a forgery than a replaced key.
    if (jwt.kid !== undefined && attempt.triedKeys.size > 0)
      return unverifiedJwtError('signature verification failed', jwt);
    const reason = `${jwt.iss} has no key that matches the token's signature`;
    return refreshError ?? unverifiedJwtError(reason, jwt);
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

  /** Finds the first trusted issuer that matches a token's `iss` and `aud` claims. */
  #findIssuer(iss: string, audiences: readonly string[]): Issuer | undefined {
    for (const [name, rule] of this.#deps.access.issuers)
      if (rule.issuer === iss && audiences.includes(rule.audience)) return { name, rule };
    return undefined;
  }

  /**
   * Verifies the token with each untried key that has its key ID, or with all if it has none.
   * Returns undefined if none of them signed it.
   */
  async #verify(attempt: Attempt): Promise<AuthResult | undefined> {
    const { jwt, issuer, triedKeys } = attempt;
    for (const [fingerprint, key] of this.#deps.issuerKeys.get(issuer.rule).keys ?? []) {
      if (triedKeys.has(fingerprint) || (jwt.kid !== undefined && key.kid !== jwt.kid)) continue;
      const result = await this.#verifyWithKey(attempt, key);
      triedKeys.add(fingerprint);
      if (result === undefined) continue;
      if (!(result instanceof RollcallError))
        this.#verifications.set(result, { issuer, audiences: jwt.audiences, fingerprint });
      return result;
    }
    return undefined;
  }

  /** Returns undefined if the key did not sign the token. */
  async #verifyWithKey({ token, jwt, issuer }: Attempt, key: JWK): Promise<AuthResult | undefined> {
    const { createLocalJWKSet, errors, jwtVerify } = await import('jose');
    const verifyOptions = {
      issuer: issuer.rule.issuer,
      audience: issuer.rule.audience,
      algorithms: ALGORITHMS,
      clockTolerance: JWT_LEEWAY_MS / 1000,
      currentDate: new Date(this.#deps.wallMs()),
      requiredClaims: ['exp', 'sub'],
    };
    try {
      const importedKey = this.#importedKeys.getOrInsertComputed(key, () =>
        createLocalJWKSet({ keys: [key] }),
      );
      const { payload } = await this.#enqueueVerification(() =>
        jwtVerify(token, importedKey, verifyOptions),
      );
      const identities = toIdentities(issuer, payload);
      if (typeof identities === 'string') return unauthenticatedError(identities);
      const expiresAt = payload.exp! * 1000 + JWT_LEEWAY_MS;
      return { identities: this.#intern(identities), expiresAt };
    } catch (error) {
      const isOtherKey =
        error instanceof errors.JWKSNoMatchingKey ||
        error instanceof errors.JWSSignatureVerificationFailed ||
        // One key that cannot be imported must not hide the others.
        (jwt.kid === undefined && !(error instanceof errors.JOSEError));
      if (isOtherKey) return undefined;
      const { message } = error as Error;
      // The `jose` library validates claims only after the signature, so an expiry or claim error
      // implies that the signature was valid.
      const isSigned =
        error instanceof errors.JWTExpired || error instanceof errors.JWTClaimValidationFailed;
      return isSigned
        ? unauthenticatedError(`the JWT was rejected: ${message}`)
        : unverifiedJwtError(message, jwt);
    }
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
  // For a user with more than 200 groups, Entra ID sends a reference instead of the list: a
  // distributed claim (OpenID Connect Core 1.0, section 5.6.2).
  if (Object.hasOwn(Object(claims._claim_names), rule.groupsClaim))
    return `the JWT only refers to the claim "${rule.groupsClaim}", and members do not fetch it: ${FEWER_GROUPS_HINT}`;
  const groups = rule.groupsClaim === '' ? [] : [claims[rule.groupsClaim] ?? []].flat();
  if (!groups.every(isName)) return `the JWT claim "${rule.groupsClaim}" is not a list of names`;
  const identity = `jwt:${name}:${username}`;
  const identities = [...new Set(groups.map((group) => `group:${name}:${group}`).sort()), identity];
  const sizeError = validateIdentities(identities);
  return (
    validateText(`the subject (${usernameClaim})`, identity) ??
    (sizeError === undefined ? identities : `${sizeError}: ${FEWER_GROUPS_HINT}`)
  );
}

function unauthenticatedError(text: string): RollcallError {
  return new RollcallError('UNAUTHENTICATED', text);
}

/**
 * Builds the error for a JWT without a trusted signature. Any client can forge one, so the message
 * only echoes the token's own claims and does not reveal the trusted issuers and audiences.
 * `reason` is only logged.
 */
function unverifiedJwtError(reason: string, { iss, audiences }: ParsedJwt): RollcallError {
  const claimsText = `its issuer is ${quoteClaim(iss)} and its audience is ${quoteClaim(audiences.join(', '))}`;
  const text = `${UNVERIFIED_MESSAGE}: ${claimsText}; see the member's log for details`;
  return new RollcallError('UNAUTHENTICATED', text, { cause: new Error(reason) });
}

const quoteClaim = (claim: unknown): string =>
  JSON.stringify(String(claim).slice(0, QUOTED_CLAIM_LENGTH_MAX).toWellFormed());
