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
import { CONTROL, textProblem } from '../../codec/fields.js';
import { hasKeys, keysUrlProblem } from '../../codec/issuer.js';
import { madeOnce } from '../../lib/collections/group-by.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import type { Logger } from '../../lib/environment.js';
import type { Bearer, IssuerRule } from '../../model/access.js';
import { RollcallError } from '../../model/errors.js';
import {
  JWKS_AGE_MS,
  JWKS_BYTES_MAX,
  JWKS_FETCH_MS_MAX,
  JWKS_PAUSE_MS,
  JWT_CHECKS_MAX,
  JWT_LEEWAY_MS,
  JWTS_KNOWN_MAX,
  JWTS_VERIFIED_AT_ONCE,
} from '../../model/limits.js';

export interface JwtPorts extends KeyPorts {
  readonly access: { readonly issuers: ReadonlyMap<string, IssuerRule> };
  /** Returns the wall-clock time in milliseconds since the Unix epoch. */
  wallMs(): number;
}

type Checked = Bearer | RollcallError;

interface Known {
  readonly bearer: Bearer;
  readonly issuer: Issuer;
  readonly keys: JWTVerifyGetKey;
}

interface Issuer {
  readonly name: string;
  readonly rule: IssuerRule;
}

interface Shown {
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

const UNPROVEN = 'this JWT was not signed for this cluster by a trusted issuer';
/**
 * Maximum number of characters of a JWT claim to quote in an error. A header can contain thousands.
 */
const CLAIM_SHOWN_MAX = 200;

export class JwtBearers {
  readonly #ports: JwtPorts;
  readonly #keysOf = madeOnce((rule: IssuerRule) => new IssuerKeys(rule, this.#ports));
  /**
   * Verified tokens, oldest first. Keyed by hash so that no usable token is retained in the
   * member's memory.
   */
  readonly #known = new Recent<string, Known>(JWTS_KNOWN_MAX);
  readonly #underWay = new Map<string, Promise<Checked>>();
  readonly #lanes: Promise<unknown>[] = Array(JWTS_VERIFIED_AT_ONCE).fill(Promise.resolve());
  #begun = 0;

  constructor(ports: JwtPorts) {
    this.#ports = ports;
  }

