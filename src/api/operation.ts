/**
 * What an operation of the API is: what its request asks of the service, and its answer as a plain message. Each stands in one
 * place for all doors, which only carry it. What a client wrote is checked here, before it is encoded for the log; whatever
 * does not pass becomes an error for that request alone.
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

/** The operations that answer the methods of a service, all but `Others`. */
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

/** `kept`: what `ask` has put aside for the answer. */
export type AnswerTo<Response> = (
  delivery: Answered,
  kept: never,
  service: Service,
) => Outgoing<Response> | RollcallError;

/** The service does not look at what is kept. */
export type Asked = Request & { readonly id: number; readonly kept?: unknown };

export interface Frame {
  readonly id: number;
  /** 0: anonymous. */
  readonly seq: number;
  readonly timeoutMs: number;
}

export interface Caller {
  /** Where others reach the machine that the call came from. */
  readonly address: string;
  /** Milliseconds since 1970, for a registration that does not say it. */
  readonly registeredAt: number;
  /** Set by an adapter: the reserved tag that it may write. */
  readonly ownTag?: ReservedTag | undefined;
}

export function change<Message, Response>(
  bodyOf: (message: Message) => CommandBody | RollcallError,
  answer: (delivery: Answered) => Outgoing<Response>,
): Operation<Message, Response> {
  return { ask: (message, frame) => writeRequest(bodyOf(message), frame), answer };
}

/** Of a change that has nothing else to say. */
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
 * A question, which is kept for its answer. `type`: of what is found, which the answer tells besides the revision that it is of.
 * `placeOf`: the revision behind which the wanted page begins. Whoever has been there has seen it.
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

/** How fresh an answer must be. Where a message does not say it, the answer is asked for to act on it. */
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

/** Why a list cannot go on behind that place: in this cluster there was no such revision yet. */
function placeProblem(place: number, { revision }: Answered): RollcallError | undefined {
  if (place <= revision) return undefined;
  const text =
    'the earlier pages came from another cluster, or from before it was restored: start again at the first page';
  return new RollcallError('WRONG_CLUSTER', text);
}

export type Failure = Delivery & { readonly type: 'failure' };

/** Neither a failure nor a refusal. */
export type Answered = Delivery & { readonly type: 'outcome' | 'answer' };

export function outcomeOf<Type extends Outcome['type']>(
  delivery: Answered,
  type: Type,
): Outcome & { readonly type: Type } {
  assert(delivery.type === 'outcome', 'a change is answered with an outcome');
  assert(delivery.outcome.type === type, `the outcome is ${type}`);
  return delivery.outcome as Outcome & { readonly type: Type };
}

export function answerOf<Type extends Answer['type']>(
  delivery: Answered,
  type: Type,
): Answer & { readonly type: Type } {
  assert(delivery.type === 'answer', 'a read is answered with an answer');
  assert(delivery.answer.type === type, `the answer is ${type}`);
  return delivery.answer as Answer & { readonly type: Type };
}

/** The error and, for transactions, which part of it refused. */
export interface Refusal {
  readonly error: RollcallError;
  readonly position: number;
}

export function refusedBecause(refusal: Refused): RollcallError {
  return new RollcallError(refusal.code, refusalText(refusal));
}

/** Why a request did not get what it asked for; undefined when it did, or when this answers no request. */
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

/** Its name; its id when nobody by that id is a member any more. */
export function memberNames(service: Pick<Service, 'members'>): (id: string) => string {
  const names = new Map(service.members().map(({ status }) => [status.id as string, status.name]));
  return (id) => names.get(id) ?? id;
}
