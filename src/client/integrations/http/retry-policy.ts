/** Decides for all HTTP integrations whether, and where, a request is sent again. */
import { Readable } from 'node:stream';
import {
  appendHintToCause,
  findResourceLimitHint,
  wasConnectionBroken,
  wasLastAttempt,
} from '../../../common/model/error-classification.js';
import { TriedInstances } from '../../attempts/tried-instances.js';
import type { Discovery, Instance, PickHandle, PickOptions } from '../../index.js';
import type { DispatcherOptions } from './options.js';

const DEFAULT_MAX_ATTEMPTS = 3;
/** Error codes caused by the caller's request, which would fail on any instance. */
const CALLER_ERROR_CODES: ReadonlySet<string> = new Set([
  'UND_ERR_INVALID_ARG',
  'UND_ERR_NOT_SUPPORTED',
  'UND_ERR_REQ_CONTENT_LENGTH_MISMATCH',
]);
/**
 * Base delay before retrying a request that failed for lack of a file descriptor or local port.
 * Other requests must finish first.
 */
const RESOURCE_LIMIT_BACKOFF_MS = 50;
/** Error codes that mean that the dispatcher retired the pool between the pick and the dispatch. */
const POOL_CLOSED_CODES: ReadonlySet<string> = new Set(['UND_ERR_CLOSED', 'UND_ERR_DESTROYED']);
/** The HTTP/2 counterparts of a broken connection: the server has reset the stream or the session. */
const STREAM_BROKEN_CODES: ReadonlySet<string> = new Set([
  'UND_ERR_INFO',
  'ERR_HTTP2_STREAM_ERROR',
  'ERR_HTTP2_STREAM_CANCEL',
  'ERR_HTTP2_SESSION_ERROR',
]);

/**
 * The error code for a response header timeout. It applies to the whole request unless
 * `attemptTimeoutMs` is set.
 */
export const HEADERS_TIMEOUT_CODE = 'UND_ERR_HEADERS_TIMEOUT';

export interface AttemptFailure {
  /** True if the instance may have processed part of the request. */
  readonly isSent: boolean;
  /** True if the instance has refused the request's HTTP/2 stream, as a healthy one may. */
  readonly isStreamRefused?: boolean;
  readonly error: Error;
}

export function isInstanceAtFault(
  body: unknown,
  { error, isStreamRefused }: AttemptFailure,
): boolean {
  const code = getErrorCode(error);
  if (
    isStreamRefused ||
    CALLER_ERROR_CODES.has(code) ||
    POOL_CLOSED_CODES.has(code) ||
    findResourceLimitHint(error) !== undefined
  )
    return false;
  // An error from reading the request body is not the instance's fault.
  return !(body instanceof Readable && body.errored === error);
}

/** The attempts of one request. */
export class RetryState {
  readonly #service: Pick<Discovery, 'acquireOrWait' | 'denialHint'>;
  readonly #options: DispatcherOptions;
  readonly #pickOptions: PickOptions;
  readonly #tried = new TriedInstances();
  readonly #picked: Instance[] = [];
  /** The number of attempts that failed before anything was sent. */
  #connectFailures = 0;

  constructor(
    service: Pick<Discovery, 'acquireOrWait' | 'denialHint'>,
    options: DispatcherOptions,
    pickOptions: PickOptions = {},
  ) {
    this.#service = service;
    this.#options = options;
    this.#pickOptions = pickOptions;
  }

  /**
   * Picks an instance that has not been tried. A `repeated` request uses the retry budget. A promise
   * is a brief wait for an overdue list, after which the caller picks again, without `repeated`.
   */
  pick(repeated: boolean): PickHandle | Error | Promise<void> {
    const attempt = this.#picked.length + 1;
    try {
      const options = Object.assign({}, this.#pickOptions, { attempt, repeated });
      const pick = this.#service.acquireOrWait(options, this.#tried.excluded);
      if (!(pick instanceof Promise)) this.#picked.push(pick.instance);
      return pick;
    } catch (error) {
      return error as Error;
    }
  }

  /**
   * Records a failed attempt. Returns the milliseconds to wait before the next, or undefined if the
   * request has failed. `isRepeatable`: it is idempotent, and its body can be sent again.
   */
  recordFailure(failure: AttemptFailure, isRepeatable: boolean): number | undefined {
    const { maxAttempts = DEFAULT_MAX_ATTEMPTS, attemptTimeoutMs } = this.#options;
    const made = this.#picked.length;
    this.#tried.add(this.#picked.at(-1)!, failure.isStreamRefused);
    appendHintToCause(failure.error, this.#service.denialHint);
    const isResourceLimit = findResourceLimitHint(failure.error) !== undefined;
    if (!failure.isSent && !isResourceLimit) this.#connectFailures++;
    if (wasLastAttempt(maxAttempts, { made, refused: this.#connectFailures })) return undefined;
    const code = getErrorCode(failure.error);
    // Without an attempt timeout, a header timeout has used up the time of the whole request.
    const hasTimedOut = attemptTimeoutMs !== undefined && code === HEADERS_TIMEOUT_CODE;
    const isBroken = wasConnectionBroken(failure.error) || STREAM_BROKEN_CODES.has(code);
    const canRetry = failure.isSent
      ? isRepeatable && (hasTimedOut || isBroken)
      : !CALLER_ERROR_CODES.has(code);
    if (!canRetry) return undefined;
    return isResourceLimit ? RESOURCE_LIMIT_BACKOFF_MS * made : 0;
  }
}

function getErrorCode(error: Error): string {
  const { code } = error as { readonly code?: unknown };
  return typeof code === 'string' ? code : '';
}
