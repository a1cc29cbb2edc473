/** Consul's `/v1/session` endpoints, on lock sessions (`model/key-locks.ts`). */

import { createHash, randomUUID } from 'node:crypto';
import { decodeInstances } from '../../common/catalog/instance-filter.js';
import { servicePath } from '../../common/codec/instance.js';
import { sleep } from '../../common/lib/time/timeout.js';
import {
  ignoreErrorCodes,
  invalidArgument,
  isRollcallError,
  messageWithoutCode,
  RollcallError,
} from '../../common/model/errors.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import { NO_INDEX } from '../../common/model/id-types.js';
import type { Instance } from '../../common/model/instance.js';
import type {
  LockSession,
  LockSessionCommand,
  LockSessionFilter,
  SessionCheck,
} from '../../common/model/key-locks.js';
import { PAGE_NODES_MAX } from '../../common/model/limits.js';
import { qualifyPath, resolveNamespaceRoot } from '../../common/model/namespace.js';
import type { Query } from '../../server/member/read-query-types.js';
import { expectQueryResult } from '../api/operation.js';
import type {
  CompatDeps,
  CompatRequest,
  CompatResponse,
  CompatRoute,
} from '../http-common/compat-api.js';
import { encodeInSlices } from '../http-common/response-body.js';
import { getSharedBody } from '../http-common/response-body-cache.js';
import { type Agent, type AgentSettings, getLocalAgent } from './agent.js';
import { JSON_TYPE, jsonResponse } from './catalog-endpoints.js';
import { getNodeAgent } from './catalog-registration.js';
import { allowsStaleRead, getLeaderContact, toLeaderHeaders } from './consistency.js';
import { jsonArray } from './list-responses.js';
import { parseWaitOptions, toPrincipal } from './query-options.js';
import { createSessionError, parseSession } from './session-parser.js';

/** Sessions emit no events, so a blocking query reads their index at this interval. */
const POLL_MS = 500;

function write(request: CompatRequest, deps: CompatDeps, command: LockSessionCommand) {
  return deps.withClient(
    toPrincipal(request),
    (client) => client.write(command, 0),
    request.signal,
  );
}

function read(request: CompatRequest, deps: CompatDeps, filter: LockSessionFilter | undefined) {
  const isStale = allowsStaleRead(request.query, deps.service);
  const consistency = isStale ? 'session' : 'linearizable';
  const query = { type: 'lockSessions', filter } as const;
  return deps.withClient(toPrincipal(request), async (client) =>
    expectQueryResult(
      await client.send({ type: 'read', query, consistency, minRevision: NO_INDEX }),
      'lockSessions',
    ),
  );
}

function toEntry({ uuid, host, behavior, protocolData, id }: LockSession): object {
  return {
    ID: uuid,
    Node: host,
    Behavior: behavior,
    ...JSON.parse(protocolData),
    CreateIndex: id,
    ModifyIndex: id,
  };
}

function requireName({ pathParams: { name } }: CompatRequest, subject = 'session'): string {
  if (name) return name;
  throw invalidArgument(`Missing ${subject}`);
}

function listHostInstances(
  request: CompatRequest,
  deps: CompatDeps,
  name: string,
): Promise<Instance[]> {
  return deps.withClient(toPrincipal(request), async (client) => {
    const instances: Instance[] = [];
    let after: Extract<Query, { type: 'hosts' }>['after'];
    do {
      const query = { type: 'hosts', name, recordsOnly: false, limit: PAGE_NODES_MAX } as const;
      const page = expectQueryResult(await client.read({ ...query, after }), 'hosts');
      instances.push(...page.hosts.flatMap((host) => decodeInstances(host.nodes)));
      after = page.next;
    } while (after !== undefined);
    return instances;
  });
}

/** A node's checks were registered either with a member, which `agent` finds, or by its own agent. */
async function resolveChecks(
  request: CompatRequest,
  deps: CompatDeps,
  {
    agent,
    host,
    checkIds,
  }: { readonly agent: Agent; readonly host: string; readonly checkIds: readonly string[] },
): Promise<SessionCheck[]> {
  const onHost = checkIds.length > 0 ? await listHostInstances(request, deps, host) : [];
  const root = resolveNamespaceRoot(toPrincipal(request));
  const isOwn = ({ service }: Instance) =>
    deps.service.access.allows(
      request.identities,
      'register',
      qualifyPath(root, servicePath(service)),
    );
  const checks = checkIds.map(async (checkId) => {
    const managed = await agent.findCheck(checkId);
    const others = onHost.filter(({ checks }) => checks?.some(({ id }) => id === checkId));
    const instance = selectCheckOwner(checkId, managed ? [managed, ...others] : others, isOwn);
    return { service: instance.service, id: instance.id, checkId };
  });
  return Promise.all(checks);
}

/**
 * Returns the instance whose check a session means. Any service can claim the host and the check ID,
 * and could then end the session, so the checks of the node and of the client's services come first.
 */
function selectCheckOwner(
  checkId: string,
  matches: readonly Instance[],
  isOwn: (instance: Instance) => boolean,
): Instance {
  const candidates = [matches.filter(isHostEntry), matches.filter(isOwn), matches].find(
    ({ length }) => length > 0,
  );
  if (candidates === undefined) throw createSessionError(`Missing check '${checkId}' registration`);
  const services = [...new Set(candidates.map(({ service }) => service))];
  if (services.length === 1) return candidates[0]!;
  throw createSessionError(
    `Check '${checkId}' belongs to the services ${services.join(', ')}: give each check its own ID`,
  );
}

