/** The routes of the REST API that an agent serves. */
import { RollcallError } from '../../common/model/errors.js';
import { objectSchema } from '../../common/rpc/proto-json.js';
import { sendJson } from '../../protocols/http/response-writer.js';
import {
  INSTANCE_ROUTES,
  PROMETHEUS_ROUTES,
} from '../../protocols/http/routes/discovery-routes.js';
import { createNodeReadRoute } from '../../protocols/http/routes/node-reads.js';
import { getPrincipal, type Request } from '../../protocols/http/routes/request-params.js';
import type { DiscoveryDeps, Route } from '../../protocols/http/routes/route-builders.js';
import type { AgentContext } from '../context.js';
import { parseBearerToken } from './listener.js';
import { createAgentNodeReader, type NodeReaderDeps } from './node-reader.js';

export interface AgentRouteDeps extends DiscoveryDeps, NodeReaderDeps {
  readonly agent: Pick<AgentContext, 'client' | 'connect'>;
}

export const AGENT_ROUTES: readonly Route<AgentRouteDeps>[] = [
  {
    verb: 'GET',
    path: '/services',
    summary: 'all services, and the states of their instances',
    parameters: {},
    response: objectSchema({
      services: { type: 'array', items: { $ref: '#/components/schemas/ServiceSummary' } },
    }),
    handle: listServices,
  },
  ...INSTANCE_ROUTES,
  ...PROMETHEUS_ROUTES,
  createNodeReadRoute((c, deps) => {
    rejectNamespace(c);
    return createAgentNodeReader(c, deps);
  }),
];

function rejectNamespace(c: Request): void {
  if (getPrincipal(c).namespace) throw createMembersOnlyError('a request with a namespace');
}

/** Forwards the request to the cluster, because only a member can evaluate a service's health. */
async function listServices(c: Request, { agent }: AgentRouteDeps): Promise<Response> {
  rejectNamespace(c);
  const authorization = c.req.header('authorization');
  const tokenClient =
    authorization === undefined
      ? undefined
      : agent.connect({ token: parseBearerToken(authorization) });
  try {
    const services = await (tokenClient ?? agent.client).services({ signal: c.req.raw.signal });
    return await sendJson(c, { services });
  } catch (error) {
    // The SDK rejects with the signal's reason if the client has disconnected.
    if (c.req.raw.signal.aborted) throw new RollcallError('UNAVAILABLE', 'the request was aborted');
    throw error;
  } finally {
    void tokenClient?.close();
  }
}

export function createMembersOnlyError(request: string): RollcallError {
  const text = `the agent does not serve ${request}: send it to the HTTP port of a member (see \`rollcall members\`); GET /api/v1 lists the agent's routes`;
  return new RollcallError('UNIMPLEMENTED', text);
}
