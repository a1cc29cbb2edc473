/**
 * The client's bearer token, from the options or the environment, which is sent with every call. A
 * token never appears in an error or log message, even if it is malformed.
 */

import { statSync } from 'node:fs';
import { parseToken, validateTokenCharacters } from '../../common/codec/api-token.js';
import { bindAsyncContext } from '../../common/lib/async/async-context.js';
import { InvalidFileError } from '../../common/lib/file-text.js';
import { readTextFile } from '../../common/lib/fs/read-text-file.js';
import { extractHost, isLoopback } from '../../common/lib/net/address.js';
import { Secret } from '../../common/lib/secret.js';
import { NO_TOKEN } from '../../common/model/access.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { findTokenNamespace } from '../../common/model/namespace.js';
import { CREDENTIAL_FILE_BYTES_MAX } from '../../common/security/limits.js';
import type { ClientLogger, ClientOptions } from '../types.js';
import { NOOP_LOGGER } from './log.js';

/**
 * Returns the current token, or undefined if there is none. It is called for every request, because
 * tokens can be rotated. Throws UNAUTHENTICATED if the token cannot be obtained.
 */
export type TokenSource = () => Secret | undefined;

const AUTHORIZATION_HEADER = 'authorization';
/** Matches Rollcall tokens and JWTs, in order to redact them. */
const TOKEN_PATTERN = /(rct_|eyJ)\S+/g;

/**
 * Creates the token source from the `token` option, or else from ROLLCALL_TOKEN or the file named
 * by ROLLCALL_TOKEN_FILE. Returns undefined if no token is configured. Throws INVALID_ARGUMENT if
 * the token is unreadable or malformed.
 */
export function createTokenSource(
  tokenOption: ClientOptions['token'],
  log: ClientLogger = NOOP_LOGGER,
): TokenSource | undefined {
  if (tokenOption === NO_TOKEN) return undefined;
  if (typeof tokenOption === 'function')
    return createRefreshingSource('the token callback', bindAsyncContext(tokenOption), log);
  const text = tokenOption ?? process.env.ROLLCALL_TOKEN ?? '';
  const token = readInitialToken(
    tokenOption === undefined ? 'ROLLCALL_TOKEN' : 'option token',
    () => text,
  );
  if (token !== undefined) return () => token;
  const file = process.env.ROLLCALL_TOKEN_FILE;
  if (file === undefined || file === '') return undefined;
  const read = createCachedFileReader(file);
  readInitialToken('ROLLCALL_TOKEN_FILE', read);
  return createRefreshingSource(`the file ${file}`, read, log);
}

function readInitialToken(sourceName: string, read: () => string): Secret | undefined {
  try {
    return toSecret(read());
  } catch (error) {
    throw invalidArgument(`cannot get a token from ${sourceName}: ${describeErrorRedacted(error)}`);
  }
}

/**
 * Creates a token source that rereads the token on each call. If that fails, it keeps using the
 * previous token and lets the members decide whether it is still valid.
 */
function createRefreshingSource(
  sourceName: string,
  read: () => unknown,
  log: ClientLogger,
): TokenSource {
  let token: Secret | undefined;
  let lastWarning = '';
  return () => {
    try {
      token = toSecret(read());
      lastWarning = '';
    } catch (error) {
      const text = `cannot get a token from ${sourceName}: ${describeErrorRedacted(error)}`;
      const hasPreviousToken = token !== undefined;
      if (lastWarning !== text)
        log.warn(
          { isKept: hasPreviousToken },
          hasPreviousToken ? `${text}; keeping the previous token` : text,
        );
      lastWarning = text;
      if (!hasPreviousToken) throw new RollcallError('UNAUTHENTICATED', text);
    }
    return token;
  };
}

/** Returns the text of a token file without surrounding whitespace. An error names the file. */
export function readTokenFile(path: string): string {
  try {
    return readTextFile(path, CREDENTIAL_FILE_BYTES_MAX).trim();
  } catch (error) {
    throw error instanceof InvalidFileError ? new Error(error.describe(path)) : error;
  }
}

/**
 * Returns a function that reads the file, caching its contents until the modification time changes.
 */
