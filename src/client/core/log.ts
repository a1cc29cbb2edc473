/** Where trouble in the background is told, if anybody wants to know: what a logger throws hurts nobody. */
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
        // An async logger that fails would otherwise be an unhandled rejection.
        Promise.resolve(logger[level](fields, message) as unknown).catch(ignore);
      } catch {
        // Nobody is left to be told.
      }
    });
    return [level, tell] as const;
  });
  return Object.fromEntries(told) as unknown as ClientLogger;
}

export type Aloud = (reason: string) => void;

/** For what its user must learn even if he has given no logger. */
export function aloud(log: ClientLogger): Aloud {
  if (log === NO_LOG) return (reason) => process.emitWarning(reason, 'RollcallWarning');
  return (reason) => log.warn({}, reason);
}

/** From where a function of the SDK was called. */
export function firstCaller(called: (...args: never) => unknown): string {
  const place: { readonly stack?: string } = {};
  Error.captureStackTrace(place, called);
  return place.stack?.split('\n')[1]?.trim() ?? 'at an unknown place';
}

const REASONS: ReadonlySet<string> = new Set(['UNAUTHENTICATED', 'DENIED']);

/**
 * What lives long and is not let in: a token has ended, or a grant was taken away by mistake. It goes on asking, has the refusal as its
 * `problem` meanwhile, and says it in the log, once for each reason.
 */
export class LockedOut {
  readonly #log: ClientLogger;
  readonly #what: Readonly<Record<string, string>>;
  problem: RollcallError | undefined;

  /** `what` is not let in, for the log. */
  constructor(log: ClientLogger, what: Readonly<Record<string, string>>) {
    this.#log = log;
    this.#what = what;
  }

  /** Whether that is what the error says. */
  heed(error: unknown): boolean {
    if (!isRollcallError(error) || !REASONS.has(error.code)) return false;
    if (this.problem?.code !== error.code)
      this.#log.warn({ ...this.#what, error }, 'not let in: asking again');
    this.problem = error;
    return true;
  }

  /** It is let in. */
  over(): void {
    this.problem = undefined;
  }
}
