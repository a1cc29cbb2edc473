/** The status with which a gRPC call to a member ends, and its conversion to an error. */
import type { IncomingHttpHeaders } from 'node:http2';
import { RollcallError } from '../../common/model/errors.js';
import { fromErrorDetail } from '../../common/rpc/error-conversion.js';
import { codec, ERROR_TRAILER } from '../../common/rpc/service-definitions.js';
import {
  classifyMemberCertificateError,
  describeMemberTlsError,
} from '../../common/security/tls/error-messages.js';
import { connectionLostError } from './errors.js';

/** The gRPC status codes that the SDK distinguishes. A member's errors have codes of their own. */
export const STATUS = {
  ok: 0,
  cancelled: 1,
  deadlineExceeded: 4,
  resourceExhausted: 8,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
} as const;

export interface CallStatus {
  readonly code: number;
  readonly details: string;
  /** Absent unless the server has sent the status. */
  readonly trailers?: IncomingHttpHeaders | undefined;
  /** Why the connection could not be established, in which case nothing was sent. */
  readonly connectError?: Error | undefined;
}

export const CONNECTION_LOST: CallStatus = { code: STATUS.unavailable, details: 'connection lost' };
export const CANCELLED: CallStatus = { code: STATUS.cancelled, details: 'the call was cancelled' };
export const DEADLINE_EXCEEDED: CallStatus = {
  code: STATUS.deadlineExceeded,
  details: 'Deadline exceeded',
};

/** Returns whether the status is an error of a member, rather than of the network or a proxy. */
export function isFromMember({ trailers }: CallStatus): boolean {
  return trailers?.[ERROR_TRAILER] !== undefined;
}

/** Converts the status of a call that has failed, or of a stream that the member has ended. */
export function toCallError(status: CallStatus, endpoint: string): RollcallError {
  const { code, details, trailers, connectError } = status;
  if (connectError !== undefined) return toConnectError(connectError, endpoint);
  if (code === STATUS.ok) return connectionLostError(endpoint, 'ended the stream');
  if (isFromMember(status)) {
    const detail = Buffer.from(String(trailers![ERROR_TRAILER]), 'base64');
    return fromErrorDetail(codec('ErrorDetail').decode(detail), endpoint);
  }
  if (code === STATUS.unimplemented) {
    // Every member implements the session stream, so this endpoint is not a member. The request is
    // not at fault, and another endpoint may work.
    const explanation =
      'the server does not implement the Rollcall client API; check that this is the client port (8655)';
    return new RollcallError('UNAVAILABLE', `${endpoint}: ${explanation}`, { endpoint });
  }
  const options = { outcome: 'unknown', endpoint } as const;
  const text = `${endpoint}: ${details}`;
  // A member that is short of memory resets a new stream, because a status would take more.
  if (code === STATUS.resourceExhausted && trailers === undefined)
    return new RollcallError(
      'OVERLOADED',
      `${endpoint}: the member has no capacity for another call: retry, or try another member`,
      options,
    );
  // One side could not process a message. A retry on another member may fail in the same way.
  if (code === STATUS.internal || code === STATUS.resourceExhausted)
    return new RollcallError('PROTOCOL', text, options);
  return new RollcallError(
    code === STATUS.deadlineExceeded ? 'TIMEOUT' : 'UNAVAILABLE',
    text,
    options,
  );
}

function toConnectError(cause: NodeJS.ErrnoException, endpoint: string): RollcallError {
  const text = `${cause.code} ${cause.message}`;
  const explanation =
    explainConnectError(cause) ?? describeMemberTlsError(text, 'this member') ?? cause.message;
  const reason = classifyMemberCertificateError(text);
  return new RollcallError('UNAVAILABLE', `${endpoint}: ${explanation}`, {
    endpoint,
    cause,
    reason,
  });
}

function explainConnectError({ code, syscall }: NodeJS.ErrnoException): string | undefined {
  if (syscall === 'getaddrinfo') return 'host name lookup failed';
  if (code === 'ECONNREFUSED') return 'connection refused';
  if (code === 'ERR_HTTP2_ERROR')
    return 'the server does not support gRPC; check that this is the client port (8655)';
  return undefined;
}
