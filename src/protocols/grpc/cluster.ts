/**
 * Handlers of the Cluster service. A request about one member can be sent to any member, which
 * forwards it together with the client's identities. The target member authorizes the request,
 * using the replicated RBAC rules.
 */

import type { Metadata } from '@grpc/grpc-js';
import { CLUSTER } from '../../api/cluster.js';
import { MEMBER, type Question, whenJudged } from '../../api/member.js';
import type * as wire from '../../gen/index.js';
import { invalid, isRollcallError, type RollcallError } from '../../model/errors.js';
import { codec, ERROR_TRAILER, NAMESPACE_HEADER, services } from '../../rpc/definitions.js';
import { errorDetail } from '../../rpc/failure.js';
import type { Method, Outgoing } from '../../rpc/message-types.js';
import type { Respond } from '../../server/service.js';
import type { GrpcContext } from './context.js';
import { type FromPeer, identitiesOf, partyOf } from './principal.js';
import type { AnyReply } from './recovery-interceptor.js';
import { callStatus } from './status.js';
import { endOf, timeoutOf, unaryHandlers } from './unary-calls.js';
import type { ServerCall } from './wire/call.js';

export function clusterHandlers(context: GrpcContext) {
  const { ChangeMember, ...own } = MEMBER;
  const answering = Object.fromEntries(
    Object.entries(own).map(([method, question]) => [method, answered(question, context)]),
  );
  context.service.questions.answerWith(respondWith(answering, context));
  return {
    ...answering,
    ForwardToMember: askMember(context),
    ...unaryHandlers(context, 'Cluster', CLUSTER),
    ChangeMember: answered(ChangeMember, context, 'Cluster/ChangeMember'),
  };
}

interface AskedCall extends FromPeer {
  readonly request: unknown;
  getDeadline(): number;
}

type Handler = (call: AskedCall, reply: AnyReply) => void;

/**
 * Creates a handler that authorizes and runs an operation on this member. If `name` is given, the
 * call is recorded in metrics under that name.
 */
function answered({ needs, answer }: Question, context: GrpcContext, name?: string): Handler {
  const { service, ports, fault } = context;
  return (call, reply) => {
    const party = partyOf(call);
    whenJudged(needs, party, service, (problem) => {
      if (problem !== undefined) return reply(callStatus(problem));
      const finish = endOf(context, reply, name);
      const found = answer(call.request as never, context, {
        party,
        timeoutMs: timeoutOf(call, ports),
      });
      if (found instanceof Promise) found.catch(fault).then(finish);
      else finish(found);
    });
  };
}

/**
 * The fraction of the client's timeout given to the forwarded request. The rest is left for the
 * network between the client and this member.
 */
const SHARE_OF_TIME = 1 / 2;
/**
 * The forwarding timeout if the client sets no deadline. A member's diagnostics take two seconds.
 */
const TIMEOUT_MS = 2_500;

function askMember({ service, ports, fault }: GrpcContext) {
  return (call: ServerCall<wire.ForwardToMemberRequest>, reply: AnyReply): void => {
    whenJudged('anyRole', partyOf(call), service, (problem) => {
      if (problem !== undefined) return reply(callStatus(problem));
      const { member } = call.request;
      const question = {
        request: codec('ForwardToMemberRequest').encode(call.request),
        client: call.getPeer(),
        identities: call.proven,
        namespace: call.header(NAMESPACE_HEADER) ?? '',
      };
      const timeoutMs = Math.ceil(timeoutOf(call, ports) * SHARE_OF_TIME) || TIMEOUT_MS;
      service.questions.ask(member, question, { identities: identitiesOf(call), timeoutMs }).then(
        (answer) => reply(null, Buffer.from(answer)),
        (error) => reply(null, refusal(isRollcallError(error) ? error : fault(error))),
      );
    });
  };
}

/**
 * Creates the responder for requests forwarded by other members. `localHandlers` is keyed by method
 * name.
 */
function respondWith(
  answering: Readonly<Record<string, Handler>>,
  { fault }: GrpcContext,
): Respond {
  return ({ request: question, client, identities, namespace }) =>
    new Promise((resolve) => {
      try {
        const { method: name, request } = codec('ForwardToMemberRequest').decode(question);
        const handler = Object.hasOwn(answering, name) ? answering[name] : undefined;
        if (handler === undefined) {
          const names = Object.keys(answering).join(', ');
          return resolve(refusal(invalid(`only these methods can be forwarded to a member: ${names}`)));
        }
        const method = services.Cluster[name as 'Status'];
        const call = {
          request: decoded(name, method, request),
          getPeer: () => client,
          proven: identities,
          header: (header: string) => (header === NAMESPACE_HEADER ? namespace : undefined),
          getDeadline: () => Number.POSITIVE_INFINITY,
        };
        handler(call, (problem, response) =>
          resolve(
            codec('ForwardToMemberResponse').encode(
              problem === null
                ? { response: method.responseSerialize(response as Outgoing<wire.StatusResponse>) }
                : { error: detailIn(problem.metadata) },
            ),
          ),
        );
      } catch (error) {
        resolve(refusal(isRollcallError(error) ? error : fault(error)));
      }
    });
}

function decoded(
  name: string,
  method: Pick<Method<unknown, unknown>, 'requestDeserialize'>,
  request: Uint8Array,
): unknown {
  try {
    return method.requestDeserialize(Buffer.from(request));
  } catch (cause) {
    throw invalid(`malformed ${name} request: ${(cause as Error).message}`);
  }
}

function refusal(error: RollcallError): Buffer {
  return codec('ForwardToMemberResponse').encode({ error: errorDetail(error) });
}

function detailIn(metadata: Metadata): Outgoing<wire.ErrorDetail> {
  return codec('ErrorDetail').decode(metadata.get(ERROR_TRAILER)[0] as Buffer);
}
