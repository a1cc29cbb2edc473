/** The options that the dispatcher and `createFetch` share. */
import type { Dispatcher, Pool } from 'undici';
import type { OptionSchemaFor } from '../../../common/model/check-options.js';
import type { PickOptions } from '../../index.js';

/** Options for `createDispatcher` and `createFetch`. */
export interface DispatcherOptions {
  /** Returns the pick options for a request: a hash key, a role or tags. */
  readonly pick?: ((request: Dispatcher.DispatchOptions) => PickOptions) | undefined;
  /** Decides which HTTP status codes count as a failure of the instance. Default: 500 and above. */
  readonly isFailure?: ((statusCode: number) => boolean) | undefined;
  /** Maximum number of attempts for a retryable request, including the first. Default 3. */
  readonly maxAttempts?: number | undefined;
  /**
   * Per-attempt timeout for the response headers, in milliseconds. An instance that takes longer
   * has failed, and an idempotent request is retried on another instance. By default, undici's
   * `headersTimeout` fails the whole request.
   */
  readonly attemptTimeoutMs?: number | undefined;
  /**
   * undici options for the connection pool of each instance: TLS, connection count and timeouts.
   * The connect timeout defaults to 2 s, plus up to 10 s for a TLS handshake. Node.js only.
   */
  readonly pool?: Pool.Options | undefined;
}

export const DISPATCHER_OPTION_SCHEMA: OptionSchemaFor<DispatcherOptions> = {
  pick: true,
  isFailure: true,
  maxAttempts: true,
  attemptTimeoutMs: true,
  pool: true,
};
