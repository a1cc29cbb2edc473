/**
 * Logging for the SDK's background activity. Errors that the logger throws are ignored. Without a
 * logger, warnings and errors become process warnings, except those that use `toTransientLog`.
 */

import { bindAsyncContext } from '../../common/lib/async/async-context.js';
import { systemTime } from '../../common/lib/time/system-clock.js';
import { isRollcallError, type RollcallError } from '../../common/model/errors.js';
import type { ClientLogger } from '../types.js';
import { emitWarning, WarningLogger } from './warning-logger.js';

export const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const;
const ignore = (): void => undefined;

export const NOOP_LOGGER: ClientLogger = {
  debug: ignore,
  info: ignore,
  warn: ignore,
  error: ignore,
};

export function createSafeLogger(logger: ClientLogger | undefined): ClientLogger {
  if (logger === undefined) return new WarningLogger(() => systemTime.nowMs());
  const methods = LOG_LEVELS.map((level) => {
    const safeLog = bindAsyncContext((fields: object, message: string): void => {
      try {
        // Catch rejections, so that a failing async logger does not cause an unhandled rejection.
        Promise.resolve(logger[level](fields, message) as unknown).catch(ignore);
      } catch {
        // Ignore the error: there is nowhere left to report a failure of the logger itself.
      }
    });
    return [level, safeLog] as const;
  });
  return Object.fromEntries(methods) as unknown as ClientLogger;
}

/**
 * Returns the logger for a condition from which the client recovers by itself. It needs no action,
 * and so gives no process warning.
 */
export function toTransientLog(log: ClientLogger): ClientLogger {
  return log instanceof WarningLogger ? NOOP_LOGGER : log;
}

export type WarningEmitter = (reason: string) => void;

/**
 * Returns a function for warnings that must reach the user. Without a logger, it uses
 * `process.emitWarning`.
 */
export function createWarningEmitter(log: ClientLogger): WarningEmitter {
  if (log instanceof WarningLogger) return emitWarning;
  return (reason) => log.warn({}, reason);
}

/** Returns the stack frame from which the application called the given SDK function. */
export function getCallSite(sdkFunction: (...args: never) => unknown): string {
  const stackHolder: { readonly stack?: string } = {};
  Error.captureStackTrace(stackHolder, sdkFunction);
  return stackHolder.stack?.split('\n')[1]?.trim() ?? 'at an unknown location';
}

const AUTH_ERROR_CODES: ReadonlySet<string> = new Set(['UNAUTHENTICATED', 'DENIED']);

export function isAuthError(error: unknown): boolean {
  return isRollcallError(error) && AUTH_ERROR_CODES.has(error.code);
}

/**
 * Tracks authentication and permission errors of a long-lived object, for example after a token
 * expires or a grant is revoked by mistake. The owner keeps retrying and exposes the current error.
 * A warning is logged whenever the error code changes.
 */
export class AuthErrorTracker {
  readonly #log: ClientLogger;
  readonly #logFields: Readonly<Record<string, string>>;
  lastError: RollcallError | undefined;

  /** `logFields` identifies the affected object in log messages. */
  constructor(log: ClientLogger, logFields: Readonly<Record<string, string>>) {
    this.#log = log;
    this.#logFields = logFields;
  }

  /** Records the error if it is UNAUTHENTICATED or DENIED, and returns whether it was. */
  recordIfAuthError(error: unknown): boolean {
    if (!isRollcallError(error) || !isAuthError(error)) return false;
    if (this.lastError?.code !== error.code)
      this.#log.warn(
        { ...this.#logFields, error },
        'authentication failed or permission denied; retrying',
      );
    this.lastError = error;
    return true;
  }

  /** Clears the error after access is restored. */
  clear(): void {
    this.lastError = undefined;
  }
}