  /**
   * Authenticates a JWT. Returns UNAUTHENTICATED if the token is invalid, or UNAVAILABLE if it
   * cannot be verified right now.
   */
  identify(token: string): Checked | Promise<Checked> {
    const hash = createHash('sha256').update(token).digest('base64');
    const known = this.#known.peek(hash);
    if (known !== undefined && this.#isGood(known)) return known.bearer;
    this.#known.delete(hash);
    const underWay = this.#underWay.get(hash);
    if (underWay !== undefined) return underWay;
    if (this.#underWay.size >= JWT_CHECKS_MAX)
      return new RollcallError('OVERLOADED', 'too many JWT verifications in progress: try again');
    const check = this.#check({ token, hash }).finally(() => this.#underWay.delete(hash));
    this.#underWay.set(hash, check);
    return check;
  }

  #isGood({ bearer, issuer, keys }: Known): boolean {
    const { access } = this.#ports;
    const isTrusted = access.issuers.get(issuer.name) === issuer.rule;
    return (
      isTrusted &&
      this.#keysOf(issuer.rule).known === keys &&
      bearer.expiresAt > this.#ports.wallMs()
    );
  }

  async #check(shown: Shown): Promise<Checked> {
    const issuer = await this.#issuerOf(shown);
    if (issuer instanceof RollcallError) return issuer;
    const source = this.#keysOf(issuer.rule);
    const { known } = source;
    const checked = known && (await this.#verify(shown, issuer, known));
    if (checked !== undefined) return checked;
    // No keys are cached yet, or the issuer has rotated to a new key.
    const keys = await source.renew();
    if (keys instanceof RollcallError) return keys;
    const unknown = `${issuer.rule.issuer} has no key that matches the token's signature`;
    return (
      (await this.#verify(shown, issuer, keys)) ?? unproven(unknown, await claimsOf(shown.token))
    );
  }

  /**
   * Limits concurrent verifications: any client can present tokens, and the member's log writes
   * share the same thread pool.
   */
  #inTurn<T>(verify: () => Promise<T>): Promise<T> {
    const lane = this.#begun++ % this.#lanes.length;
    const verified = this.#lanes[lane]!.then(verify);
    this.#lanes[lane] = verified.catch(() => {});
    return verified;
  }

  /**
   * Finds the trusted issuer that matches the token's `iss` and `aud` claims, which are still
   * unverified at this point.
   */
  async #issuerOf({ token }: Shown): Promise<Issuer | RollcallError> {
    const { iss, aud = [] } = (await claimsOf(token)) ?? {};
    if (iss === undefined) return refused(noToken(token));
    const audiences = [aud].flat();
    for (const [name, rule] of this.#ports.access.issuers)
      if (rule.issuer === iss && audiences.includes(rule.audience)) return { name, rule };
    const why = `issuer "${iss}" is not trusted for audience "${audiences.join('", "')}": see \`rollcall access issuer\``;
    return unproven(why, { iss, aud });
  }

  /**
   * Verifies the token and caches it on success. Returns undefined if `keys` does not contain the
   * signing key.
   */
  async #verify(
    { token, hash }: Shown,
    issuer: Issuer,
    keys: JWTVerifyGetKey,
  ): Promise<Checked | undefined> {
    const { name, rule } = issuer;
    const { errors } = await import('jose');
    const terms = {
      issuer: rule.issuer,
      audience: rule.audience,
      algorithms: ALGORITHMS,
      clockTolerance: JWT_LEEWAY_MS / 1000,
      currentDate: new Date(this.#ports.wallMs()),
      requiredClaims: ['exp', 'sub'],
    };
    try {
      const { payload } = await this.#inTurn(() => verifyWithAny(token, keys, terms));
      const bearer = bearerOf(name, payload);
      if (!(bearer instanceof RollcallError)) this.#known.set(hash, { bearer, issuer, keys });
      return bearer;
    } catch (error) {
      if (error instanceof errors.JWKSNoMatchingKey) return undefined;
      const { message } = error as Error;
      // jose validates claims only after the signature, so these two errors imply a valid
      // signature.
      const isSigned =
        error instanceof errors.JWTExpired || error instanceof errors.JWTClaimValidationFailed;
      return isSigned
        ? refused(`the JWT was rejected: ${message}`)
        : unproven(message, await claimsOf(token));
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
  terms: JWTVerifyOptions,
): Promise<JWTVerifyResult> {
  const { decodeProtectedHeader, errors, jwtVerify } = await import('jose');
  const isOther = (error: unknown): boolean =>
    error instanceof errors.JWSSignatureVerificationFailed;
  try {
    return await jwtVerify(token, keys, terms);
  } catch (error) {
    if (error instanceof errors.JWKSMultipleMatchingKeys) {
      for await (const key of error) {
        const verified = await jwtVerify(token, key, terms).catch((problem: unknown) => {
          if (!isOther(problem)) throw problem;
        });
        if (verified !== undefined) return verified;
      }
    } else if (!isOther(error) || decodeProtectedHeader(token).kid !== undefined) throw error;
    throw new errors.JWKSNoMatchingKey();
  }
}

async function claimsOf(token: string): Promise<JWTPayload | undefined> {
  const { decodeJwt } = await import('jose');
  try {
    return decodeJwt(token);
  } catch {
    return undefined;
  }
}

function bearerOf(issuer: string, { sub, exp }: JWTPayload): Checked {
  const identity = `jwt:${issuer}:${sub}`;
  if (typeof sub !== 'string' || sub === '' || CONTROL.test(sub))
    return refused('the JWT subject (sub) is not a valid name');
  const problem = textProblem('the subject (sub)', identity);
  return problem === undefined
    ? { identity, expiresAt: exp! * 1000 + JWT_LEEWAY_MS }
    : refused(problem);
}

function refused(text: string): RollcallError {
  return new RollcallError('UNAUTHENTICATED', text);
}

function noToken(text: string): string {
  return text.startsWith('rct_')
    ? 'this token (rct_…) is incomplete or mistyped'
    : 'this is neither a Rollcall token (rct_…) nor a JWT';
}

/**
 * Builds the error for a JWT without a trusted signature. Any client can forge one, so the message
 * only echoes the token's own claims and does not reveal the trusted issuers and audiences.
 * `reason` is only logged.
 */
function unproven(why: string, { iss, aud = [] }: JWTPayload = {}): RollcallError {
  const said = `its issuer is ${quoted(iss)} and its audience is ${quoted([aud].flat().join(', '))}`;
  const text = `${UNPROVEN}: ${said}; see the member's log for details`;
  return new RollcallError('UNAUTHENTICATED', text, { cause: new Error(why) });
}

const quoted = (claim: unknown): string =>
  JSON.stringify(String(claim).slice(0, CLAIM_SHOWN_MAX).toWellFormed());

interface KeyPorts {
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
  readonly #ports: KeyPorts;
  #known: JWTVerifyGetKey | undefined;
  #text = '';
  #askedAt = Number.NEGATIVE_INFINITY;
  #answer: Promise<JWTVerifyGetKey | RollcallError> | undefined;
  /** The error of the most recent fetch, or undefined if it succeeded. */
  #problem: string | undefined;

  constructor(rule: IssuerRule, ports: KeyPorts) {
    this.#rule = rule;
    this.#ports = ports;
  }

  /**
   * The cached key set, which is a new object after every key change. Reading a stale key set
   * starts a background refresh.
   */
  get known(): JWTVerifyGetKey | undefined {
    if (!hasKeys(this.#rule.keys) && this.#ports.nowMs() - this.#askedAt > JWKS_AGE_MS)
      void this.renew();
    return this.#known;
  }

  /**
   * Reloads the keys when none are cached or the needed key is missing. Returns UNAVAILABLE if the
   * issuer is unreachable or was queried too recently.
   */
  renew(): Promise<JWTVerifyGetKey | RollcallError> {
    this.#answer ??= this.#ask().finally(() => {
      this.#answer = undefined;
    });
    return this.#answer;
  }

  async #ask(): Promise<JWTVerifyGetKey | RollcallError> {
    const { keys } = this.#rule;
    const isGiven = hasKeys(keys);
    const waitMs = this.#askedAt + JWKS_PAUSE_MS - this.#ports.nowMs();
    if (!isGiven && waitMs > 0) return this.#unavailable(waitMs);
    this.#askedAt = this.#ports.nowMs();
    try {
      const taken = await this.#take(isGiven ? keys : await readKeys(this.#rule));
      this.#note(undefined);
      return taken;
    } catch (error) {
      this.#note(reasonOf(error));
      return this.#unavailable(JWKS_PAUSE_MS);
    }
  }

  async #take(text: string): Promise<JWTVerifyGetKey> {
    if (this.#known !== undefined && text === this.#text) return this.#known;
    const { createLocalJWKSet } = await import('jose');
    this.#known = createLocalJWKSet(JSON.parse(text) as JSONWebKeySet);
    this.#text = text;
    return this.#known;
  }

  /**
   * Builds the UNAVAILABLE error. The JWT is unverified, so the message reveals no more than its
   * claims do; the JWKS URL appears only in the log.
   */
  #unavailable(retryAfterMs: number): RollcallError {
    const { issuer, keys } = this.#rule;
    const why = this.#problem ?? 'the keys were fetched a moment ago and did not include this one';
    const told = keys === '' ? why : why.replaceAll(keys, 'its JWKS URL');
    const text = `cannot fetch the token's signing key from ${issuer} right now: ${told}`;
    return new RollcallError('UNAVAILABLE', text, {
      retryAfterMs,
      reason: 'ISSUER_KEYS_UNAVAILABLE',
    });
  }

  #note(problem: string | undefined): void {
    const { issuer } = this.#rule;
    const what = { event: 'access.issuer_keys_failed' as const, issuer, error: problem };
    if (problem !== undefined && problem !== this.#problem)
      this.#ports.logger.warn(what, 'failed to fetch the keys of a JWT issuer; cached keys remain valid');
    else if (problem === undefined && this.#problem !== undefined)
      this.#ports.logger.info(what, 'the keys of a JWT issuer can be fetched again');
    this.#problem = problem;
  }
}

async function readKeys({ issuer, keys }: IssuerRule): Promise<string> {
  const signal = AbortSignal.timeout(JWKS_FETCH_MS_MAX);
  if (keys !== '') return read(keys, signal);
  const place = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`;
  const found = JSON.parse(await read(place, signal));
  if (found?.issuer !== issuer) throw new Error(`${place} describes a different issuer: ${found?.issuer}`);
  return read(String(found.jwks_uri), signal);
}

async function read(url: string, signal: AbortSignal): Promise<string> {
  const problem = keysUrlProblem(url);
  if (problem !== undefined) throw new Error(problem);
  const response = await fetch(url, { signal, redirect: 'error' });
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of response.body ?? []) {
    bytes += piece.length;
    if (bytes > JWKS_BYTES_MAX) throw new Error(`${url} returned more than ${JWKS_BYTES_MAX} bytes`);
    pieces.push(piece);
  }
  if (!response.ok) throw new Error(`${url} returned HTTP status ${response.status}`);
  return Buffer.concat(pieces).toString();
}

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.name === 'TimeoutError') return `timed out after ${JWKS_FETCH_MS_MAX} ms`;
  const cause = error.cause as NodeJS.ErrnoException | undefined;
  return cause?.code ?? cause?.message ?? error.message;
}
