/** Serves a compatibility API on a member, with the member's authentication and data. */

import { unmapIpv4 } from '../../common/lib/net/address.js';
import { RollcallError } from '../../common/model/errors.js';
import type { RemoteClient } from '../../common/security/auth/token-authenticator.js';
import { withLocalClient } from '../api/local-client.js';
import { ManagedInstances } from '../api/managed-instances.js';
import { authorize } from '../api/member-operations.js';
import type { ProtocolContext, ProtocolServer } from '../api/protocol-adapter.js';
import { isFromThisMachine } from '../client-listener.js';
import { createEnvironment } from '../environment.js';
import type { CompatApi, CompatDeps } from './compat-api.js';
import { type Authentication, type CompatBackend, startCompatListener } from './compat-listener.js';
import { HostCheck } from './host-check.js';

export function startCompatServer(
  context: ProtocolContext,
  api: CompatApi,
): Promise<ProtocolServer> {
  return startCompatListener(createMemberBackend(context), api);
}

interface MemberBackend extends CompatBackend<CompatDeps> {
  /** Like `authenticate`, for a request that an agent has forwarded. */
  authenticateClient(authorization: string, client: RemoteClient): Promise<Authentication>;
}

/** Returns the member's authentication and data, independently of any socket. */
export function createMemberBackend(context: ProtocolContext): MemberBackend {
  const { service, time, namespace } = context;
  const { onFault, catalogCache, ttlRegistrations, tokenAuthenticator } = context.api;
  const callContext = { service, onFault, deps: createEnvironment(time) };
  const withClient: CompatDeps['withClient'] = (principal, action, signal) =>
    withLocalClient(callContext, { principal, timeoutMs: 0, signal }, action);
  const authenticateClient: MemberBackend['authenticateClient'] = async (authorization, client) => {
    const bearer = await tokenAuthenticator.identify(authorization, client);
    if (bearer instanceof RollcallError) throw bearer;
    const validate = tokenAuthenticator.createValidator(authorization, bearer, client);
    return { identities: bearer.identities, validate };
  };
  return {
    ...context,
    authenticateClient,
    onFault,
    hostCheck: new HostCheck(context),
    deps: {
      service,
      time,
      namespace,
      catalogCache,
      ttlRegistrations,
      managedInstances: new ManagedInstances(callContext),
      run: (operation, message, principal) =>
        withClient(principal, (localClient) => localClient.run(operation, message)),
      withClient,
    },
    isAccessEnforced: async () => service.access.mode === 'enforce',
    authenticate: async (authorization, socket) => {
      const address = unmapIpv4(socket.remoteAddress ?? '');
      const client = { address, isLocal: isFromThisMachine(socket) };
      return authenticateClient(authorization, client);
    },
    authorize: (principal) =>
      new Promise((resolve, reject) =>
        authorize('anyRole', principal, service, (denial) =>
          denial === undefined ? resolve() : reject(denial),
        ),
      ),
  };
}
