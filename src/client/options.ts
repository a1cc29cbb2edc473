/**
 * Validates the client options and applies defaults. An invalid option is rejected immediately with
 * an error that names it, so that it does not cause a confusing failure later.
 */
import { hostname } from 'node:os';
import { basename, resolve } from 'node:path';
import type { Backoff } from '../common/lib/backoff.js';
import { TIMER_MS_MAX } from '../common/lib/time/system-clock.js';
import { check } from '../common/model/check-options.js';
import { SESSION_LABEL_BYTES_MAX } from '../common/model/limits.js';
import { validateNamespaceName } from '../common/model/namespace.js';
import { ROOT, validatePath } from '../common/model/path.js';
import { createSafeLogger, LOG_LEVELS } from './core/log.js';
import { PathPrefix } from './core/path-prefix.js';
import { RECONNECT_BACKOFF } from './core/timers.js';
import { checkOptions, checkText } from './core/validate-arguments.js';
import type { BackoffOptions, ClientLogger, ClientOptions, TlsOptions } from './types.js';

/** Validated client configuration with all defaults applied. See `ClientOptions` for the fields. */
export interface ClientConfig
  extends Pick<
    ClientOptions,
    'token' | 'insecure' | 'signal' | 'sessionStore' | 'shutdownTimeoutMs'
  > {
  readonly timeoutMs: number | undefined;
  readonly learnMembers: boolean;
  readonly failFast: boolean;
  readonly inspectOnly: boolean;
  readonly label: string;
  readonly root: PathPrefix;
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

/**
 * Validates the options of `connect` and applies defaults. Throws INVALID_ARGUMENT if an option is
 * invalid.
 */
export function resolveClientConfig(options: ClientOptions): ClientConfig {
  checkOptions('connect', options);
  const { timeoutMs, learnMembers = true, failFast = false } = options;
  const { label = defaultLabel(), namespace = process.env.ROLLCALL_NAMESPACE ?? '' } = options;
  const { root, locality, backoff = {}, tls, token, insecure, cacheDir, logger, signal } = options;
  const { shutdownTimeoutMs, inspectOnly = false } = options;
  if (timeoutMs !== undefined) checkDurationMs('timeoutMs', timeoutMs);
  if (shutdownTimeoutMs !== undefined) checkDurationMs('shutdownTimeoutMs', shutdownTimeoutMs);
  check('learnMembers', typeof learnMembers === 'boolean', 'true or false');
  check('failFast', typeof failFast === 'boolean', 'true or false');
  check('inspectOnly', typeof inspectOnly === 'boolean', 'true or false');
  checkLabel(label);
  checkRoot(root);
  if (namespace !== '') checkNamespace(namespace);
  check(
    'locality.zone',
    locality === undefined || isNonEmptyString(locality?.zone),
    'a non-empty string',
  );
  checkLogger(logger);
  check('signal', signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
  checkTls(tls);
  check(
    'token',
    token === undefined || isNonEmptyString(token) || typeof token === 'function',
    'a non-empty string or a function',
  );
  check('insecure', insecure === undefined || typeof insecure === 'boolean', 'true or false');
  check('cacheDir', cacheDir === undefined || isNonEmptyString(cacheDir), 'a directory path');
  return {
    timeoutMs,
    shutdownTimeoutMs,
    learnMembers,
    failFast,
    inspectOnly,
    label,
    tls,
    token,
    insecure,
    signal,
    sessionStore: options.sessionStore,
    root: new PathPrefix(root),
    zone: locality?.zone,
    namespace,
    cacheDir: cacheDir && resolve(cacheDir),
    backoff: resolveBackoff(backoff),
    log: createSafeLogger(logger),
  };
}

function resolveBackoff(backoff: BackoffOptions): Backoff {
  check('backoff', typeof backoff === 'object' && backoff !== null, '{ initialMs, maxMs }');
  const { initialMs = RECONNECT_BACKOFF.baseMs, maxMs = RECONNECT_BACKOFF.maxMs } = backoff;
  checkDurationMs('backoff.initialMs', initialMs);
  checkDurationMs('backoff.maxMs', maxMs);
  check('backoff.maxMs', maxMs >= initialMs, `at least backoff.initialMs, which is ${initialMs}`);
  return { baseMs: initialMs, maxMs };
}

function checkDurationMs(option: string, value: unknown): void {
  const isValid = typeof value === 'number' && value >= 1 && value <= TIMER_MS_MAX;
  check(option, isValid, `a number of milliseconds from 1 to ${TIMER_MS_MAX}`);
}

function checkLabel(label: unknown): void {
  checkText('label', label);
  const fitsLimit = Buffer.byteLength(label) <= SESSION_LABEL_BYTES_MAX;
  check('label', fitsLimit, `a string of at most ${SESSION_LABEL_BYTES_MAX} bytes`);
}

function checkRoot(root: unknown): void {
  if (root === undefined) return;
  const validationError = typeof root === 'string' ? validatePath(root) : 'it is not a string';
  check('root', validationError === undefined, `a valid path: ${validationError}`);
}

function checkNamespace(namespace: unknown): void {
  const isString = typeof namespace === 'string';
  const isPath = isString && namespace.startsWith(ROOT);
  check('namespace', !isPath, 'a name, not a path; to prefix all paths, use the root option');
  const validationError = isString ? validateNamespaceName(namespace) : 'it is not a string';
  check('namespace', validationError === undefined, `a valid name: ${validationError}`);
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
  check('tls.serverName', serverName === undefined || isNonEmptyString(serverName), 'a host name');
  const hasMatchingKey = (certificate === undefined) === (key === undefined);
  check('tls.certificate', hasMatchingKey, 'set together with tls.key');
}

function isNonEmptyString(value: unknown): boolean {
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
