/**
 * Bearer token authentication for all protocols. Accepts "Bearer rct_NAME.SECRET", of which the
 * cluster stores only the hash, and "Bearer JWT". Expiry is checked against this member's clock.
 * Repeated failures are rejected with an increasing delay. A valid token is never delayed, so an
 * attacker cannot lock out its owner.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { parseToken } from '../../codec/api-token.js';
import type { Logger } from '../../lib/environment.js';
import {
  type IssuerRule,
  memberIdentity,
  OWNER_TOKEN,
  type TokenIdentity,
  type TokenRule,
} from '../../model/access.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import { RejectionLogThrottle } from '../rejection-log-throttle.js';
import { AuthFailureBackoff } from './failure-backoff.js';
import type { IssuerKeys } from './issuer-keys.js';
import { JwtAuthenticator } from './jwt-authenticator.js';

export interface TokenAuthenticatorOptions {
  /** Name of this member. */
  readonly member: string;
  readonly access: {
    token(name: string): TokenRule | undefined;
    readonly issuers: ReadonlyMap<string, IssuerRule>;
    readonly rulesVersion: object;
    whenRulesCurrent(callback: () => void): void;
  };
  /**
   * SHA-256 hash of the owner token: a local admin token that the member writes to its data
   * directory at startup. Omitted if there is none.
   */
  readonly ownerHash?: string | undefined;
  readonly issuerKeys: Pick<IssuerKeys, 'get'>;
  readonly metrics: { loginFailed(): void };
  readonly logger: Logger;
  readonly deps: {
    /** Returns the monotonic time in milliseconds. */
    nowMs(): number;
    /** Returns the wall-clock time in milliseconds since the Unix epoch. */
    wallMs(): number;
    after(ms: number, callback: () => void): unknown;
  };
}

export interface RemoteClient {
  readonly address: string;
  /** True if the client connects from the member's own machine. */
  readonly isLocal: boolean;
}

interface LoginAttempt extends RemoteClient {
  /** Describes the presented credential, for logging. */
  readonly credentialLabel: string;
  readonly startedAtMs: number;
}

/**
 * The identity that a bearer token proves, or the authentication error. The result is asynchronous
 * when the token is invalid or is a JWT that is not cached yet, and synchronous otherwise.
 */
export type AuthenticationResult =
  TokenIdentity | RollcallError | Promise<TokenIdentity | RollcallError>;

/** Returns UNAUTHENTICATED if a token is no longer valid. The error is final. */
export type TokenValidator = () => RollcallError | undefined;

/**
 * Returns whether the error of a validator is one that routine rotation causes. The client probably
 * has a newer token, and thousands may need theirs verified at once, so it keeps its session until
 * the timeout.
 */
export function isRenewable({ reason }: RollcallError): boolean {
  return reason === 'TOKEN_EXPIRED' || reason === 'ISSUER_CHANGED';
}

const NO_HASH = Buffer.alloc(32);

type ParsedToken = NonNullable<ReturnType<typeof parseToken>>;

/**
 * Maximum backoff delay before an invalid token is rejected. It must stay below 450 ms, after which
 * clients give up on an unresponsive member and would never see the error.
 */
const REJECTION_DELAY_MS_MAX = 300;
const BEARER_PREFIX = /^bearer +/i;
/**
 * Maximum number of characters of an unauthenticated token name to log. A header can contain
 * thousands.
 */
const LOGGED_NAME_LENGTH_MAX = 64;
const LOGGED_ERROR_LENGTH_MAX = 500;
/**
 * Used for both an unknown token name and a wrong secret, so that the message does not reveal which
 * names exist.
 */
const UNKNOWN_TOKEN_MESSAGE = 'unknown token: it was revoked, or belongs to another cluster';
const INVALID_OWNER_TOKEN_MESSAGE =
  "the owner token in a data directory is valid only on the member's machine " +
  'and changes on every restart: read the file again';

export class TokenAuthenticator {
  readonly #options: TokenAuthenticatorOptions;
  readonly #jwtAuthenticator: JwtAuthenticator;
  readonly #backoff = new AuthFailureBackoff(REJECTION_DELAY_MS_MAX);
  readonly #logThrottle = new RejectionLogThrottle();

