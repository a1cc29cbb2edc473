/**
 * What the handlers of this door are given and give. One that throws ends its call and nothing else; a request that is no message
 * does not reach it.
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
/** Of a unary call when it is given a reply, else of a stream. */
export type AnyHandler = (call: AnyCall, reply?: AnyReply) => unknown;

export function refuse(error: RollcallError, call: AnyCall, reply?: AnyReply): void {
  if (reply === undefined) call.emit('error', callStatus(error));
  else reply(callStatus(error));
}

/** The handler, which may throw. */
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
 * A request that is no valid protobuf. That is the caller's fault and no internal error: the decoder gives this instead of
 * throwing, and handlers never see it, but those that read a stream of requests.
 */
export class Malformed {
  readonly error: RollcallError;

  constructor(cause: unknown) {
    const reason = cause instanceof Error ? cause.message : 'it cannot be decoded';
    this.error = new RollcallError('PROTOCOL', `malformed request: ${reason}`, { cause });
  }
}

type Definition = Readonly<Record<string, Method<never, never>>>;

/** The handler, whose calls have a valid request. Others are counted under `name`. */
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

/** The same service with decoders that never throw: they give the message or `Malformed`. */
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
