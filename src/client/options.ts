/**
 * Validates the client options and applies defaults. An invalid option is rejected immediately with
 * an error that names it, so that it does not cause a confusing failure later.
 */
import { hostname } from 'node:os';
import { basename, resolve } from 'node:path';
import type { Backoff } from '../lib/backoff.js';
import { TIMER_MS_MAX } from '../lib/time/system-clock.js';
import { SESSION_LABEL_BYTES_MAX } from '../model/limits.js';
import { namespaceProblem } from '../model/namespace.js';
import { pathProblem, ROOT } from '../model/path.js';
import { guarded, LOG_LEVELS } from './core/log.js';
import { Root } from './core/operation.js';
import { RECONNECT_BACKOFF } from './core/time.js';
import { check, checkOptions, checkText } from './core/validate.js';
import type { ClientLogger, ClientOptions, RetryPolicy, TlsOptions } from './types.js';

/** Validated client configuration with all defaults applied. See `ClientOptions` for the fields. */
export interface ClientTerms extends Pick<ClientOptions, 'token' | 'insecure' | 'signal'> {
  readonly timeoutMs: number;
  readonly learnMembers: boolean;
  readonly failFast: boolean;
  readonly label: string;
  readonly root: Root;
  /** The namespace. If empty, the token's namespace or the default namespace is used. */
  readonly namespace: string;
  readonly zone: string | undefined;
  readonly backoff: Backoff;
  /** TLS options. `false` disables TLS regardless of the environment. */
  readonly tls: TlsOptions | false | undefined;
  /** Absolute path of the disk cache directory, if one is configured. */
  readonly cacheDir: string | undefined;
  readonly log: ClientLogger;
}

const TIMEOUT_MS_DEFAULT = 5_000;

/**
 * Validates the options of `connect` and applies defaults. Throws INVALID_ARGUMENT if an option is
 * invalid.
 */
export function clientTerms(options: ClientOptions): ClientTerms {
  checkOptions('connect', options);
  const { timeoutMs = TIMEOUT_MS_DEFAULT, learnMembers = true, failFast = false } = options;
  const { label = defaultLabel(), namespace = process.env.ROLLCALL_NAMESPACE ?? '' } = options;
  const { root, locality, retry = {}, tls, token, insecure, cacheDir, logger, signal } = options;
  checkMs('timeoutMs', timeoutMs);
  check('learnMembers', typeof learnMembers === 'boolean', 'true or false');
  check('failFast', typeof failFast === 'boolean', 'true or false');
  checkLabel(label);
  checkRoot(root);
  if (namespace !== '') checkNamespace(namespace);
  check('locality.zone', locality === undefined || isText(locality?.zone), 'a non-empty string');
  checkLogger(logger);
  check('signal', signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
  checkTls(tls);
  check('token', token === undefined || isText(token) || typeof token === 'function', 'a non-empty string or a function');
  check('insecure', insecure === undefined || typeof insecure === 'boolean', 'true or false');
  check('cacheDir', cacheDir === undefined || isText(cacheDir), 'a directory path');
  return {
    timeoutMs,
    learnMembers,
    failFast,
    label,
    tls,
    token,
    insecure,
    signal,
    root: new Root(root),
    zone: locality?.zone,
    namespace,
    cacheDir: cacheDir && resolve(cacheDir),
    backoff: backoffOf(retry),
    log: guarded(logger),
  };
}

function backoffOf(retry: RetryPolicy): Backoff {
  check('retry', typeof retry === 'object' && retry !== null, '{ initialMs, maxMs }');
  const { initialMs = RECONNECT_BACKOFF.baseMs, maxMs = RECONNECT_BACKOFF.maxMs } = retry;
  checkMs('retry.initialMs', initialMs);
  checkMs('retry.maxMs', maxMs);
  check('retry.maxMs', maxMs >= initialMs, `at least retry.initialMs, which is ${initialMs}`);
  return { baseMs: initialMs, maxMs };
}

function checkMs(option: string, value: unknown): void {
  const isMs = typeof value === 'number' && value >= 1 && value <= TIMER_MS_MAX;
  check(option, isMs, `a number of milliseconds from 1 to ${TIMER_MS_MAX}`);
}

function checkLabel(label: unknown): void {
  checkText('label', label);
  const isFit = Buffer.byteLength(label) <= SESSION_LABEL_BYTES_MAX;
  check('label', isFit, `a string of at most ${SESSION_LABEL_BYTES_MAX} bytes`);
}

function checkRoot(root: unknown): void {
  if (root === undefined) return;
  const problem = typeof root === 'string' ? pathProblem(root) : 'it is not a string';
  check('root', problem === undefined, `a valid path: ${problem}`);
}

function checkNamespace(namespace: unknown): void {
  const isText = typeof namespace === 'string';
  const isPath = isText && namespace.startsWith(ROOT);
  check('namespace', !isPath, 'a name, not a path; to prefix all paths, use the root option');
  const problem = isText ? namespaceProblem(namespace) : 'it is not a string';
  check('namespace', problem === undefined, `a valid name: ${problem}`);
}

function checkLogger(logger: unknown): void {
  if (logger === undefined) return;
  const methods = (logger ?? {}) as Record<string, unknown>;
  const isLogger = LOG_LEVELS.every((level) => typeof methods[level] === 'function');
  check('logger', isLogger, `an object with the methods ${LOG_LEVELS.join(', ')}`);
}

function checkTls(tls: unknown): void {
  if (tls === undefined || tls === false) return;
  const isObject = typeof tls === 'object' && tls !== null;
  check('tls', isObject, '{ ca, certificate, key, serverName }, or false');
  const { ca, certificate, key, serverName } = tls as Record<string, unknown>;
  for (const [name, value] of Object.entries({ ca, certificate, key })) {
    const isPem = value === undefined || typeof value === 'string' || value instanceof Uint8Array;
    check(`tls.${name}`, isPem, 'PEM text, PEM bytes or a file path');
  }
  check('tls.serverName', serverName === undefined || isText(serverName), 'a host name');
  const isPair = (certificate === undefined) === (key === undefined);
  check('tls.certificate', isPair, 'set together with tls.key');
}

function isText(value: unknown): boolean {
  return typeof value === 'string' && value !== '';
}

/**
 * Returns the default client label. It is truncated by whole characters, so that it stays valid
 * Unicode.
 */
function defaultLabel(): string {
  const program = basename(process.argv[1] ?? process.title);
  const characters = [...`${program} pid ${process.pid} on ${hostname()}`.toWellFormed()];
  while (Buffer.byteLength(characters.join('')) > SESSION_LABEL_BYTES_MAX) characters.shift();
  return characters.join('');
}
