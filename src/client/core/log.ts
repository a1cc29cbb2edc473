/**
 * Logging for the SDK's background activity. The logger is optional, and errors that it throws are
 * ignored.
 */
import { isRollcallError, type RollcallError } from '../../model/errors.js';
import type { ClientLogger } from '../types.js';
import { kept } from './context.js';

export const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const;
const ignore = (): void => undefined;

export const NO_LOG: ClientLogger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

export function guarded(logger: ClientLogger | undefined): ClientLogger {
  if (logger === undefined) return NO_LOG;
  const told = LOG_LEVELS.map((level) => {
    const tell = kept((fields: object, message: string): void => {
      try {
        // Catch rejections, so that a failing async logger does not cause an unhandled rejection.
        Promise.resolve(logger[level](fields, message) as unknown).catch(ignore);
      } catch {
        // Ignore the error: there is nowhere left to report a failure of the logger itself.
      }
    });
    return [level, tell] as const;
  });
  return Object.fromEntries(told) as unknown as ClientLogger;
}

export type Aloud = (reason: string) => void;

/**
 * Returns a function for warnings that must reach the user. Without a logger, it uses
 * `process.emitWarning`.
 */
export function aloud(log: ClientLogger): Aloud {
  if (log === NO_LOG) return (reason) => process.emitWarning(reason, 'RollcallWarning');
  return (reason) => log.warn({}, reason);
}

/** Returns the stack frame from which the application called the given SDK function. */
export function firstCaller(called: (...args: never) => unknown): string {
  const place: { readonly stack?: string } = {};
  Error.captureStackTrace(place, called);
  return place.stack?.split('\n')[1]?.trim() ?? 'at an unknown location';
}

const REASONS: ReadonlySet<string> = new Set(['UNAUTHENTICATED', 'DENIED']);

/**
 * Tracks authentication and permission errors of a long-lived object, for example after a token
 * expires or a grant is revoked by mistake. The owner keeps retrying and exposes the current error.
 * A warning is logged whenever the error code changes.
 */
export class LockedOut {
  readonly #log: ClientLogger;
  readonly #what: Readonly<Record<string, string>>;
  problem: RollcallError | undefined;

  /** `logFields` identifies the affected object in log messages. */
  constructor(log: ClientLogger, what: Readonly<Record<string, string>>) {
    this.#log = log;
    this.#what = what;
  }

  /** Records the error if it is UNAUTHENTICATED or DENIED, and returns whether it was. */
  heed(error: unknown): boolean {
    if (!isRollcallError(error) || !REASONS.has(error.code)) return false;
    if (this.problem?.code !== error.code)
      this.#log.warn({ ...this.#what, error }, 'authentication failed or permission denied; retrying');
    this.problem = error;
    return true;
  }

  /** Clears the error after access is restored. */
  over(): void {
    this.problem = undefined;
  }
}
