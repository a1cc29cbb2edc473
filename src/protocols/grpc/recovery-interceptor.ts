/**
 * Handler types and the recovery interceptor of the gRPC adapter. A handler that throws fails only
 * its own call, and a request that cannot be decoded never reaches a handler.
 */

import type { Fault } from '../../api/fault-isolation.js';
import { RollcallError } from '../../model/errors.js';
import type { Method } from '../../rpc/message-types.js';
import type { DoorMetrics } from '../../server/protocol.js';
import { type CallStatus, callStatus } from './status.js';
import type { ServerCall } from './wire/call.js';

export type AnyCall = Pick<
  ServerCall,
  | (
      | 'request'
      | 'header'
      | 'sendHeaders'
      | 'isOver'
      | 'turnOut'
      | 'getPeer'
      | 'isLocal'
      | 'isKnown'
    )
  | ('known' | 'proven' | 'prove' | 'wait' | 'proceed' | 'once' | 'emit' | 'prependListener')
>;
export type AnyReply = (status: CallStatus | null, answer?: unknown) => void;
/** A gRPC handler. It receives `reply` for a unary call, and no `reply` for a streaming call. */
export type AnyHandler = (call: AnyCall, reply?: AnyReply) => unknown;

export function refuse(error: RollcallError, call: AnyCall, reply?: AnyReply): void {
  if (reply === undefined) call.emit('error', callStatus(error));
  else reply(callStatus(error));
}

/** Wraps a handler so that an exception fails its call with an internal error. */
export function contained(handler: AnyHandler, fault: Fault): AnyHandler {
  return (call, reply) => {
    try {
      return handler(call, reply);
    } catch (error) {
      return refuse(fault(error), call, reply);
    }
  };
}

/**
 * Stands in for a request that is not valid protobuf. This is a client error, not an internal one,
 * so the decoder returns it instead of throwing. Only handlers that read a stream of requests ever
 * see it.
 */
export class Malformed {
  readonly error: RollcallError;

  constructor(cause: unknown) {
    const reason = cause instanceof Error ? cause.message : 'it cannot be decoded';
    this.error = new RollcallError('PROTOCOL', `malformed request: ${reason}`, { cause });
  }
}

type Definition = Readonly<Record<string, Method<never, never>>>;

/**
 * Wraps a handler so that it receives only valid requests. Malformed ones are rejected and counted
 * in metrics under `name`.
 */
export function wellFormed(
  handler: AnyHandler,
  { name, metrics }: { readonly name: string; readonly metrics: Pick<DoorMetrics, 'request'> },
): AnyHandler {
  return (call, reply) => {
    const { request } = call;
    if (!(request instanceof Malformed)) return handler(call, reply);
    metrics.request(name, request.error.code, 0);
    return refuse(request.error, call, reply);
  };
}

/**
 * Returns a copy of the service definition whose decoders never throw: they return the message or a
 * `MalformedRequest`.
 */
export function tolerant<Service extends object>(service: Service): Service {
  const methods = Object.entries(service as Definition).map(([name, method]) => [
    name,
    { ...method, requestDeserialize: (bytes: Buffer) => decode(method, bytes) },
  ]);
  return Object.fromEntries(methods) as Service;
}

function decode(method: Method<never, never>, bytes: Buffer): unknown {
  try {
    return method.requestDeserialize(bytes);
  } catch (error) {
    return new Malformed(error);
  }
}
