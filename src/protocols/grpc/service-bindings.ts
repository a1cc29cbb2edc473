/**
 * Binds the services of the client port to their handlers, independently of the transport: sockets
 * in production, virtual time in the simulator.
 */

import type * as wire from '../../common/gen/index.js';
import { listSignInProviders } from '../../common/model/access.js';
import type { RollcallError } from '../../common/model/errors.js';
import { internalServices, services } from '../../common/rpc/service-definitions.js';
import { CATALOG_OPERATIONS } from '../api/catalog-operations.js';
import { authorize } from '../api/member-operations.js';
import { QUEUE_OPERATIONS } from '../api/queue-operations.js';
import { ACCESS_OPERATIONS } from '../api/rbac-operations.js';
import { changeRollout, setSplit } from '../api/release/release-operations.js';
import { SESSION_OPERATIONS } from '../api/session-operations.js';
import { TREE_OPERATIONS } from '../api/tree-operations.js';
import { withAuthentication } from '../grpc-common/auth-interceptor.js';
import { toCallStatus } from '../grpc-common/error-status.js';
import { getPrincipal } from '../grpc-common/principal.js';
import {
  type AnyHandler,
  rejectMalformed,
  withRecovery,
  withSafeDecoders,
} from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { backup } from './backup-handler.js';
import { clusterHandlers } from './cluster-handlers.js';
import { createConsulHandler } from './consul-handler.js';
import { hold, participate } from './coordination-streams.js';
import {
  answerPing,
  closeRegistration,
  createTtlHandlers,
  handleRegisterStream,
  reportCheck,
  setState,
} from './registration-handlers.js';
import { SessionStream } from './session-stream.js';
import { getHeartbeatIntervalMs, startHeartbeats } from './stream-heartbeats.js';
import { createTouchHandler } from './stream-touches.js';
import { subscribe } from './subscription.js';
import { createAsyncHandler, unaryHandlers } from './unary-calls.js';
import { watch } from './watch-encoder.js';

export interface ServiceBinding {
  /** The method definitions by name, with decoders that never throw. */
  readonly definition: object;
  readonly handlers: object;
}

export function createServiceBindings(context: GrpcContext): readonly ServiceBinding[] {
  const { epochInterceptor, onFault, metrics } = context;
  const definitions = { ...services, ...internalServices };
  const bindService = (service: keyof typeof definitions, handlers: object): ServiceBinding => {
    const entries = Object.entries(handlers) as [string, AnyHandler][];
    const wrappedEntries = entries.map(([method, handler]) => {
      const validatingHandler = rejectMalformed(handler, { name: `${service}/${method}`, metrics });
      return [
        method,
        epochInterceptor.intercept(
          withAuthentication(withRecovery(validatingHandler, onFault), context),
        ),
      ];
    });
    return {
      definition: withSafeDecoders(definitions[service]),
      handlers: Object.fromEntries(wrappedEntries),
    };
  };
  const toStreamHandler = <Call>(startStream: StreamStarter<Call>) =>
    createStreamHandler(context, startStream);
  const tree = {
    ...unaryHandlers(context, 'Tree', TREE_OPERATIONS),
    Watch: toStreamHandler(watch),
  };
  const sessions = {
    ...unaryHandlers(context, 'Sessions', SESSION_OPERATIONS),
    Stream: toStreamHandler(SessionStream.begin),
    Touch: createTouchHandler(context),
  };
  const catalog = {
    ...unaryHandlers(context, 'Catalog', CATALOG_OPERATIONS),
    Subscribe: toStreamHandler(subscribe),
    RegisterStream: toStreamHandler(handleRegisterStream),
    SetState: setState(context),
    ReportCheck: reportCheck(context),
    CloseRegistration: closeRegistration(context),
    AnswerPing: answerPing(context),
    ...createTtlHandlers(context),
    ...createReleaseHandlers(context),
  };
  return [
    bindService('Tree', tree),
    bindService('Sessions', sessions),
    bindService('Coordination', {
      ...unaryHandlers(context, 'Coordination', QUEUE_OPERATIONS),
      Hold: toStreamHandler(hold),
      Participate: toStreamHandler(participate),
    }),
    bindService('Catalog', catalog),
    bindService('Access', {
      ...unaryHandlers(context, 'Access', ACCESS_OPERATIONS),
      SignInInfo: createSignInInfoHandler(context),
    }),
    bindService('Cluster', {
      ...clusterHandlers(context),
      Backup: toStreamHandler(backup),
    }),
    bindService('Agent', { ForwardConsul: createConsulHandler(context) }),
  ];
}

function createReleaseHandlers(context: GrpcContext) {
  return {
    SetSplit: createAsyncHandler<wire.SetSplitRequest, wire.SetSplitResponse>(
      context,
      'Catalog/SetSplit',
      (request, caller) => setSplit(request, context, caller),
    ),
    ChangeRollout: createAsyncHandler<wire.ChangeRolloutRequest, wire.ChangeRolloutResponse>(
      context,
      'Catalog/ChangeRollout',
      (request, caller) => changeRollout(request, context, caller),
    ),
  };
}

/** Creates the only handler that requires no role, because its caller has yet to sign in. */
function createSignInInfoHandler({ service: { access } }: GrpcContext): AnyHandler {
  return (call, reply) => {
    const { identities } = getPrincipal(call);
    const providers = listSignInProviders(access.issuers);
    reply!(null, { providers, identities, hasAccess: !access.hasNoRole(identities) });
  };
}

/**
 * Starts a streaming call, which then runs on its own. Returns an error if the call cannot start.
 */
type StreamStarter<Call> = (context: GrpcContext, call: Call) => RollcallError | undefined;

/**
 * Creates a handler for a streaming call, with heartbeats if its request asks for them. A client
 * without any role is rejected, since it could do nothing with the stream.
 */
function createStreamHandler<Call>(context: GrpcContext, startStream: StreamStarter<Call>) {
  return (call: Call & ServerCall): void => {
    if (call.isOver) return;
    call.pause();
    authorize('anyRole', getPrincipal(call), context.service, (denial) => {
      const start = () =>
        startHeartbeats(context, call, getHeartbeatIntervalMs(call)) ?? startStream(context, call);
      const error = call.isOver ? undefined : (denial ?? start());
      if (error !== undefined) call.emit('error', toCallStatus(error));
      call.resume();
    });
  };
}