export function createCachedFileReader(path: string): () => string {
  let cachedMtimeMs: number | undefined;
  let content = '';
  return () => {
    const { mtimeMs } = statSync(path);
    if (mtimeMs === cachedMtimeMs) return content;
    const text = readTokenFile(path);
    // A file that has become empty is probably being rewritten.
    if (text === '' && content !== '') throw new Error('the file is empty');
    if (text !== '') cachedMtimeMs = mtimeMs;
    content = text;
    return content;
  };
}

/**
 * Validates a token and trims it, because secrets are often stored with a trailing newline. Throws
 * if it is malformed.
 */
function toSecret(value: unknown): Secret | undefined {
  if (value === undefined) return undefined;
  if (typeof value !== 'string') {
    // Attach a handler, because an unhandled rejection would crash the process.
    if (value instanceof Promise) value.catch(() => undefined);
    const actualType =
      value instanceof Promise ? 'a promise' : value === null ? 'null' : typeof value;
    throw new Error(`expected a string, got ${actualType}`);
  }
  const text = value.trim();
  const validationError = validateTokenCharacters(text);
  if (validationError !== undefined) throw new Error(validationError);
  return text === '' ? undefined : new Secret(text);
}

/**
 * Returns a redacted description of an error. The error itself is never logged, because parsers
 * quote their input and HTTP clients retain request headers.
 */
function describeErrorRedacted(error: unknown): string {
  if (error instanceof SyntaxError) return 'failed to parse the input';
  return error instanceof Error ? error.message.replace(TOKEN_PATTERN, '•••') : 'unknown error';
}

/** Returns the authorization header for an HTTP request, if there is a token. */
export function tokenHeaders(token: Secret | undefined): Readonly<Record<string, string>> {
  return token === undefined ? {} : { [AUTHORIZATION_HEADER]: `Bearer ${token.reveal()}` };
}

/**
 * Returns the namespace encoded in the token's name. Returns an empty string for the default
 * namespace or if no token is available.
 */
export function getTokenNamespace(token: TokenSource | undefined): string {
  try {
    const name = parseToken(token?.()?.reveal() ?? '')?.name;
    return findTokenNamespace([`token:${name}`]) ?? '';
  } catch {
    // Ignore the error here. The first call reports what is wrong with the token.
    return '';
  }
}

interface TransportSecurity {
  readonly isEncrypted: boolean;
  /**
   * Whether the network is trusted. If undefined, ROLLCALL_INSECURE decides, as it does for
   * members.
   */
  readonly isTrusted?: boolean | undefined;
}

/**
 * Guards a token against being sent in plaintext, where anyone on the path could steal it. Without
 * TLS, the token is sent only to loopback addresses, unless the network is declared trusted.
 */
export class TokenGuard {
  readonly #token: TokenSource | undefined;
  readonly #isSafe: boolean;

  /** `token` is undefined if the client has no token. */
  constructor(token: TokenSource | undefined, { isEncrypted, isTrusted }: TransportSecurity) {
    this.#token = token;
    this.#isSafe = isEncrypted || (isTrusted ?? process.env.ROLLCALL_INSECURE === 'true');
  }

  /**
   * Returns the token to send to `endpoint` (HOST:PORT). Throws UNAUTHENTICATED if it is
   * unavailable, and INVALID_ARGUMENT if sending it there is unsafe.
   */
  getTokenFor(endpoint: string): Secret | undefined {
    this.check(endpoint);
    return this.#token?.();
  }

  check(endpoint: string): void {
    if (this.canSendTo(endpoint)) return;
    throw new RollcallError(
      'INVALID_ARGUMENT',
      `refusing to send the token to ${endpoint} in plaintext; set the members' CA with tls or ROLLCALL_CA, ` +
        'or set insecure or ROLLCALL_INSECURE=true only on a trusted network',
      { reason: 'PLAINTEXT_TOKEN' },
    );
  }

  canSendTo(endpoint: string): boolean {
    return this.#token === undefined || this.isSafe(endpoint);
  }

  isSafe(endpoint: string): boolean {
    return this.#isSafe || isLoopback(extractHost(endpoint));
  }
}
