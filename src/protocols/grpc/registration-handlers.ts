/**
 * Handlers for registration RPCs. RegisterStream, SetState, ReportCheck, AnswerPing and
 * CloseRegistration manage a registration that is bound to a stream. RegisterTtl and DeregisterTtl
 * manage a TTL registration, which the client renews with heartbeats to any member.
 */

import type * as wire from '../../common/gen/index.js';
import { RollcallError } from '../../common/model/errors.js';
import { toInstanceMessage } from '../../common/rpc/proto-conversions.js';
import { codec } from '../../common/rpc/service-definitions.js';
import { getDrainWaitMs } from '../api/catalog-operations.js';
import type { StreamRegistration } from '../api/stream-registration.js';
import { getPeerAddress, getPrincipal } from '../grpc-common/principal.js';
import type { AnyReply } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import { StreamWriter } from '../grpc-common/stream-writer.js';
import type { GrpcContext, LongCall } from './adapter-context.js';
import { createAsyncHandler, createCallFinisher } from './unary-calls.js';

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
      isSilent: () => call.connection.isPingOverdue,
    },
  );
  if (result instanceof RollcallError) return result;
  const registration = result;
  longCalls.add(longCall);
  if (call.request.heartbeatIntervalMs > 0) call.connection.pingFrequently();
  const cancelReason = call.request.keepOnCancel ? 'local' : 'left';
  call.on('cancelled', () => close(call.isCancelled ? cancelReason : call.endedBy));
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
              drainWaitMs: getDrainWaitMs(call.request, context.service, getPrincipal(call)),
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

export function answerPing(context: GrpcContext) {
  return (call: ServerCall<wire.AnswerPingRequest>, reply: AnyReply): void => {
    const finish = createCallFinisher(context, reply, 'Catalog/AnswerPing');
    finish(context.streamRegistrations.answerPing(call.request, toStreamCaller(call)) ?? {});
  };
}

export function closeRegistration(context: GrpcContext) {
  return (call: ServerCall<wire.CloseRegistrationRequest>, reply: AnyReply): void => {
    const finish = createCallFinisher(context, reply, 'Catalog/CloseRegistration');
    context.streamRegistrations.close(call.request, toStreamCaller(call), (result) =>
      finish(typeof result === 'number' ? { revision: result } : result),
    );
  };
}

export function createTtlHandlers(context: GrpcContext) {
  const { ttlRegistrations } = context;
  return {
    RegisterTtl: createAsyncHandler<wire.RegisterTtlRequest, wire.RegisterTtlResponse>(
      context,
      'Catalog/RegisterTtl',
      async (message, caller) => {
        const { instance, ...rest } = await ttlRegistrations.register(message, caller);
        return { ...rest, instance: toInstanceMessage(instance) };
      },
    ),
    DeregisterTtl: createAsyncHandler<wire.DeregisterTtlRequest, wire.DeregisterTtlResponse>(
      context,
      'Catalog/DeregisterTtl',
      async (instanceKey, caller) => {
        return { revision: await ttlRegistrations.deregister(instanceKey, caller) };
      },
    ),
  };
}
