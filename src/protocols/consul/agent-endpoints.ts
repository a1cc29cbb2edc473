/**
 * The write endpoints of Consul's agent API: registration of services and checks, heartbeats and
 * maintenance mode. Any member acts as the agent of any machine.
 */
import * as v from 'valibot';
import { truncateOutput } from '../../common/health/check-output.js';
import { invalidArgument, isRollcallError, RollcallError } from '../../common/model/errors.js';
import { CHECK_STATUSES, type CheckStatus } from '../../common/model/health-check.js';
import type { CompatRequest, CompatRoute } from '../http-common/compat-api.js';
import { type Agent, type AgentEndpoint, type AgentSettings, toMemberRoute } from './agent.js';
import { CHECK_FIELDS, type ProbeContext, parseCheck } from './check-parser.js';
import { parseBoolean } from './filter/filter.js';
import { CONSUL_CHECK_UPDATE_BYTES_MAX } from './limits.js';
import {
  AGENT_SERVICE,
  parseService,
  parseServiceChecks,
  TENANCY_FIELDS,
} from './registration-parser.js';
import { fields, parseBody, TEXT } from './request-body.js';

type Handler = (request: CompatRequest, agent: Agent, context: ProbeContext) => Promise<void>;

const AGENT_CHECK = fields({ ...CHECK_FIELDS, ...TENANCY_FIELDS, ID: TEXT, ServiceID: TEXT });
const CHECK_UPDATE = fields({ Status: TEXT, Output: TEXT });

const registerService: Handler = async (request, agent, context) => {
  const body = parseBody(AGENT_SERVICE, await request.text());
  agent.requireNamespace(body);
  const service = parseService(body, agent.machine);
  const checks = parseServiceChecks(body, context);
  const replaceParam = request.query.get('replace-existing-checks');
  await agent.register(service, checks, replaceParam === '' || replaceParam === 'true');
};

const registerCheck: Handler = async (request, agent, context) => {
  const body = parseBody(AGENT_CHECK, await request.text());
  agent.requireNamespace(body);
  if (body.Name === '') throw invalidArgument('Missing check name');
  const check = parseCheck({ ...body, CheckID: body.ID || body.CheckID || body.Name }, context);
  if (body.ServiceID === '') return agent.putNodeCheck(check);
  const instance = await agent.findService(body.ServiceID);
  if (instance === undefined)
    throw new RollcallError('NO_INSTANCE', `ServiceID "${body.ServiceID}" does not exist`);
  await agent.putCheck(instance, check);
};

const deregisterCheck: Handler = async ({ pathParams }, agent) => {
  const checkId = pathParams.id!;
  // Consul stores maintenance mode as a check, so removing that check ends it.
  if (checkId === '_node_maintenance') return agent.setMaintenance(undefined);
  const [, serviceId] = /^_service_maintenance:(.*)$/s.exec(checkId) ?? [];
  await agent.waitForBarrier();
  const instance = await (serviceId ? agent.findService(serviceId) : agent.findCheck(checkId));
  if (instance === undefined)
    return agent.requireAbsentElsewhere(serviceId ? 'service' : 'check', serviceId || checkId);
  if (serviceId) await agent.setServiceMaintenance(instance, undefined);
  else await agent.removeCheck(instance, checkId);
};

async function reportHeartbeat(
  agent: Agent,
  checkId: string,
  { status, output }: { readonly status: CheckStatus; readonly output: string },
): Promise<void> {
  // Some clients register again when they get this text with status 500.
  const createUnknownCheckError = () =>
    new RollcallError('NO_INSTANCE', `CheckID "${checkId}" does not have associated TTL`);
  const instance = await agent.findCheck(checkId);
  if (!instance?.checks?.some(({ id, kind }) => id === checkId && kind === 'ttl'))
    throw createUnknownCheckError();
  await agent
    .report(instance, checkId, { status, output: truncateOutput(output) })
    .catch((error) => {
      throw isRollcallError(error, 'NO_NODE') ? createUnknownCheckError() : error;
    });
}

function createHeartbeatHandler(status: CheckStatus): Handler {
  return ({ pathParams, query }, agent) =>
    reportHeartbeat(agent, pathParams.id!, { status, output: query.get('note') ?? '' });
}

const updateCheck: Handler = async (request, agent) => {
  const bytes = await request.bytes(CONSUL_CHECK_UPDATE_BYTES_MAX);
  const { Status, Output } = parseBody(CHECK_UPDATE, bytes.toString('utf8'));
  if (!v.is(v.picklist(CHECK_STATUSES), Status))
    throw invalidArgument(`Invalid check status: '${truncateOutput(Status)}'`);
  await reportHeartbeat(agent, request.pathParams.id!, { status: Status, output: Output });
};

/** Returns the reason of a request that starts maintenance mode, and undefined if it ends it. */
function parseMaintenanceReason(query: URLSearchParams): string | undefined {
  const enable = query.get('enable');
  if (enable === null) throw invalidArgument('Missing value for enable');
  const isEnabled = parseBoolean(enable);
  if (isEnabled === undefined) throw invalidArgument(`Invalid value for enable: "${enable}"`);
  return isEnabled ? (query.get('reason') ?? '') : undefined;
}

const setServiceMaintenance: Handler = async ({ pathParams, query }, agent) => {
  const reason = parseMaintenanceReason(query);
  const instance = await agent.findService(pathParams.id!);
  if (instance === undefined)
    throw new RollcallError('NO_NODE', `No service registered with ID "${pathParams.id}"`);
  await agent.setServiceMaintenance(instance, reason);
};

/** As in Consul, an ID at the end of a path may contain unescaped slashes. */
const HANDLERS: Readonly<Record<string, Handler>> = {
  'service/register': registerService,
  'service/deregister/:id{.+}': ({ pathParams }, agent) => agent.deregisterService(pathParams.id!),
  'service/maintenance/:id{.+}': setServiceMaintenance,
  maintenance: ({ query }, agent) => agent.setMaintenance(parseMaintenanceReason(query)),
  'check/register': registerCheck,
  'check/deregister/:id{.+}': deregisterCheck,
  'check/pass/:id{.+}': createHeartbeatHandler('passing'),
  'check/warn/:id{.+}': createHeartbeatHandler('warning'),
  'check/fail/:id{.+}': createHeartbeatHandler('critical'),
  'check/update/:id{.+}': updateCheck,
};

export const AGENT_WRITE_ENDPOINTS: readonly AgentEndpoint[] = Object.entries(HANDLERS).map(
  ([path, handler]) => ({
    verb: 'PUT',
    path: `/v1/agent/${path}`,
    handle: async (request, agent, { probeContext }) => {
      await handler(request, agent, probeContext);
      return {};
    },
  }),
);

export function agentWriteRoutes(settings: AgentSettings): readonly CompatRoute[] {
  return AGENT_WRITE_ENDPOINTS.map((endpoint) => toMemberRoute(endpoint, settings));
}
