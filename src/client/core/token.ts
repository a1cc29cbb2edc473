/**
 * What a client says of itself with each call: its token, as it was given or as the environment names it, and its namespace.
 * A token never stands in an error or a log, not even one that is none.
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

/** Asked for each call, since tokens are renewed. Undefined: there is none now. Throws UNAUTHENTICATED when none can be had. */
export type TokenSource = () => Secret | undefined;

const HEADER = 'authorization';
/** Those of the cluster, and JWTs. */
const TOKENS = /(rct_|eyJ)\S+/g;

/**
 * Of the option; without it ROLLCALL_TOKEN, or the file that ROLLCALL_TOKEN_FILE names. Throws INVALID_ARGUMENT when that
 * cannot be read, or holds no token. Undefined: there is none.
 */
export function tokenSource(
  given: ClientOptions['token'],
  log: ClientLogger = NO_LOG,
): TokenSource | undefined {
  if (typeof given === 'function') return renewed('the function of option token', kept(given), log);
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
    throw new RollcallError('INVALID_ARGUMENT', `${where} gives no token: ${reasonOf(error)}`);
  }
}

/** While no new token can be had, the former is shown: whether it is still good is for members to say. */
function renewed(where: string, read: () => unknown, log: ClientLogger): TokenSource {
  let token: Secret | undefined;
  let told = '';
  return () => {
    try {
      token = secretOf(read());
      told = '';
    } catch (error) {
      const text = `${where} gives no token: ${reasonOf(error)}`;
      const isKept = token !== undefined;
      if (told !== text)
        log.warn({ isKept }, isKept ? `${text}; the former one stays in use` : text);
      told = text;
      if (!isKept) throw new RollcallError('UNAUTHENTICATED', text);
    }
    return token;
  };
}

/** Read again when it was changed. */
function contentOf(path: string): () => string {
  let changedAt: number | undefined;
  let content = '';
  return () => {
    const { mtimeMs } = statSync(path);
    if (mtimeMs === changedAt) return content;
    const text = readFileSync(path, 'utf8').trim();
    // It is being written.
    if (text === '' && content !== '') throw new Error('it is empty');
    if (text !== '') changedAt = mtimeMs;
    content = text;
    return content;
  };
}

/** White space around it is none of it: secrets are often kept with a line break at their end. Throws on what is no token. */
function secretOf(given: unknown): Secret | undefined {
  if (given === undefined) return undefined;
  if (typeof given !== 'string') {
    // One that is rejected later would end the process.
    if (given instanceof Promise) given.catch(() => undefined);
    const what = given instanceof Promise ? 'a promise' : given === null ? 'null' : typeof given;
    throw new Error(`it must be text, and is ${what}`);
  }
  const text = given.trim();
  const problem = tokenProblem(text);
  if (problem !== undefined) throw new Error(problem);
  return text === '' ? undefined : new Secret(text);
}

/** For logs and errors, without the error itself: parsers quote what they could not read, and HTTP clients keep their headers. */
function reasonOf(error: unknown): string {
  if (error instanceof SyntaxError) return 'it cannot parse what it reads';
  return error instanceof Error ? error.message.replace(TOKENS, '•••') : 'it failed';
}

export function showToken(metadata: Metadata, token: Secret | undefined): Metadata {
  for (const [name, value] of Object.entries(tokenHeaders(token))) metadata.set(name, value);
  return metadata;
}

/** Of a request over HTTP. */
export function tokenHeaders(token: Secret | undefined): Readonly<Record<string, string>> {
  return token === undefined ? {} : { [HEADER]: `Bearer ${token.reveal()}` };
}

/** The namespace that a token is for, by its name; empty: the default one, or there is no token now. */
export function namespaceOfToken(token: TokenSource | undefined): string {
  try {
    const name = parseToken(token?.()?.reveal() ?? '')?.name;
    return boundNamespace([`token:${name}`]) ?? '';
  } catch {
    // The first call says what is wrong with it.
    return '';
  }
}

/** Empty: that of the token, or the default one. */
export function inNamespace(metadata: Metadata, namespace: string): Metadata {
  if (namespace !== '') metadata.set(NAMESPACE_HEADER, namespace);
  return metadata;
}

interface Way {
  readonly isEncrypted: boolean;
  /** Undefined: as ROLLCALL_INSECURE says, which members heed too. */
  readonly isTrusted?: boolean | undefined;
}

/**
 * Where a client shows its token. In clear it is good for whoever reads it on the way: without TLS it stays on this machine,
 * unless somebody has said that the network keeps strangers away.
 */
export class ShownToken {
  readonly #token: TokenSource | undefined;
  readonly #isSafe: boolean;

  /** `token`: undefined where the client has none. */
  constructor(token: TokenSource | undefined, { isEncrypted, isTrusted }: Way) {
    this.#token = token;
    this.#isSafe = isEncrypted || (isTrusted ?? process.env.ROLLCALL_INSECURE === 'true');
  }

  /** Of the member at `endpoint`, HOST:PORT. Throws as a TokenSource does, and INVALID_ARGUMENT where it must not be shown. */
  at(endpoint: string): Secret | undefined {
    this.check(endpoint);
    return this.#token?.();
  }

  check(endpoint: string): void {
    if (this.mayGoTo(endpoint)) return;
    throw new RollcallError(
      'INVALID_ARGUMENT',
      `the token would go to ${endpoint} in clear, for everybody on the way to read: name the members' CA with tls or ` +
        'ROLLCALL_CA, or allow it with insecure or ROLLCALL_INSECURE=true where the network keeps strangers away',
      { reason: 'PLAINTEXT_TOKEN' },
    );
  }

  mayGoTo(endpoint: string): boolean {
    return this.#token === undefined || this.#isSafe || isLoopback(hostOf(endpoint));
  }
}
