/**
 * An API operation: how its request message becomes a request to the member's service, and how the
 * result becomes a plain response message. Each is defined once and shared by all protocol
 * adapters. Client input is validated here, before it is encoded for the log; invalid input fails
 * only that request.
 */

import { encodeBody, validateBody } from '../../common/codec/command.js';
import { Consistency } from '../../common/gen/index.js';
import { assert } from '../../common/lib/assert.js';
import type { CommandBody, ConnectionFence } from '../../common/model/command.js';
import type { Outcome, RejectedOutcome } from '../../common/model/command-outcome.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { asRevision } from '../../common/model/id-types.js';
import { formatRejection } from '../../common/rpc/error-conversion.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import type {
  Delivery,
  MemberApi,
  ReadRequest,
  Request,
  WriteRequest,
} from '../../server/member/member-api.js';
import type { Query, QueryResult } from '../../server/member/read-query-types.js';
import type { Principal } from './member-fanout.js';

export interface Operation<Message = never, Response = unknown> {
  readonly toRequest: RequestBuilder<Message>;
  readonly toResponse: ResponseBuilder<Response>;
}

/** The operations that implement the methods of a gRPC service, except those listed in `Others`. */
export type OperationsOf<Methods, Others extends keyof Methods = never> = {
  readonly [Name in Exclude<keyof Methods, Others>]: Methods[Name] extends Method<
    infer Message,
    infer Response
  >
    ? Operation<Message, Response>
    : never;
};

export type RequestBuilder<Message> = (
  message: Message,
  header: RequestHeader,
  caller: CallerInfo,
) => OperationRequest | RollcallError;

/**
 * Builds the response message. `responseContext` is the value that `toRequest` attached to the
 * request.
 */
export type ResponseBuilder<Response> = (
  delivery: SuccessDelivery,
  responseContext: never,
  service: MemberApi,
  principal: Principal,
) => Outgoing<Response> | RollcallError;

/**
 * A request to the member's service. `responseContext` is opaque to the service and is passed back
 * when the response is built.
 */
export type OperationRequest = Request & {
  readonly id: number;
  readonly responseContext?: unknown;
};

export interface RequestHeader {
  readonly id: number;
  /** The request's sequence number within its session, or 0 for a request without a session. */
  readonly seq: number;
  readonly timeoutMs: number;
  readonly proposalTimeoutMs?: number;
}

export interface CallerInfo {
  /** The address at which other machines can reach the client's machine. */
  readonly address: string;
  /**
   * Default registration time, in milliseconds since the Unix epoch, for requests that specify
   * none.
   */
  readonly registeredAt: number;
  /** Without a fence, a request to open a session registers nothing. */
  readonly fence?: ConnectionFence | undefined;
}

/** Defines an operation that writes a command to the log. */
export function writeOperation<Message, Response>(
  toBody: (message: Message) => CommandBody | RollcallError,
  toResponse: (delivery: SuccessDelivery) => Outgoing<Response>,
): Operation<Message, Response> {
  return { toRequest: (message, header) => toWriteRequest(toBody(message), header), toResponse };
}

/** Builds the response of a write that returns only its revision. */
export function revisionResponse({ revision }: SuccessDelivery) {
  return { revision };
}

export function toWriteRequest(
  body: CommandBody | RollcallError,
  { id, seq, timeoutMs, proposalTimeoutMs }: RequestHeader,
): WriteRequest | RollcallError {
  if (body instanceof RollcallError) return body;
  const validationError = validateBody(body);
  if (validationError !== undefined) return validationError;
  return {
    type: 'write',
    id,
    seq,
    timeoutMs,
    proposalTimeoutMs,
    kind: body.kind,
    body: encodeBody(body),
  };
}

/**
 * Defines a read operation. `type` is the expected type of the query result, and the response also
 * gets the revision that was read. For paginated reads, `getPageCursor` returns the revision after
 * which the requested page starts; the member must have applied at least that revision, because the
 * client has already seen it.
 */
export function readOperation<Type extends QueryResult['type'], Message extends object, Response>(
  type: Type,
  toQuery: (message: Message) => Query | RollcallError,
  toResponse: (
    result: QueryResult & { readonly type: Type },
    message: Message,
    service: MemberApi,
    principal: Principal,
  ) => Outgoing<Response> | RollcallError,
  getPageCursor: (message: Message) => number = () => 0,
): Operation<Message, Response> {
  return {
    toRequest: (message, header) => {
      const query = toQuery(message);
      return query instanceof RollcallError
        ? query
        : toReadRequest(query, message as ConsistencyOptions, {
            header,
            pageCursor: getPageCursor(message),
          });
    },
    toResponse: (delivery, message: Message, service, principal) => {
      const response =
        validatePageCursor(getPageCursor(message), delivery) ??
        toResponse(expectQueryResult(delivery, type), message, service, principal);
      if (response instanceof RollcallError) return response;
      return Object.assign(response as object, {
        revision: delivery.revision,
      }) as Outgoing<Response>;
    },
  };
}

