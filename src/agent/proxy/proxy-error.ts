/** The errors with which the proxy itself responds. */
import { STATUS_CODES } from 'node:http';
import { isRollcallError } from '../../common/model/errors.js';

const STATUS_BY_REASON = {
  bad_request: 400,
  denied: 403,
  foreign_origin: 403,
  unknown_host: 421,
  connect_failed: 502,
  bad_response: 502,
  no_instance: 503,
  overloaded: 503,
  unavailable: 503,
  timeout: 504,
  loop: 508,
} as const;

export type ProxyErrorReason = keyof typeof STATUS_BY_REASON;

export class ProxyError extends Error {
  readonly reason: ProxyErrorReason;

  constructor(reason: ProxyErrorReason, message: string, cause?: unknown) {
    super(message, { cause });
    this.reason = reason;
  }

  get status(): number {
    return STATUS_BY_REASON[this.reason];
  }

  get statusText(): string {
    return STATUS_CODES[this.status]!;
  }

  get body(): string {
    return `rollcall agent: ${this.message}\n`;
  }

  /** The response headers. `rollcall-error` distinguishes the response from an instance's. */
  get headers(): string[] {
    const fields = {
      'content-type': 'text/plain; charset=utf-8',
      'content-length': String(Buffer.byteLength(this.body)),
      'x-content-type-options': 'nosniff',
      'rollcall-error': this.reason,
    };
    return Object.entries(fields).flat();
  }
}

/** Converts an error of the SDK's discovery or load balancer. */
export function toProxyError(error: unknown): ProxyError {
  if (error instanceof ProxyError) return error;
  const { message } = error as Error;
  if (isRollcallError(error, 'NO_INSTANCE')) return new ProxyError('no_instance', message);
  if (isRollcallError(error, 'OVERLOADED')) return new ProxyError('overloaded', message);
  if (isRollcallError(error, 'INVALID_ARGUMENT')) return new ProxyError('bad_request', message);
  if (isRollcallError(error, 'DENIED')) return new ProxyError('denied', message);
  return new ProxyError('unavailable', message);
}

export function createNotAServiceError(host: string): ProxyError {
  const text = `"${host}" is not a service, and the --listen address forwards only to services: use SERVICE.rollcall.internal, or add the host to no_proxy`;
  return new ProxyError('denied', text);
}
