/**
 * Handlers for registration RPCs. Catalog.RegisterStream and Catalog.SetState manage a registration
 * that is bound to a stream. Catalog.RegisterTtl and Catalog.DeregisterTtl manage a TTL
 * registration, which the client renews with heartbeats to any member.
 */

import { drainWaitMs } from '../../api/catalog.js';
import type { Hold } from '../../api/stream-registration.js';
import type { KeptCaller } from '../../api/ttl-registration.js';
import type * as wire from '../../gen/index.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import { instanceMessage } from '../../rpc/convert.js';
import { codec } from '../../rpc/definitions.js';
import type { Outgoing } from '../../rpc/message-types.js';
import type { GrpcContext, LongCall } from './context.js';
import { addressOf, partyOf } from './principal.js';
import type { AnyReply } from './recovery-interceptor.js';
import { Outlet } from './stream-writer.js';
import { endOf, timeoutOf } from './unary-calls.js';
import type { ServerCall } from './wire/call.js';

export function hold(
  { holds, history, longCalls, ports }: GrpcContext,
  call: ServerCall<wire.RegisterStreamRequest, unknown>,
): RollcallError | undefined {
  const outlet = new Outlet(call, () => held.drained(), history.preface);
  const close = (reason: Parameters<Hold['close']>[0]): void => {
    if (longCalls.delete(longCall)) held.close(reason);
  };
  const longCall: LongCall = {
    fail: (error) => {
      outlet.fail(error);
      ports.defer(() => close('local'));
    },
  };
  const begun = holds.begin(
    call.request,
    { party: partyOf(call), address: addressOf(call) },
    {
      tell: (message) => outlet.write(codec('RegisterStreamResponse').encode(message)),
      fail: longCall.fail,
      unsentBytes: () => outlet.heldBytes(),
    },
  );
  if (begun instanceof RollcallError) return begun;
  const held = begun;
  longCalls.add(longCall);
  call.on('cancelled', () => close(call.isCancelled ? 'left' : call.endedBy));
  return undefined;
}

export function setState(context: GrpcContext) {
  return (call: ServerCall<wire.SetStateRequest>, reply: AnyReply): void => {
    const end = endOf(context, reply, 'Catalog/SetState');
    context.holds.setState(call.request, partyOf(call), (result) =>
      end(
        typeof result === 'number'
          ? { revision: result, drainWaitMs: drainWaitMs(call.request, context.service.readers) }
          : result,
      ),
    );
  };
}

export function keptHandlers(context: GrpcContext) {
  const { kept, fault, ports } = context;
  const answered =
    <Message, Response>(
      name: string,
      answer: (message: Message, caller: KeptCaller) => Promise<Outgoing<Response>>,
    ) =>
    (call: ServerCall<Message>, reply: AnyReply): void => {
      const timeoutMs = timeoutOf(call, ports);
      const caller = { party: partyOf(call), address: addressOf(call), timeoutMs };
      answer(call.request, caller)
        .catch((error) => (isRollcallError(error) ? error : fault(error)))
        .then(endOf(context, reply, name));
    };
  return {
    RegisterTtl: answered<wire.RegisterTtlRequest, wire.RegisterTtlResponse>(
      'Catalog/RegisterTtl',
      async (message, caller) => {
        const { instance, ...rest } = await kept.keep(message, caller);
        return { ...rest, instance: instanceMessage(instance) };
      },
    ),
    DeregisterTtl: answered<wire.DeregisterTtlRequest, wire.DeregisterTtlResponse>(
      'Catalog/DeregisterTtl',
      async (named, caller) => {
        return { revision: await kept.leave(named, caller) };
      },
    ),
  };
}
