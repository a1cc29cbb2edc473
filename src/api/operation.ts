/**
 * An API operation: how its request message becomes a request to the member's service, and how the
 * result becomes a plain response message. Each is defined once and shared by all protocol
 * adapters. Client input is validated here, before it is encoded for the log; invalid input fails
 * only that request.
 */

import type { ReservedTag } from '../catalog/reserved-tags.js';
import { encodeBody, validateBody } from '../codec/command.js';
import { Consistency } from '../gen/index.js';
import { assert } from '../lib/assert.js';
import type { CommandBody } from '../model/command.js';
import { invalid, RollcallError } from '../model/errors.js';
import { asRevision } from '../model/ids.js';
import type { Outcome, Refused } from '../model/outcome.js';
import { refusalText } from '../rpc/failure.js';
import type { Method, Outgoing } from '../rpc/message-types.js';
import type { Answer, Query } from '../server/query.js';
import type { Delivery, ReadRequest, Request, Service, WriteRequest } from '../server/service.js';

export interface Operation<Message = never, Response = unknown> {
  readonly ask: Ask<Message>;
  readonly answer: AnswerTo<Response>;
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

export type Ask<Message> = (
  message: Message,
  frame: Frame,
  caller: Caller,
) => Asked | RollcallError;

/**
 * Builds the response message. `responseContext` is the value that `toRequest` attached to the
 * request.
 */
export type AnswerTo<Response> = (
  delivery: Answered,
  kept: never,
  service: Service,
) => Outgoing<Response> | RollcallError;

/**
 * A request to the member's service. `responseContext` is opaque to the service and is passed back
 * when the response is built.
 */
export type Asked = Request & { readonly id: number; readonly kept?: unknown };

export interface Frame {
  readonly id: number;
  /** The request's sequence number within its session, or 0 for a request without a session. */
  readonly seq: number;
  readonly timeoutMs: number;
}

export interface Caller {
  /** The address at which other machines can reach the client's machine. */
  readonly address: string;
  /**
   * Default registration time, in milliseconds since the Unix epoch, for requests that specify
   * none.
   */
  readonly registeredAt: number;
  /** The reserved tag that the calling protocol adapter is allowed to write. */
  readonly ownTag?: ReservedTag | undefined;
}

/** Defines an operation that writes a command to the log. */
export function change<Message, Response>(
  bodyOf: (message: Message) => CommandBody | RollcallError,
  answer: (delivery: Answered) => Outgoing<Response>,
): Operation<Message, Response> {
  return { ask: (message, frame) => writeRequest(bodyOf(message), frame), answer };
}

/** Builds the response of a write that returns only its revision. */
export function done({ revision }: Answered) {
  return { revision };
}

export function writeRequest(
  body: CommandBody | RollcallError,
  { id, seq, timeoutMs }: Frame,
): WriteRequest | RollcallError {
  if (body instanceof RollcallError) return body;
  const problem = validateBody(body);
  if (problem !== undefined) return problem;
  return { type: 'write', id, seq, timeoutMs, kind: body.kind, body: encodeBody(body) };
}

/**
 * Defines a read operation. `type` is the expected type of the query result; the response also gets
 * the revision that was read. `getPageCursor` returns the revision after which the requested page
 * starts. The client has already seen that revision, so it also serves as the minimum revision.
 */
export function read<Type extends Answer['type'], Message extends object, Response>(
  type: Type,
  queryOf: (message: Message, caller: Caller) => Query | RollcallError,
  answer: (
    found: Answer & { readonly type: Type },
    message: Message,
    service: Service,
  ) => Outgoing<Response> | RollcallError,
  placeOf: (message: Message) => number = () => 0,
): Operation<Message, Response> {
  return {
    ask: (message, frame, caller) => {
      const query = queryOf(message, caller);
      return query instanceof RollcallError
        ? query
        : readRequest(query, message as Freshness, { frame, place: placeOf(message) });
    },
    answer: (delivery, message: Message, service) => {
      const told =
        placeProblem(placeOf(message), delivery) ??
        answer(answerOf(delivery, type), message, service);
      if (told instanceof RollcallError) return told;
      return Object.assign(told as object, { revision: delivery.revision }) as Outgoing<Response>;
    },
  };
}

/**
 * The consistency fields of a read request. If they are omitted, the read is linearizable, because
 * the client may act on the result.
 */
interface Freshness {
  readonly consistency?: number;
  readonly minRevision?: number;
}

function readRequest(
  query: Query,
  message: Freshness,
  { frame, place }: { readonly frame: Frame; readonly place: number },
): (ReadRequest & Asked) | RollcallError {
  const { consistency: wanted = Consistency.CONSISTENCY_LINEARIZABLE, minRevision = 0 } = message;
  const isSession = wanted === Consistency.CONSISTENCY_SESSION;
  if (!isSession && wanted !== Consistency.CONSISTENCY_LINEARIZABLE)
    return invalid(`unknown consistency ${wanted}`);
  const { id, timeoutMs } = frame;
  return {
    type: 'read',
    id,
    timeoutMs,
    query,
    consistency: isSession ? 'session' : 'linearizable',
    minRevision: asRevision(Math.max(minRevision, place)),
    kept: message,
  };
}

/**
 * Returns an error if the page cursor is beyond the current revision, which means that it came from
 * another cluster or epoch.
 */
function placeProblem(place: number, { revision }: Answered): RollcallError | undefined {
  if (place <= revision) return undefined;
  const text =
    'the previous pages came from another cluster, or from before a restore: start again at the first page';
  return new RollcallError('WRONG_CLUSTER', text);
}

export type Failure = Delivery & { readonly type: 'failure' };

/** A delivery that carries a successful result: neither a failure nor a rejection. */
export type Answered = Delivery & { readonly type: 'outcome' | 'answer' };

export function outcomeOf<Type extends Outcome['type']>(
  delivery: Answered,
  type: Type,
): Outcome & { readonly type: Type } {
  assert(delivery.type === 'outcome', 'the delivery for a write must be an outcome');
  assert(delivery.outcome.type === type, `expected an outcome of type ${type}`);
  return delivery.outcome as Outcome & { readonly type: Type };
}

export function answerOf<Type extends Answer['type']>(
  delivery: Answered,
  type: Type,
): Answer & { readonly type: Type } {
  assert(delivery.type === 'answer', 'the delivery for a read must be a query result');
  assert(delivery.answer.type === type, `expected a query result of type ${type}`);
  return delivery.answer as Answer & { readonly type: Type };
}

/** The error of a rejected request and, for a transaction, the position of the part that failed. */
export interface Refusal {
  readonly error: RollcallError;
  readonly position: number;
}

export function refusedBecause(refusal: Refused): RollcallError {
  return new RollcallError(refusal.code, refusalText(refusal));
}

/**
 * Returns the rejection in a delivery, or undefined if the request succeeded or the delivery is not
 * a response.
 */
export function refusalIn(delivery: Delivery): Refusal | undefined {
  switch (delivery.type) {
    case 'failure':
      return { error: failureError(delivery), position: 0 };
    case 'outcome': {
      const { outcome } = delivery;
      if (outcome.type !== 'refused') return undefined;
      return { error: refusedBecause(outcome), position: outcome.position };
    }
    case 'answer':
      if (delivery.answer.type !== 'denied') return undefined;
      return { error: denied(delivery.answer.what), position: 0 };
    case 'dismissed':
      return { error: new RollcallError('DENIED', delivery.why), position: 0 };
    default:
      return undefined;
  }
}

function failureError({ code, message, outcome, retryAfterMs }: Failure): RollcallError {
  return new RollcallError(code, message, { outcome, ...(retryAfterMs > 0 && { retryAfterMs }) });
}

function denied(detail: string): RollcallError {
  return refusedBecause({ type: 'refused', code: 'DENIED', position: 0, detail });
}

/**
 * Returns a function that maps a member ID to its name, or to the ID itself if that member has been
 * removed.
 */
export function memberNames(service: Pick<Service, 'members'>): (id: string) => string {
  const names = new Map(service.members().map(({ status }) => [status.id as string, status.name]));
  return (id) => names.get(id) ?? id;
}
