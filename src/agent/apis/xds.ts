/**
 * The agent's xDS listener. It keeps its streams open while the cluster is down and serves them
 * from the cache, because its clients have no other server.
 */
import { Counter } from 'prom-client';
import { overloadedError } from '../../common/model/errors.js';
import { getIdentities } from '../../protocols/grpc-common/principal.js';
import type { XdsBackend } from '../../protocols/xds/backend.js';
import { listenForXds } from '../../protocols/xds/xds-server.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import type { AgentContext, Listener } from '../context.js';
import type { LocalIdentities } from '../local-instances.js';
import { createListenerDeps, parseBearerToken } from './listener.js';

interface XdsOptions {
  /** The address, as HOST:PORT. */
  readonly listen: string;
  readonly catalog: AgentCatalog;
  readonly identities: LocalIdentities;
}

export async function startXds(context: AgentContext, options: XdsOptions): Promise<Listener> {
  const listenerDeps = createListenerDeps(context, options.listen);
  const updates = new Counter({
    name: 'rollcall_agent_xds_updates_total',
    help: 'xDS updates, by result: sent to a client, or rejected by it.',
    labelNames: ['result'],
    registers: [context.metrics],
  });
  return listenForXds(listenerDeps, {
    backend: createBackend(context, options),
    metrics: { xdsUpdate: (result) => updates.inc({ result }) },
  });
}

function createBackend({ client }: AgentContext, options: XdsOptions): XdsBackend {
  return {
    // The catalog has the cluster verify the token for each service that the client reads.
    authenticate(call, authorization, onAuthenticated) {
      const identities = [...getIdentities(call)];
      if (authorization !== undefined)
        identities.push(options.identities.identify(parseBearerToken(authorization)));
      if (!call.markAuthorized(identities))
        throw overloadedError('too many connections to the agent: close some, and retry');
      onAuthenticated({ identities });
    },
    watchService: (service, { principal }, onChange) =>
      options.catalog.watch(service, principal, onChange),
    waitForCatalog: ({ principal }, wait) => options.catalog.waitForAnyChange(principal, wait),
    getEpochAgeMs: () => client.getEpochAgeMs(),
    // Reports are sent with the client's token, so that the member checks its `report` permission.
    openCallReporter({ principal }) {
      const authorizer = options.catalog.acquireAuthorizer(principal);
      const sender = authorizer?.resource.client ?? client;
      return {
        report(reports) {
          if (!reports.every((report) => sender.forwardCalls(report)))
            throw overloadedError('too many load reports are waiting for the cluster: retry later');
        },
        close: () => authorizer?.release(),
      };
    },
  };
}
