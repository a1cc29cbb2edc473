/**
 * Bearer token authentication for all protocols. Accepts "Bearer rct_NAME.SECRET", of which the
 * cluster stores only the hash, and "Bearer JWT". Expiry is checked against this member's clock.
 * Repeated failures are rejected with an increasing delay. A valid token is never delayed, so an
 * attacker cannot lock out its owner.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { parseToken } from '../../codec/token.js';
import type { Logger } from '../../lib/environment.js';
import {
  type Bearer,
  type IssuerRule,
  memberNamed,
  OWNER_TOKEN,
  type TokenRule,
} from '../../model/access.js';
import { RollcallError } from '../../model/errors.js';
import { RefusalLog } from '../log-throttle.js';
import { Patience } from './failure-backoff.js';
import { JwtBearers } from './jwt-authenticator.js';

export interface BearerTerms {
  /** Name of this member. */
  readonly member: string;
  readonly access: {
    token(name: string): TokenRule | undefined;
    readonly issuers: ReadonlyMap<string, IssuerRule>;
    whenCertain(judge: () => void): void;
  };
  /**
   * SHA-256 hash of the owner token in the member's data directory. Omitted if there is no owner
   * token.
   */
  readonly ownerHash?: string | undefined;
  readonly metrics: { loginFailed(): void };
  readonly logger: Logger;
  readonly ports: {
    /** Returns the monotonic time in milliseconds. */
    nowMs(): number;
    /** Returns the wall-clock time in milliseconds since the Unix epoch. */
    wallMs(): number;
    after(ms: number, act: () => void): unknown;
  };
}

export interface Stranger {
  readonly address: string;
  /** True if the client connects from the member's own machine. */
  readonly isLocal: boolean;
}

interface Login extends Stranger {
  /** Describes the presented credential, for logging. */
  readonly what: string;
  readonly fromMs: number;
}

/**
 * The result is a promise for a JWT that is not cached and for invalid tokens; otherwise it is
 * synchronous.
 */
export type Identified = Bearer | RollcallError | Promise<Bearer | RollcallError>;

const NO_HASH = Buffer.alloc(32);

type ShownToken = NonNullable<ReturnType<typeof parseToken>>;

/**
 * Maximum delay before an invalid token is rejected. Clients abandon a member that does not respond
 * for 450 ms, and would then never see the error.
 */
const REFUSAL_WAIT_MS_MAX = 300;
const SCHEME = /^bearer +/i;
/**
 * Maximum number of characters of an unauthenticated token name to log. A header can contain
 * thousands.
 */
const NAME_SHOWN_MAX = 64;
const PROBLEM_SHOWN_MAX = 500;
/**
 * Used for both an unknown token name and a wrong secret, so that the message does not reveal which
 * names exist.
 */
const UNKNOWN = 'unknown token: it was revoked, or belongs to another cluster';
const OWNER_ELSEWHERE =
  "the owner token in a data directory is valid only on the member's machine " + 'and changes on every restart: read the file again';

export class Bearers {
  readonly #terms: BearerTerms;
  readonly #jwts: JwtBearers;
  readonly #patience = new Patience(REFUSAL_WAIT_MS_MAX);
  readonly #refusals = new RefusalLog();

