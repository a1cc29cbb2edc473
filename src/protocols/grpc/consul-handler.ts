/** The ForwardConsul RPC. It may be a blocking query, so a shutdown ends it as it ends a stream. */

import type { ForwardConsulRequest, ForwardConsulResponse } from '../../common/gen/agent.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { resolveNamespaceRoot, toNamespaceName } from '../../common/model/namespace.js';
import { internalServices } from '../../common/rpc/service-definitions.js';
import { authorize } from '../api/member-operations.js';
import type { ForwardedConsulResponse } from '../api/protocol-adapter.js';
import { getAddressIdentities, getPrincipal, toRemoteClient } from '../grpc-common/principal.js';
import type { AnyReply } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import { HTTP_SMALL_RESPONSE_BYTES_MAX } from '../http-common/limits.js';
import type { GrpcContext } from './adapter-context.js';
import { createCallFinisher } from './unary-calls.js';

/** The tag of `ForwardConsulResponse.body`: field 3, length-delimited. */
const BODY_TAG = (3 << 3) | 2;

/** The large responses of each connection, of which the first is being sent. */
const getQueue = memoizeWeak((_connection: object) => new Set<() => void>());

/** Sends large responses one at a time, because an agent buffers each until it is complete. */
function respond(
  call: ServerCall<ForwardConsulRequest>,
  { status, headers, chunks }: ForwardedConsulResponse,
  finish: (message: ForwardConsulResponse) => void,
): void {
  const length = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
  if (length <= HTTP_SMALL_RESPONSE_BYTES_MAX)
    return finish({ status, headers, body: Buffer.concat(chunks) });
  const bodyHeader = [BODY_TAG];
  for (let rest = length; rest > 0; rest >>>= 7)
    bodyHeader.push(rest > 0x7f ? (rest & 0x7f) | 0x80 : rest);
  const head = internalServices.Agent.ForwardConsul.responseSerialize({ status, headers });
  const send = () => call.respondWithChunks([head, Buffer.from(bodyHeader), ...chunks]);
  const queue = getQueue(call.connection).add(send);
  call.once('close', () => {
    queue.delete(send);
    // This does nothing if that response has been started already.
    const [sendNext] = queue;
    sendNext?.();
  });
  if (queue.size === 1) send();
}

export function createConsulHandler(context: GrpcContext) {
  const { service, serveConsul, longCalls, onFault } = context;
  return (call: ServerCall<ForwardConsulRequest>, reply: AnyReply): void => {
    const finish = createCallFinisher(context, reply);
    const principal = getPrincipal(call);
    authorize('anyRole', principal, service, (denial) => {
      if (denial !== undefined) return finish(denial);
      if (serveConsul === undefined)
        return finish(
          new RollcallError('UNIMPLEMENTED', "this member does not serve Consul's API"),
        );
      if (call.isOver) return;
      const ended = new AbortController();
      call.once('close', () => ended.abort());
      const longCall = { fail: finish };
      // A write must finish, because the shutdown error says that nothing was applied.
      if (call.request.route.startsWith('GET ')) longCalls.add(longCall);
      const namespace = toNamespaceName(resolveNamespaceRoot(principal));
      const agent = {
        ...toRemoteClient(call),
        addressIdentities: getAddressIdentities(call),
        namespace,
        signal: ended.signal,
        reset: () => call.reset(),
      };
      void serveConsul(call.request, agent)
        .catch((error) => (isRollcallError(error) ? error : onFault(error)))
        .then((result) => {
          longCalls.delete(longCall);
          if (call.isOver) return;
          if (isRollcallError(result)) finish(result);
          else respond(call, result, finish);
        });
    });
  };
}
