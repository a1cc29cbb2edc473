/**
 * Handlers of the Cluster service. A request about one member can be sent to any member, which
 * forwards it together with the client's identities. The target member authorizes the request,
 * using the replicated RBAC rules.
 */

import type { Metadata } from '@grpc/grpc-js';
import type * as wire from '../../common/gen/index.js';
import { invalidArgument, isRollcallError, type RollcallError } from '../../common/model/errors.js';
import { toErrorDetail } from '../../common/rpc/error-conversion.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import {
  codec,
  ERROR_TRAILER,
  NAMESPACE_HEADER,
  services,
} from '../../common/rpc/service-definitions.js';
import type { ForwardedRequestHandler } from '../../server/member/member-api.js';
import { CLUSTER_OPERATIONS } from '../api/cluster-operations.js';
import { toForwardedPrincipal } from '../api/member-fanout.js';
import { authorize, MEMBER_OPERATIONS, type MemberOperation } from '../api/member-operations.js';
import { toCallStatus } from '../grpc-common/error-status.js';
import { getIdentities, getPrincipal, type IncomingCall } from '../grpc-common/principal.js';
import type { AnyReply } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { createCallFinisher, getCallTimeoutMs, unaryHandlers } from './unary-calls.js';

export function clusterHandlers(context: GrpcContext) {
  const { ChangeMember, ...localMethods } = MEMBER_OPERATIONS;
  const localHandlers = Object.fromEntries(
    Object.entries(localMethods).map(([method, operation]) => [
      method,
      createMemberHandler(operation, context),
    ]),
  );
  context.service.memberForwarder.setHandler(createForwardResponder(localHandlers, context));
  return {
    ...localHandlers,
    ForwardToMember: createForwardHandler(context),
    ...unaryHandlers(context, 'Cluster', CLUSTER_OPERATIONS),
    ChangeMember: createMemberHandler(ChangeMember, context, 'Cluster/ChangeMember'),
  };
}

interface MemberCall extends IncomingCall {
  readonly request: unknown;
  getDeadline(): number;
}

type Handler = (call: MemberCall, reply: AnyReply) => void;

/**
 * Creates a handler that authorizes and runs an operation on this member. If `name` is given, the
 * call is recorded in metrics under that name.
 */
function createMemberHandler(
  { requires, handle }: MemberOperation,
  context: GrpcContext,
  name?: string,
): Handler {
  const { service, deps, onFault } = context;
  return (call, reply) => {
    const principal = getPrincipal(call);
    authorize(requires, principal, service, (denial) => {
      if (denial !== undefined) return reply(toCallStatus(denial));
      const finish = createCallFinisher(context, reply, name);
      const result = handle(call.request as never, context, {
        principal,
        timeoutMs: getCallTimeoutMs(call, deps),
      });
      if (result instanceof Promise) result.catch(onFault).then(finish);
      else finish(result);
    });
  };
}

/**
 * The fraction of the client's timeout given to the forwarded request. The rest is left for the
 * network between the client and this member.
 */
const FORWARD_TIMEOUT_FRACTION = 1 / 2;
/**
 * Timeout for a request forwarded to another member if the client sets no deadline. It allows for a
 * diagnostics run, which can take two seconds.
 */
const DEFAULT_FORWARD_TIMEOUT_MS = 2_500;

function createForwardHandler({ service, deps, onFault }: GrpcContext) {
  return (call: ServerCall<wire.ForwardToMemberRequest>, reply: AnyReply): void => {
    authorize('anyRole', getPrincipal(call), service, (denial) => {
      if (denial !== undefined) return reply(toCallStatus(denial));
      const { member } = call.request;
      const forwardedRequest = {
        request: codec('ForwardToMemberRequest').encode(call.request),
        ...toForwardedPrincipal(getPrincipal(call)),
      };
      const timeoutMs =
        Math.ceil(getCallTimeoutMs(call, deps) * FORWARD_TIMEOUT_FRACTION) ||
        DEFAULT_FORWARD_TIMEOUT_MS;
      service.memberForwarder
        .forward(member, forwardedRequest, { identities: getIdentities(call), timeoutMs })
        .then(
          (response) => reply(null, Buffer.from(response)),
          (error) =>
            reply(null, encodeErrorResponse(isRollcallError(error) ? error : onFault(error))),
        );
    });
  };
}

/**
 * Creates the responder for requests forwarded by other members. `localHandlers` is keyed by method
 * name.
 */
function createForwardResponder(
  localHandlers: Readonly<Record<string, Handler>>,
  { onFault }: GrpcContext,
): ForwardedRequestHandler {
  return ({ request: encodedRequest, client, identities, namespace }) =>
    new Promise((resolve) => {
      try {
        const { method: name, request } = codec('ForwardToMemberRequest').decode(encodedRequest);
        const handler = Object.hasOwn(localHandlers, name) ? localHandlers[name] : undefined;
        if (handler === undefined) {
          const names = Object.keys(localHandlers).join(', ');
          return resolve(
            encodeErrorResponse(
              invalidArgument(`only these methods can be forwarded to a member: ${names}`),
            ),
          );
        }
        const method = services.Cluster[name as 'Status'];
        const call = {
          request: decodeRequest(name, method, request),
          getPeer: () => client,
          authenticatedIdentities: identities,
          header: (header: string) => (header === NAMESPACE_HEADER ? namespace : undefined),
          getDeadline: () => Number.POSITIVE_INFINITY,
        };
        handler(call, (errorStatus, response) =>
          resolve(
            codec('ForwardToMemberResponse').encode(
              errorStatus === null
                ? { response: method.responseSerialize(response as Outgoing<wire.StatusResponse>) }
                : { error: readErrorDetail(errorStatus.metadata) },
            ),
          ),
        );
      } catch (error) {
        resolve(encodeErrorResponse(isRollcallError(error) ? error : onFault(error)));
      }
    });
}

function decodeRequest(
  name: string,
  method: Pick<Method<unknown, unknown>, 'requestDeserialize'>,
  request: Uint8Array,
): unknown {
  try {
    return method.requestDeserialize(Buffer.from(request));
  } catch (cause) {
    throw invalidArgument(`malformed ${name} request: ${(cause as Error).message}`);
  }
}

function encodeErrorResponse(error: RollcallError): Buffer {
  return codec('ForwardToMemberResponse').encode({ error: toErrorDetail(error) });
}

function readErrorDetail(metadata: Metadata): Outgoing<wire.ErrorDetail> {
  return codec('ErrorDetail').decode(metadata.get(ERROR_TRAILER)[0] as Buffer);
}
