/** gRPC authentication interceptor. It verifies a call's token before the handler runs. */

import type { Cancel } from '../../lib/environment.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import type { Bearer } from '../../model/access.js';
import { invalid, overloaded, RollcallError } from '../../model/errors.js';
import { DEFAULT_NAMESPACE, namespaceProblem } from '../../model/namespace.js';
import { NAMESPACE_HEADER } from '../../rpc/definitions.js';
import type { GrpcContext } from './context.js';
import { addressOf, identitiesOf } from './principal.js';
import { type AnyCall, type AnyHandler, type AnyReply, refuse } from './recovery-interceptor.js';
import { callStatus } from './status.js';

const HEADER = 'authorization';
const TOKEN = 'token:';
/** How often a stream's token is checked for rotation. */
const REPLACED_MS = 1_000;

/**
 * Wraps a handler so that its call carries the identity of the token. A call with an invalid token
 * is rejected rather than treated as anonymous.
 */
export function named(handler: AnyHandler, context: GrpcContext): AnyHandler {
  const { bearers, fault, service } = context;
  const { access } = service;
  const letIn: AnyHandler = (call, reply) => {
    const identities = identitiesOf(call);
    if (access.isStranger(identities) || call.known(identities)) return handler(call, reply);
    return refuse(overloaded(CROWDED), call, reply);
  };
  const begin: AnyHandler = (call, reply) => {
    if (call.isKnown) return handler(call, reply);
    if (!access.isStranger(identitiesOf(call))) return letIn(call, reply);
    call.wait();
    return access.whenCertain(() => {
      if (!call.isOver) letIn(call, reply);
      call.proceed();
    });
  };
  const answer = (found: Bearer | RollcallError, call: AnyCall, reply?: AnyReply): unknown => {
    if (found instanceof RollcallError) return refuse(found, call, reply);
    call.prove(found.identity);
    if (reply === undefined && found.expiresAt > 0) endWith(found.expiresAt, call, context);
    if (reply === undefined && found.identity.startsWith(TOKEN)) endWhenReplaced(call, context);
    return begin(call, reply);
  };
  return (call, reply) => {
    const misnamed = namespaceProblem(call.header(NAMESPACE_HEADER) || DEFAULT_NAMESPACE);
    if (misnamed !== undefined) return refuse(invalid(misnamed), call, reply);
    const header = call.header(HEADER);
    if (header === undefined) return begin(call, reply);
    const found = bearers.identify(header, { address: addressOf(call), isLocal: call.isLocal });
    if (!(found instanceof Promise)) return answer(found, call, reply);
    call.wait();
    return found.catch(fault).then((bearer) => {
      if (!call.isOver) answer(bearer, call, reply);
      call.proceed();
    });
  };
}

const CROWDED =
  'this member is near its connection limit and this client has the most connections: use fewer, or try another member';

/**
 * Closes a stream when the token that opened it expires. The client then reconnects with a newer
 * token.
 */
function endWith(expiresAt: number, call: AnyCall, { ports }: GrpcContext): void {
  let cancel: Cancel;
  const end = (): void => {
    const error = new RollcallError('UNAUTHENTICATED', 'the token of this stream has expired');
    call.emit('error', callStatus(error));
  };
  const wait = (): void => {
    const leftMs = expiresAt - ports.wallMs();
    cancel = ports.after(Math.min(leftMs, TIMER_MS_MAX), leftMs > TIMER_MS_MAX ? wait : end);
  };
  wait();
  call.once('close', () => cancel());
}

/**
 * Closes a stream when its token is rotated, so that a stream opened with a leaked token does not
 * stay open.
 */
function endWhenReplaced(call: AnyCall, { bearers, pulse, ports, service }: GrpcContext): void {
  const header = call.header(HEADER)!;
  const { access } = service;
  let era: object | undefined;
  let expiresAt = 0;
  const cancel = pulse.add(REPLACED_MS, () => {
    // There may be hundreds of thousands of streams, so look up their tokens only after an RBAC
    // rule has changed.
    if (access.era !== era) expiresAt = bearers.replacedAt(header);
    era = access.era;
    if (expiresAt > ports.wallMs()) return;
    const error = new RollcallError('UNAUTHENTICATED', 'the token of this stream was rotated');
    call.turnOut(callStatus(error));
  });
  call.once('close', cancel);
}
