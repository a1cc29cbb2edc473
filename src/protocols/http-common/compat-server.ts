/** Serves a compatibility API on a member, with the member's authentication and data. */

import { CatalogCache } from '../../api/cache/catalog-cache.js';
import { createFaultHandler } from '../../api/fault-isolation.js';
import { withLocalClient } from '../../api/local-client.js';
import { ManagedInstances } from '../../api/managed-instances.js';
import { authorize } from '../../api/member-operations.js';
import { SharedTicker } from '../../api/shared-ticker.js';
import { TtlRegistrations } from '../../api/ttl-registration.js';
import { unmapIpv4 } from '../../lib/net/address.js';
import { RollcallError } from '../../model/errors.js';
import { TokenAuthenticator } from '../../security/auth/token-authenticator.js';
import type { ProtocolContext, ProtocolServer } from '../../server/protocol-adapter.js';
import { isFromThisMachine } from '../client-listener.js';
import { createEnvironment } from '../environment.js';
import type { CompatApi, CompatDeps } from './compat-api.js';
import { type CompatBackend, startCompatListener } from './compat-listener.js';
import { HostCheck } from './host-check.js';

export async function startCompatServer(
  context: ProtocolContext,
  api: CompatApi,
): Promise<ProtocolServer> {
  const backend = createBackend(context);
  const listener = await startCompatListener(backend, api);
  return {
    address: listener.address,
    close: (withinMs) => {
      const closed = listener.close(withinMs);
      backend.deps.catalogCache.close();
      return closed;
    },
  };
}

function createBackend(context: ProtocolContext): CompatBackend<CompatDeps> {
  const { service, metrics, logger, ownerHash, time } = context;
  const env = createEnvironment(time);
  const onFault = createFaultHandler(logger);
  const callContext = { service, onFault, deps: env, ticker: new SharedTicker(env) };
  const tokenAuthenticator = new TokenAuthenticator({
    member: service.status().self.name,
    access: service.access,
    ownerHash,
    metrics,
    logger,
    deps: env,
  });
  const withClient: CompatDeps['withClient'] = (principal, action, signal) =>
    withLocalClient(callContext, { principal, timeoutMs: 0, signal }, action);
  return {
    ...context,
    onFault,
    hostCheck: new HostCheck(context),
    deps: {
      service,
      time,
      catalogCache: new CatalogCache(callContext),
      ttlRegistrations: new TtlRegistrations({
        ...callContext,
        namespace: context.settings?.namespace,
      }),
      managedInstances: new ManagedInstances(callContext),
      run: (operation, message, principal) =>
        withClient(principal, (localClient) => localClient.run(operation, message)),
      withClient,
    },
    authenticate: async (authorization, socket) => {
      const result = await tokenAuthenticator.identify(authorization, {
        address: unmapIpv4(socket.remoteAddress ?? ''),
        isLocal: isFromThisMachine(socket),
      });
      if (result instanceof RollcallError) throw result;
      return result?.identity;
    },
    authorize: (principal) =>
      new Promise((resolve, reject) =>
        authorize('anyRole', principal, service, (denial) =>
          denial === undefined ? resolve() : reject(denial),
        ),
      ),
  };
}