/** Throws if the node is unknown. A session on a node of `catalog/register` ends with that node. */
async function resolveNode(
  request: CompatRequest,
  deps: CompatDeps,
  { agent, host }: { readonly agent: Agent; readonly host: string },
): Promise<SessionCheck[]> {
  // Behind a load balancer, `agent/self` may have given the name of another member.
  if (deps.service.members().some(({ status }) => status.name === host)) return [];
  const entry = (await agent.list()).find((item) => isHostEntry(item) && !item.checks);
  if (entry !== undefined) return [{ service: entry.service, id: entry.id, checkId: '' }];
  const query = {
    type: 'hosts',
    name: host,
    recordsOnly: false,
    limit: 1,
    after: undefined,
  } as const;
  const response = await deps.withClient(toPrincipal(request), (client) => client.read(query));
  if (expectQueryResult(response, 'hosts').hosts.length > 0) return [];
  throw createSessionError('Missing node registration');
}

async function create(
  request: CompatRequest,
  deps: CompatDeps,
  settings: AgentSettings,
): Promise<CompatResponse> {
  const { body, checkIds, spec } = parseSession(await request.text());
  const memberName = deps.service.status().self.name;
  const host = body.Node || (request.agentHost ?? memberName);
  const agent =
    host === memberName
      ? getLocalAgent(request, deps, settings)
      : getNodeAgent({ name: host, address: '' }, request, deps);
  for (const part of [body, ...body.ServiceChecks]) agent.requireNamespace(part);
  const checks = await resolveChecks(request, deps, { agent, host, checkIds });
  if (host !== memberName && host !== request.agentHost)
    checks.push(...(await resolveNode(request, deps, { agent, host })));
  // A member's clients are anywhere, so an agent that has the member's name says nothing about them.
  const endsWithAgent = spec.endsWithAgent && (host !== memberName || host === request.agentHost);
  const uuid = randomUUID();
  await write(request, deps, {
    kind: 'openLockSession',
    ...spec,
    uuid,
    host,
    checks,
    endsWithAgent,
  }).catch((error) => {
    throw isRollcallError(error, 'INVALID_ARGUMENT')
      ? createSessionError(messageWithoutCode(error))
      : error;
  });
  return jsonResponse({ ID: uuid });
}

async function renew(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const uuid = requireName(request);
  await write(request, deps, { kind: 'renewLockSession', uuid }).catch(
    ignoreErrorCodes('SESSION_EXPIRED'),
  );
  const { sessions } = await read(request, deps, { uuid });
  if (sessions.length === 0) throw new RollcallError('NO_NODE', `Session id '${uuid}' not found`);
  return jsonResponse(sessions.map(toEntry));
}

async function destroy(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  await write(request, deps, { kind: 'closeLockSession', uuid: requireName(request) });
  return jsonResponse(true);
}

async function query(
  request: CompatRequest,
  deps: CompatDeps,
  filter: LockSessionFilter,
): Promise<CompatResponse> {
  const { time, service } = deps;
  const wait = parseWaitOptions(request.query, Math.random());
  const readState = async (withList: boolean) => {
    const { sessions, index } = await read(
      request,
      deps,
      withList || filter.uuid ? filter : undefined,
    );
    // A session never changes, and clients do not block on index 0.
    return { sessions, index: (filter.uuid && sessions[0]?.id) || index || 1 };
  };
  if (wait !== undefined)
    await request.longPoll(async (signal) => {
      const endMs = time.nowMs() + wait.waitMs;
      while (
        !signal.aborted &&
        time.nowMs() < endMs &&
        (await readState(false)).index === wait.after
      )
        await sleep(time, Math.min(POLL_MS, endMs - time.nowMs()), signal);
    });
  const { sessions, index } = await readState(true);
  return {
    headers: {
      'x-consul-index': String(index),
      ...toLeaderHeaders(getLeaderContact(service)),
      ...JSON_TYPE,
    },
    body: await encodeSessions(sessions, request, deps),
  };
}

/** A session never changes, so clients that have read the same sessions share a body. */
function encodeSessions(
  sessions: readonly LockSession[],
  { lease }: CompatRequest,
  { service, time }: CompatDeps,
) {
  const ids = sessions.map(({ id, uuid }) => `${id} ${uuid}`).join();
  const key = `sessions ${createHash('sha256').update(ids).digest('base64')}`;
  const serialize = () => jsonArray(sessions, (session) => JSON.stringify(toEntry(session)));
  return getSharedBody(service, key, lease, (shared) => encodeInSlices(serialize(), time, shared));
}

export const RENEW_PATH = '/v1/session/renew/:name?';

export function createSessionRoutes(settings: AgentSettings): readonly CompatRoute[] {
  const toQueryRoute = (
    path: string,
    toFilter: (request: CompatRequest) => LockSessionFilter,
  ): CompatRoute => ({
    verb: 'GET',
    path: `/v1/session/${path}`,
    handle: (request, deps) => query(request, deps, toFilter(request)),
  });
  return [
    {
      verb: 'PUT',
      path: '/v1/session/create',
      handle: (request, deps) => create(request, deps, settings),
    },
    { verb: 'PUT', path: RENEW_PATH, handle: renew },
    { verb: 'PUT', path: '/v1/session/destroy/:name?', handle: destroy },
    toQueryRoute('list', () => ({})),
    toQueryRoute('info/:name?', (request) => ({ uuid: requireName(request) })),
    toQueryRoute('node/:name?', (request) => ({ host: requireName(request, 'node name') })),
  ];
}