  constructor(terms: BearerTerms) {
    const { access, logger, ports } = terms;
    this.#terms = terms;
    this.#jwts = new JwtBearers({
      access,
      logger,
      nowMs: () => ports.nowMs(),
      wallMs: () => ports.wallMs(),
    });
  }

  /**
   * Authenticates an Authorization header. Returns UNAUTHENTICATED if the token is malformed,
   * unknown or expired.
   */
  identify(header: string, from: Stranger): Identified {
    if (!SCHEME.test(header)) return refused('authorization must be "Bearer TOKEN"');
    const text = header.replace(SCHEME, '');
    const shown = parseToken(text);
    const what = shown === undefined ? 'a token' : `token ${shown.name.slice(0, NAME_SHOWN_MAX)}`;
    const by = { ...from, what, fromMs: this.#terms.ports.nowMs() };
    const found = shown === undefined ? this.#jwts.identify(text) : this.#bearerOf(shown, from);
    if (found instanceof Promise) return found.then((later) => this.#judged(later, by));
    return this.#judged(found, by);
  }

  /**
   * Returns the time at which the presented token expires because it was rotated, according to the
   * current rules. Returns Infinity if it has not been rotated.
   */
  replacedAt(header: string): number {
    const shown = parseToken(header.replace(SCHEME, ''));
    const known = shown && this.#terms.access.token(shown.name);
    if (known === undefined || isHashOf(known.hash, shown!.secret)) return Number.POSITIVE_INFINITY;
    const { former } = known;
    return isHashOf(former?.hash, shown!.secret) ? former!.expiresAt : 0;
  }

  /**
   * Looks up a token. On failure, retries once the local state is up to date, because the token may
   * just have been created through another member.
   */
  #bearerOf(shown: ShownToken, by: Stranger): Identified {
    const found = this.#knownBearer(shown, by);
    if (!(found instanceof RollcallError)) return found;
    return new Promise((resolve) =>
      this.#terms.access.whenCertain(() => resolve(this.#knownBearer(shown, by))),
    );
  }

  #knownBearer({ name, secret }: ShownToken, { isLocal }: Stranger): Bearer | RollcallError {
    const { member, access, ownerHash, ports } = this.#terms;
    if (name === OWNER_TOKEN) {
      const isOwner = isLocal && isHashOf(ownerHash, secret);
      return isOwner ? { identity: memberNamed(member), expiresAt: 0 } : refused(OWNER_ELSEWHERE);
    }
    const known = access.token(name);
    const isCurrent = isHashOf(known?.hash, secret);
    const isFormer = isHashOf(known?.former?.hash, secret);
    if (!isCurrent && !isFormer) return refused(UNKNOWN);
    const { expiresAt } = isCurrent ? known! : known!.former!;
    if (expiresAt > 0 && expiresAt <= ports.wallMs()) {
      const text = `token ${name} expired at ${new Date(expiresAt).toISOString()}: create a new one`;
      return new RollcallError('UNAUTHENTICATED', text, { reason: 'TOKEN_EXPIRED' });
    }
    return { identity: `token:${name}`, expiresAt };
  }

  #judged(found: Bearer | RollcallError, { address, what, fromMs }: Login): Identified {
    if (!(found instanceof RollcallError) || found.code !== 'UNAUTHENTICATED') return found;
    const { ports, logger, metrics } = this.#terms;
    metrics.loginFailed();
    const nowMs = ports.nowMs();
    const { message } = found.cause instanceof Error ? found.cause : found;
    const problem = `${what}: ${message}`.slice(0, PROBLEM_SHOWN_MAX);
    if (this.#refusals.isNews({ peer: `${address}:`, reason: problem }, nowMs))
      logger.warn(
        { event: 'access.login_failed', peer: address, reason: problem },
        'client authentication failed',
      );
    const waitMs = this.#patience.failed([`from ${address}`, what], nowMs) - (nowMs - fromMs);
    return waitMs <= 0
      ? found
      : new Promise((resolve) => ports.after(waitMs, () => resolve(found)));
  }
}

/**
 * Compares a secret with a hash in constant time, even if `hash` is undefined, so that timing does
 * not reveal whether the token name exists.
 */
function isHashOf(hash: string | undefined, secret: string): boolean {
  const known = hash === undefined ? NO_HASH : Buffer.from(hash, 'hex');
  const isEqual = timingSafeEqual(createHash('sha256').update(secret).digest(), known);
  return isEqual && hash !== undefined;
}

function refused(text: string): RollcallError {
  return new RollcallError('UNAUTHENTICATED', text);
}
