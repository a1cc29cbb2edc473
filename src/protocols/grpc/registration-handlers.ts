/**
 * Handlers for registration RPCs. RegisterStream, SetState and ReportCheck manage a registration
 * that is bound to a stream. RegisterTtl and DeregisterTtl manage a TTL registration, which the
 * client renews with heartbeats to any member.
 */

import type * as wire from '../../common/gen/index.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { toInstanceMessage } from '../../common/rpc/proto-conversions.js';
import { codec } from '../../common/rpc/service-definitions.js';
import { getDrainWaitMs } from '../api/catalog-operations.js';
import type { StreamRegistration } from '../api/stream-registration.js';
import type { TtlCaller } from '../api/ttl-registration.js';
import { getPeerAddress, getPrincipal } from '../grpc-common/principal.js';
import type { AnyReply } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import { StreamWriter } from '../grpc-common/stream-writer.js';
import type { GrpcContext, LongCall } from './adapter-context.js';
import { createCallFinisher, getCallTimeoutMs } from './unary-calls.js';

export function handleRegisterStream(
  { streamRegistrations, epochInterceptor, longCalls, deps }: GrpcContext,
  call: ServerCall<wire.RegisterStreamRequest, unknown>,
): RollcallError | undefined {
  const writer = new StreamWriter(call, () => registration.drained(), epochInterceptor.preface);
  const close = (reason: Parameters<StreamRegistration['close']>[0]): void => {
    if (longCalls.delete(longCall)) registration.close(reason);
  };
  const longCall: LongCall = {
    fail: (error) => {
      writer.fail(error);
      deps.defer(() => close('local'));
    },
  };
  const result = streamRegistrations.open(
    call.request,
    { ...toStreamCaller(call), address: getPeerAddress(call) },
    {
      send: (message) => writer.write(codec('RegisterStreamResponse').encode(message)),
      fail: longCall.fail,
      unsentBytes: () => writer.backpressureBytes(),
    },
  );
  if (result instanceof RollcallError) return result;
  const registration = result;
  longCalls.add(longCall);
  call.on('cancelled', () => close(call.isCancelled ? 'left' : call.endedBy));
  return undefined;
}

function toStreamCaller(call: Parameters<typeof getPrincipal>[0]) {
  return { principal: getPrincipal(call), peer: call.getPeer() };
}

export function setState(context: GrpcContext) {
  return (call: ServerCall<wire.SetStateRequest>, reply: AnyReply): void => {
    const finish = createCallFinisher(context, reply, 'Catalog/SetState');
    context.streamRegistrations.setState(call.request, toStreamCaller(call), (result) =>
      finish(
        typeof result === 'number'
          ? {
              revision: result,
              drainWaitMs: getDrainWaitMs(
                call.request,
                context.service.readers,
                getPrincipal(call),
              ),
            }
          : result,
      ),
    );
  };
}

export function reportCheck(context: GrpcContext) {
  return (call: ServerCall<wire.ReportCheckRequest>, reply: AnyReply): void => {
    const finish = createCallFinisher(context, reply, 'Catalog/ReportCheck');
    context.streamRegistrations.reportCheck(call.request, toStreamCaller(call), (result) =>
      finish(typeof result === 'number' ? { revision: result } : result),
    );
  };
}

export function createTtlHandlers(context: GrpcContext) {
  const { ttlRegistrations, onFault, deps } = context;
  const createHandler =
    <Message, Response>(
      name: string,
      handle: (message: Message, caller: TtlCaller) => Promise<Outgoing<Response>>,
    ) =>
    (call: ServerCall<Message>, reply: AnyReply): void => {
      const timeoutMs = getCallTimeoutMs(call, deps);
      const caller = { principal: getPrincipal(call), address: getPeerAddress(call), timeoutMs };
      const ended = new AbortController();
      // Every call ends with this event. Giving a reason avoids the cost of creating an exception.
      call.on('cancelled', () => ended.abort('ended'));
      handle(call.request, { ...caller, signal: ended.signal })
        .catch((error) => (isRollcallError(error) ? error : onFault(error)))
        .then(createCallFinisher(context, reply, name));
    };
  return {
    RegisterTtl: createHandler<wire.RegisterTtlRequest, wire.RegisterTtlResponse>(
      'Catalog/RegisterTtl',
      async (message, caller) => {
        const { instance, ...rest } = await ttlRegistrations.register(message, caller);
        return { ...rest, instance: toInstanceMessage(instance) };
      },
    ),
    DeregisterTtl: createHandler<wire.DeregisterTtlRequest, wire.DeregisterTtlResponse>(
      'Catalog/DeregisterTtl',
      async (instanceKey, caller) => {
        return { revision: await ttlRegistrations.deregister(instanceKey, caller) };
      },
    ),
  };
}
