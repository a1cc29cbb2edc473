/**
 * Client authentication headers: the bearer token (from the options or the environment) and the
 * namespace, which are sent with every call. A token never appears in an error or log message, even
 * if it is malformed.
 */
import { readFileSync, statSync } from 'node:fs';
import type { Metadata } from '@grpc/grpc-js';
import { parseToken, tokenProblem } from '../../codec/token.js';
import { hostOf, isLoopback } from '../../lib/net/address.js';
import { Secret } from '../../lib/secret.js';
import { RollcallError } from '../../model/errors.js';
import { boundNamespace } from '../../model/namespace.js';
import { NAMESPACE_HEADER } from '../../rpc/definitions.js';
import type { ClientLogger, ClientOptions } from '../types.js';
import { kept } from './context.js';
import { NO_LOG } from './log.js';

/**
 * Returns the current token, or undefined if there is none. It is called for every request, because
 * tokens can be rotated. Throws UNAUTHENTICATED if the token cannot be obtained.
 */
export type TokenSource = () => Secret | undefined;

const HEADER = 'authorization';
/** Matches Rollcall tokens and JWTs, in order to redact them. */
const TOKENS = /(rct_|eyJ)\S+/g;

/**
 * Creates the token source from the `token` option, or else from ROLLCALL_TOKEN or the file named
 * by ROLLCALL_TOKEN_FILE. Returns undefined if no token is configured. Throws INVALID_ARGUMENT if
 * the token is unreadable or malformed.
 */
export function tokenSource(
  given: ClientOptions['token'],
  log: ClientLogger = NO_LOG,
): TokenSource | undefined {
  if (typeof given === 'function') return renewed('the token callback', kept(given), log);
  const text = given ?? process.env.ROLLCALL_TOKEN ?? '';
  const token = atStart(given === undefined ? 'ROLLCALL_TOKEN' : 'option token', () => text);
  if (token !== undefined) return () => token;
  const file = process.env.ROLLCALL_TOKEN_FILE;
  if (file === undefined || file === '') return undefined;
  const read = contentOf(file);
  atStart('ROLLCALL_TOKEN_FILE', read);
  return renewed(`the file ${file}`, read, log);
}

function atStart(where: string, read: () => string): Secret | undefined {
  try {
    return secretOf(read());
  } catch (error) {
    throw new RollcallError('INVALID_ARGUMENT', `cannot get a token from ${where}: ${reasonOf(error)}`);
  }
}

/**
 * Creates a token source that rereads the token on each call. If that fails, it keeps using the
 * previous token and lets the members decide whether it is still valid.
 */
function renewed(where: string, read: () => unknown, log: ClientLogger): TokenSource {
  let token: Secret | undefined;
  let told = '';
  return () => {
    try {
      token = secretOf(read());
      told = '';
    } catch (error) {
      const text = `cannot get a token from ${where}: ${reasonOf(error)}`;
      const isKept = token !== undefined;
      if (told !== text)
        log.warn({ isKept }, isKept ? `${text}; keeping the previous token` : text);
      told = text;
      if (!isKept) throw new RollcallError('UNAUTHENTICATED', text);
    }
    return token;
  };
}

/**
 * Returns a function that reads the file, caching its contents until the modification time changes.
 */
function contentOf(path: string): () => string {
  let changedAt: number | undefined;
  let content = '';
  return () => {
    const { mtimeMs } = statSync(path);
    if (mtimeMs === changedAt) return content;
    const text = readFileSync(path, 'utf8').trim();
    // A file that has become empty is probably being rewritten.
    if (text === '' && content !== '') throw new Error('the file is empty');
    if (text !== '') changedAt = mtimeMs;
    content = text;
    return content;
  };
}

/**
 * Validates a token and trims it, because secrets are often stored with a trailing newline. Throws
 * if it is malformed.
 */
function secretOf(given: unknown): Secret | undefined {
  if (given === undefined) return undefined;
  if (typeof given !== 'string') {
    // Attach a handler, because an unhandled rejection would crash the process.
    if (given instanceof Promise) given.catch(() => undefined);
    const what = given instanceof Promise ? 'a promise' : given === null ? 'null' : typeof given;
    throw new Error(`expected a string, got ${what}`);
  }
  const text = given.trim();
  const problem = tokenProblem(text);
  if (problem !== undefined) throw new Error(problem);
  return text === '' ? undefined : new Secret(text);
}

/**
 * Returns a redacted description of an error. The error itself is never logged, because parsers
 * quote their input and HTTP clients retain request headers.
 */
function reasonOf(error: unknown): string {
  if (error instanceof SyntaxError) return 'failed to parse the input';
  return error instanceof Error ? error.message.replace(TOKENS, '•••') : 'unknown error';
}

export function showToken(metadata: Metadata, token: Secret | undefined): Metadata {
  for (const [name, value] of Object.entries(tokenHeaders(token))) metadata.set(name, value);
  return metadata;
}

/** Returns the authorization header for an HTTP request, if there is a token. */
export function tokenHeaders(token: Secret | undefined): Readonly<Record<string, string>> {
  return token === undefined ? {} : { [HEADER]: `Bearer ${token.reveal()}` };
}

/**
 * Returns the namespace encoded in the token's name. Returns an empty string for the default
 * namespace or if no token is available.
 */
export function namespaceOfToken(token: TokenSource | undefined): string {
  try {
    const name = parseToken(token?.()?.reveal() ?? '')?.name;
    return boundNamespace([`token:${name}`]) ?? '';
  } catch {
    // Ignore the error here. The first call reports what is wrong with the token.
    return '';
  }
}

/**
 * Adds the namespace header. If `namespace` is empty, the member uses the token's namespace or the
 * default one.
 */
export function inNamespace(metadata: Metadata, namespace: string): Metadata {
  if (namespace !== '') metadata.set(NAMESPACE_HEADER, namespace);
  return metadata;
}

interface Way {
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
export class ShownToken {
  readonly #token: TokenSource | undefined;
  readonly #isSafe: boolean;

  /** `token` is undefined if the client has no token. */
  constructor(token: TokenSource | undefined, { isEncrypted, isTrusted }: Way) {
    this.#token = token;
    this.#isSafe = isEncrypted || (isTrusted ?? process.env.ROLLCALL_INSECURE === 'true');
  }

  /**
   * Returns the token to send to `endpoint` (HOST:PORT). Throws UNAUTHENTICATED if it is
   * unavailable, and INVALID_ARGUMENT if sending it there is unsafe.
   */
  at(endpoint: string): Secret | undefined {
    this.check(endpoint);
    return this.#token?.();
  }

  check(endpoint: string): void {
    if (this.mayGoTo(endpoint)) return;
    throw new RollcallError(
      'INVALID_ARGUMENT',
      `refusing to send the token to ${endpoint} in plaintext; set the members' CA with tls or ROLLCALL_CA, ` + 'or set insecure or ROLLCALL_INSECURE=true only on a trusted network',
      { reason: 'PLAINTEXT_TOKEN' },
    );
  }

  mayGoTo(endpoint: string): boolean {
    return this.#token === undefined || this.#isSafe || isLoopback(hostOf(endpoint));
  }
}
