/** The ForwardConsul RPC. It may be a blocking query, so a shutdown ends it as it ends a stream. */

import type { ForwardConsulRequest } from '../../common/gen/index.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { resolveNamespaceRoot, toNamespaceName } from '../../common/model/namespace.js';
import { authorize } from '../api/member-operations.js';
import { getAddressIdentities, getPrincipal, toRemoteClient } from '../grpc-common/principal.js';
import type { AnyReply } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { createCallFinisher } from './unary-calls.js';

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
      };
      void serveConsul(call.request, agent)
        .catch((error) => (isRollcallError(error) ? error : onFault(error)))
        .then((result) => {
          longCalls.delete(longCall);
          if (!call.isOver) finish(result);
        });
    });
  };
}