/**
 * The consistency fields of a read request. If they are omitted, the read is linearizable, because
 * the client may act on the result.
 */
interface ConsistencyOptions {
  readonly consistency?: number;
  readonly minRevision?: number;
}

const CONSISTENCY_VALUES: readonly number[] = Object.values(Consistency);

function toReadRequest(
  query: Query,
  message: ConsistencyOptions,
  { header, pageCursor }: { readonly header: RequestHeader; readonly pageCursor: number },
): (ReadRequest & OperationRequest) | RollcallError {
  const { consistency = Consistency.UNSPECIFIED, minRevision = 0 } = message;
  if (!CONSISTENCY_VALUES.includes(consistency))
    return invalidArgument(`unknown consistency ${consistency}`);
  const { id, timeoutMs } = header;
  return {
    type: 'read',
    id,
    timeoutMs,
    query,
    consistency: consistency === Consistency.SESSION ? 'session' : 'linearizable',
    minRevision: asRevision(Math.max(minRevision, pageCursor)),
    responseContext: message,
  };
}

/**
 * Returns an error if the page cursor is beyond the current revision, which means that it came from
 * another cluster or epoch.
 */
function validatePageCursor(
  pageCursor: number,
  { revision }: SuccessDelivery,
): RollcallError | undefined {
  if (pageCursor <= revision) return undefined;
  const text =
    'the previous pages came from another cluster, or from before a restore: start again at the first page';
  return new RollcallError('WRONG_CLUSTER', text);
}

export type FailureDelivery = Delivery & { readonly type: 'failure' };

/** A response from the member that carries the result of a successful write or read. */
export type SuccessDelivery = Delivery & { readonly type: 'outcome' | 'queryResult' };

export function expectOutcome<Type extends Outcome['type']>(
  delivery: SuccessDelivery,
  type: Type,
): Outcome & { readonly type: Type } {
  assert(delivery.type === 'outcome', 'the delivery for a write must be an outcome');
  assert(delivery.outcome.type === type, `expected an outcome of type ${type}`);
  return delivery.outcome as Outcome & { readonly type: Type };
}

export function expectQueryResult<Type extends QueryResult['type']>(
  delivery: SuccessDelivery,
  type: Type,
): QueryResult & { readonly type: Type } {
  assert(delivery.type === 'queryResult', 'the delivery for a read must be a query result');
  assert(delivery.result.type === type, `expected a query result of type ${type}`);
  return delivery.result as QueryResult & { readonly type: Type };
}

/** The error of a rejected request and, for a transaction, the position of the part that failed. */
export interface Rejection {
  readonly error: RollcallError;
  readonly position: number;
}

export function toRejectionError(rejection: RejectedOutcome): RollcallError {
  return new RollcallError(rejection.code, formatRejection(rejection));
}

/**
 * Returns the error in a message from the member to a client, or undefined if the request succeeded
 * or the message is not a response.
 */
export function getRejection(delivery: Delivery): Rejection | undefined {
  switch (delivery.type) {
    case 'failure':
      return { error: failureError(delivery), position: 0 };
    case 'outcome': {
      const { outcome } = delivery;
      if (outcome.type !== 'refused') return undefined;
      return { error: toRejectionError(outcome), position: outcome.position };
    }
    case 'queryResult':
      if (delivery.result.type !== 'denied') return undefined;
      return { error: createDeniedError(delivery.result.subject), position: 0 };
    case 'evicted':
      return { error: new RollcallError('DENIED', delivery.reason), position: 0 };
    default:
      return undefined;
  }
}

function failureError({ code, message, outcome, retryAfterMs }: FailureDelivery): RollcallError {
  return new RollcallError(code, message, { outcome, ...(retryAfterMs > 0 && { retryAfterMs }) });
}

function createDeniedError(detail: string): RollcallError {
  return toRejectionError({ type: 'refused', code: 'DENIED', position: 0, detail });
}

/**
 * Returns a function that maps a member ID to its name, or to the ID itself if that member has been
 * removed.
 */
export function createMemberNameLookup(
  service: Pick<MemberApi, 'members'>,
): (id: string) => string {
  const names = new Map(service.members().map(({ status }) => [status.id as string, status.name]));
  return (id) => names.get(id) ?? id;
}
