/** Consul's HTTP API on the agent. The member's routes run over the agent's catalog. */

import { RollcallError } from '../../common/model/errors.js';
import { createFaultHandler } from '../../protocols/api/fault-isolation.js';
import { type CatalogDeps, createCatalogRoutes } from '../../protocols/consul/catalog-endpoints.js';
import { CONSUL_PROTOCOL } from '../../protocols/consul/protocol.js';
import type { CompatRoute } from '../../protocols/http-common/compat-api.js';
import {
  type CompatBackend,
  startCompatListener,
} from '../../protocols/http-common/compat-listener.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import type { AgentContext, Listener } from '../context.js';
import type { LocalIdentities, LocalInstances } from '../local-instances.js';
import { getClusterInfo } from './cluster-info.js';
import { createAgentRoutes } from './consul-agent-routes.js';
import { createClusterAccess } from './consul-cluster.js';
import { ConsulForwarder } from './consul-forwarder.js';
import { createHostCheck, createListenerDeps, parseBearerToken } from './listener.js';

export interface ConsulApiOptions {
  /** The address, as HOST:PORT. */
  readonly listen: string;
  readonly catalog: AgentCatalog;
  readonly instances: LocalInstances;
  readonly identities: LocalIdentities;
}

/** A registration would make the agent run checks from inside the host, against any address. */
const LOOPBACK_ROUTES: readonly CompatRoute<unknown>[] = (['GET', 'PUT'] as const).map((verb) => ({
  verb,
  path: '/v1/agent/*',
  handle: () => {
    const text =
      '/v1/agent is served only on 127.0.0.1: register with a service file, or with a member';
    throw new RollcallError('DENIED', text);
  },
}));

export async function startConsulApi(
  context: AgentContext,
  options: ConsulApiOptions,
): Promise<Listener> {
  const forwarder = new ConsulForwarder(context);
  const listener = await startCompatListener(createBackend(context, options), {
    ...CONSUL_PROTOCOL,
    routes: [
      ...(context.network
        ? LOOPBACK_ROUTES
        : await createAgentRoutes(
            context,
            options.instances,
            getClusterInfo(context, options.catalog),
          )),
      ...createCatalogRoutes(createClusterAccess(context, options.catalog)),
      ...forwarder.routes,
    ],
  });
  return {
    address: listener.address,
    close: (timeoutMs) => listener.close(timeoutMs).finally(() => forwarder.close()),
  };
}

function createBackend(
  context: AgentContext,
  { listen, catalog, identities }: ConsulApiOptions,
): CompatBackend<CatalogDeps> {
  const { logger, time } = context;
  return {
    ...createListenerDeps(context, listen),
    metrics: { request: () => {}, slow: () => {}, plaintext: () => {} },
    deps: { time, catalogCache: catalog },
    hostCheck: createHostCheck(context),
    // A request gains nothing by losing its token, so an unknown mode counts as off.
    isAccessEnforced: async () =>
      (await getClusterInfo(context, catalog).getAccessMode()) === 'enforce',
    authenticate: async (authorization) => ({
      identities: [identities.identify(parseBearerToken(authorization))],
    }),
    // The catalog, the registry and the members authorize each operation.
    authorize: async () => {},
    onFault: createFaultHandler(logger),
  };
}