  constructor(options: TokenAuthenticatorOptions) {
    const { access, issuerKeys, deps } = options;
    this.#options = options;
    this.#jwtAuthenticator = new JwtAuthenticator({
      access,
      issuerKeys,
      wallMs: () => deps.wallMs(),
    });
  }

  /**
   * Authenticates an Authorization header. Returns UNAUTHENTICATED if the token is malformed,
   * unknown or expired.
   */
  identify(header: string, client: RemoteClient): AuthenticationResult {
    if (!BEARER_PREFIX.test(header))
      return unauthenticatedError('authorization must be "Bearer TOKEN"');
    const text = header.replace(BEARER_PREFIX, '');
    const parsedToken = parseToken(text);
    const credentialLabel =
      parsedToken === undefined
        ? 'a token'
        : `token ${parsedToken.name.slice(0, LOGGED_NAME_LENGTH_MAX)}`;
    const attempt = { ...client, credentialLabel, startedAtMs: this.#options.deps.nowMs() };
    const result =
      parsedToken === undefined
        ? this.#authenticateJwt(text)
        : this.#authenticateToken(parsedToken, client);
    if (result instanceof Promise)
      return result.then((authResult) => this.#throttleFailure(authResult, attempt));
    return this.#throttleFailure(result, attempt);
  }

  /**
   * Creates a function that revalidates a token that `identify` has accepted. Call it before each
   * message that follows a wait, because the token may since have expired, been rotated or revoked.
   */
  createValidator(header: string, bearer: TokenIdentity, client: RemoteClient): TokenValidator {
    const { access, deps } = this.#options;
    const parsedToken = parseToken(header.replace(BEARER_PREFIX, ''));
    let rulesVersion: object | undefined;
    let result: TokenIdentity | RollcallError = bearer;
    return () => {
      if (result instanceof RollcallError) return result;
      if (parsedToken === undefined) result = this.#jwtAuthenticator.validate(bearer) ?? bearer;
      // There may be hundreds of thousands of streams, so hash a secret only after a rule change.
      else if (rulesVersion !== access.rulesVersion) {
        rulesVersion = access.rulesVersion;
        result = this.#lookupToken(parsedToken, client);
      }
      if (result instanceof RollcallError) return result;
      if (result.expiresAt === 0 || result.expiresAt > deps.wallMs()) return undefined;
      const text = `the token expired at ${new Date(result.expiresAt).toISOString()}: send a newer one`;
      result = new RollcallError('UNAUTHENTICATED', text, { reason: 'TOKEN_EXPIRED' });
      return result;
    };
  }

  /**
   * Looks up a token. On failure, retries once the local state is up to date, because the token may
   * just have been created through another member.
   */
  #authenticateToken(parsedToken: ParsedToken, client: RemoteClient): AuthenticationResult {
    const result = this.#lookupToken(parsedToken, client);
    if (!(result instanceof RollcallError)) return result;
    return new Promise((resolve) =>
      this.#options.access.whenRulesCurrent(() => resolve(this.#lookupToken(parsedToken, client))),
    );
  }

  /** Like `#authenticateToken`: the issuer's rule may just have been set through another member. */
  #authenticateJwt(token: string): AuthenticationResult {
    const { access } = this.#options;
    const { rulesVersion } = access;
    const pendingResult = this.#jwtAuthenticator.identify(token);
    if (!(pendingResult instanceof Promise)) return pendingResult;
    return pendingResult.then(async (result) => {
      if (!isRollcallError(result, 'UNAUTHENTICATED')) return result;
      await new Promise<void>((resolve) => access.whenRulesCurrent(resolve));
      return access.rulesVersion === rulesVersion ? result : this.#jwtAuthenticator.identify(token);
    });
  }

  #lookupToken(
    { name, secret }: ParsedToken,
    { isLocal }: RemoteClient,
  ): TokenIdentity | RollcallError {
    const { member, access, ownerHash, deps } = this.#options;
    if (name === OWNER_TOKEN) {
      const isOwner = isLocal && matchesHash(ownerHash, secret);
      return isOwner
        ? { identities: [memberIdentity(member)], expiresAt: 0 }
        : unauthenticatedError(INVALID_OWNER_TOKEN_MESSAGE);
    }
    const tokenRule = access.token(name);
    const isCurrent = matchesHash(tokenRule?.hash, secret);
    const isPrevious = matchesHash(tokenRule?.previous?.hash, secret);
    if (!isCurrent && !isPrevious) return unauthenticatedError(UNKNOWN_TOKEN_MESSAGE);
    const { expiresAt } = isCurrent ? tokenRule! : tokenRule!.previous!;
    if (expiresAt > 0 && expiresAt <= deps.wallMs()) {
      const text = `token ${name} expired at ${new Date(expiresAt).toISOString()}: create a new one`;
      return new RollcallError('UNAUTHENTICATED', text, { reason: 'TOKEN_EXPIRED' });
    }
    return { identities: [`token:${name}`], expiresAt };
  }

  #throttleFailure(
    result: TokenIdentity | RollcallError,
    { address, credentialLabel, startedAtMs }: LoginAttempt,
  ): AuthenticationResult {
    if (!(result instanceof RollcallError) || result.code !== 'UNAUTHENTICATED') return result;
    const { deps, logger, metrics } = this.#options;
    metrics.loginFailed();
    const nowMs = deps.nowMs();
    const { message } = result.cause instanceof Error ? result.cause : result;
    const reason = `${credentialLabel}: ${message}`.slice(0, LOGGED_ERROR_LENGTH_MAX);
    if (this.#logThrottle.shouldLog({ peer: `${address}:`, reason }, nowMs))
      logger.warn(
        { event: 'access.login_failed', peer: address, reason },
        'client authentication failed',
      );
    const waitMs =
      this.#backoff.recordFailure([`from ${address}`, credentialLabel], nowMs) -
      (nowMs - startedAtMs);
    return waitMs <= 0
      ? result
      : new Promise((resolve) => deps.after(waitMs, () => resolve(result)));
  }
}

/**
 * Compares a secret with a hash in constant time, even if `hash` is undefined, so that timing does
 * not reveal whether the token name exists.
 */
function matchesHash(hash: string | undefined, secret: string): boolean {
  const expectedHash = hash === undefined ? NO_HASH : Buffer.from(hash, 'hex');
  const isEqual = timingSafeEqual(createHash('sha256').update(secret).digest(), expectedHash);
  return isEqual && hash !== undefined;
}

function unauthenticatedError(text: string): RollcallError {
  return new RollcallError('UNAUTHENTICATED', text);
}
