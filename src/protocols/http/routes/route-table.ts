/**
 * The route table for /api/v1. The router, the OpenAPI document and the route listing are all
 * derived from it.
 */

import { invalidArgument } from '../../../common/model/errors.js';
import { type JsonSchema, objectSchema } from '../../../common/rpc/proto-json.js';
import { CATALOG_OPERATIONS } from '../../api/catalog-operations.js';
import { CLUSTER_OPERATIONS } from '../../api/cluster-operations.js';
import { createHostsOperation } from '../../api/host-operations.js';
import { MEMBER_OPERATIONS } from '../../api/member-operations.js';
import { QUEUE_OPERATIONS } from '../../api/queue-operations.js';
import { changeRollout, setSplit } from '../../api/release/release-operations.js';
import { SESSION_OPERATIONS } from '../../api/session-operations.js';
import { TREE_OPERATIONS } from '../../api/tree-operations.js';
import { INSTANCE_ROUTES, PROMETHEUS_ROUTES } from './discovery-routes.js';
import { explainDepartures, registerInstance, removeInstance } from './instance-handlers.js';
import { serializeHost } from './instance-json.js';
import { LOCKS_SCHEMA, listLocks } from './lock-handlers.js';
import { createMemberNodeReader, deleteValue, writeValue } from './node-handlers.js';
import { createNodeReadRoute } from './node-reads.js';
import { booleanParam, integerParam, stringParam } from './parameter-schemas.js';
import { type RequestParams, readDuration } from './request-params.js';
import {
  memberRoute,
  operationRoute,
  type Route,
  type RouteDeps,
  serializedListRoute,
  taskRoute,
} from './route-builders.js';
import { readRelease, readSettings, writeSettings } from './service-settings-handlers.js';

const AUDIT_PARAMS = {
  reason: stringParam('reason, for the audit log'),
  actor: stringParam('actor, for the audit log'),
};
const OVERRIDE_DURATION = stringParam(
  'expires after this duration, such as 1h; otherwise it remains until removed',
);

function convertForToUntil(params: RequestParams, { context }: RouteDeps): RequestParams {
  const { for: _, ...otherParams } = params;
  const forMs = readDuration(params, 'for');
  if (forMs === undefined) return otherParams;
  if (params.until !== undefined) throw invalidArgument('specify either for or until, not both');
  return { ...otherParams, until: Math.floor(context.deps.wallMs()) + forMs };
}

const IF_MATCH_HEADER = {
  'if-match': stringParam('etag of a previous read; the write fails if it has changed'),
};

const DEPARTURES_SCHEMA: JsonSchema = objectSchema({
  departures: {
    type: 'array',
    items: {
      $ref: '#/components/schemas/Departure',
      properties: {
        text: stringParam('the reason as a sentence'),
        hint: stringParam('suggested action'),
      },
    },
    description: 'oldest first',
  },
  revision: integerParam('the revision at which the list was read'),
});

const SERVICE_ROUTES: readonly Route[] = [
  operationRoute('GET /services', 'all services, and the states of their instances', {
    rpc: 'Services',
    query: ['after', 'limit'],
    operation: CATALOG_OPERATIONS.Services,
  }),
  ...INSTANCE_ROUTES,
  operationRoute('GET /services/{service}/explain', 'which instances receive traffic, or why not', {
    rpc: 'ExplainTraffic',
    query: ['id', 'after', 'limit'],
    operation: CATALOG_OPERATIONS.Explain,
  }),
  {
    verb: 'GET',
    path: '/services/{service}/departures',
    response: DEPARTURES_SCHEMA,
    summary: 'departed instances and their reasons; ?id=ID for one instance',
    parameters: { id: stringParam('instance ID (default: all instances)') },
    handle: explainDepartures,
  },
  {
    verb: 'GET',
    path: '/services/{service}/settings',
    response: 'ServiceSettings',
    summary: 'the settings of a service, shared by all its callers',
    parameters: {},
    handle: readSettings,
  },
  {
    verb: 'PUT',
    path: '/services/{service}/settings',
    body: 'ServiceSettings',
    response: 'ServiceSettings',
    parameters: AUDIT_PARAMS,
    headers: IF_MATCH_HEADER,
    handle: writeSettings,
    summary: 'replaces the settings; with `revision`, only if they are unchanged',
  },
  {
    verb: 'PUT',
    path: '/services/{service}/instances/{id}',
    body: 'RegisterTtlRequest',
    response: 'RegisterTtlResponse',
    summary: 'registers an instance; repeat before its ttl expires',
    parameters: {
      ttl: stringParam(
        'how long the instance stays registered without another request, such as 15s',
      ),
    },
    handle: registerInstance,
  },
  {
    verb: 'DELETE',
    path: '/services/{service}/instances/{id}',
    response: 'DeregisterTtlResponse',
    summary: 'deregisters your own instance, or any instance with ?reason=',
    parameters: {
      ...AUDIT_PARAMS,
      address: stringParam('only if the instance is registered with this address'),
      port: integerParam('only if the instance is registered with this port'),
      incarnation: integerParam('with reason: only if the instance has this incarnation'),
    },
    handle: removeInstance,
  },
  operationRoute(
    'PUT /services/{service}/instances/{id}/override',
    'drains an instance, or blocks its registration',
    {
      rpc: 'SetOverride',
      query: ['action', 'actor', 'reason', 'force', 'overrideRevision'],
      extraParams: { for: OVERRIDE_DURATION },
      mapParams: convertForToUntil,
      operation: CATALOG_OPERATIONS.SetOverride,
    },
  ),
  operationRoute(
    'DELETE /services/{service}/instances/{id}/override',
    'removes the override of an instance',
    {
      rpc: 'RemoveOverride',
      query: ['actor', 'reason', 'overrideRevision'],
      operation: CATALOG_OPERATIONS.RemoveOverride,
    },
  ),
  operationRoute(
    'PUT /services/{service}/primary',
    'makes an instance that has the tag role=primary the primary',
    {
      rpc: 'Promote',
      query: ['id', 'actor', 'reason', 'expectedPrimary'],
      operation: CATALOG_OPERATIONS.Promote,
    },
  ),
  operationRoute('DELETE /services/{service}/primary', 'removes the primary record of a service', {
    rpc: 'ResetPrimary',
    query: ['actor', 'reason'],
    operation: CATALOG_OPERATIONS.ResetPrimary,
  }),
  operationRoute('GET /overrides', 'instances that are drained or blocked', {
    rpc: 'Overrides',
    query: ['service', 'after', 'limit'],
    operation: CATALOG_OPERATIONS.Overrides,
  }),
];

const RELEASE_PARAMS = ['force', 'dryRun', 'releaseVersion', 'actor', 'reason'] as const;

const RELEASE_ROUTES: readonly Route[] = [
  {
    verb: 'GET',
    path: '/services/{service}/release',
    response: 'Release',
    summary: 'the traffic split, the approved version and the rollout of a service',
    parameters: {},
    handle: readRelease,
  },
  taskRoute('PUT /services/{service}/split', 'gives a version a percentage of the users', {
    rpc: 'SetSplit',
    query: RELEASE_PARAMS,
    task: setSplit,
  }),
  taskRoute('DELETE /services/{service}/split', 'ends the traffic split', {
    rpc: 'SetSplit',
    query: RELEASE_PARAMS,
    mapParams: (params) => ({ ...params, end: true }),
    task: setSplit,
  }),
  taskRoute(
    'PUT /services/{service}/rollout',
    'starts, pauses, resumes, undoes or verifies a rollout, or requires rollouts',
    { rpc: 'ChangeRollout', query: RELEASE_PARAMS, task: changeRollout },
  ),
];

const REGION_ROUTES: readonly Route[] = [
  operationRoute('GET /regions', 'the name of this region, and its links to others', {
    rpc: 'Regions',
    operation: CATALOG_OPERATIONS.Regions,
  }),
  operationRoute('PUT /regions/{region}', 'adds or replaces the link to a region', {
    rpc: 'AddRegion',
    query: ['actor', 'reason'],
    operation: CATALOG_OPERATIONS.AddRegion,
  }),
  operationRoute('DELETE /regions/{region}', 'removes a link, with its copies', {
    rpc: 'RemoveRegion',
    query: ['actor', 'reason'],
    operation: CATALOG_OPERATIONS.RemoveRegion,
  }),
];

const HOST_ROUTES: readonly Route[] = [
  serializedListRoute('GET /hosts', 'hosts, with their agents and instances; ?host=NAME for one', {
    rpc: 'Hosts',
    query: ['host', 'after', 'limit'],
    operation: createHostsOperation(serializeHost),
  }),
  operationRoute('DELETE /hosts/{host}', 'removes a host whose agent is down, with its drain', {
    rpc: 'RemoveHost',
    query: ['actor', 'reason', 'overrideRevision'],
    operation: CATALOG_OPERATIONS.RemoveHost,
  }),
  operationRoute('PUT /hosts/{host}/drain', 'drains the present and later instances of a host', {
    rpc: 'DrainHost',
    query: ['actor', 'reason', 'force', 'overrideRevision'],
    extraParams: { for: OVERRIDE_DURATION },
    mapParams: convertForToUntil,
    operation: CATALOG_OPERATIONS.DrainHost,
  }),
  operationRoute('DELETE /hosts/{host}/drain', 'lifts the drain of a host', {
    rpc: 'UndrainHost',
    query: ['actor', 'reason', 'overrideRevision'],
    operation: CATALOG_OPERATIONS.UndrainHost,
  }),
  operationRoute(
    'PUT /drain-preview',
    'the impact of draining a host or instances; changes nothing',
    {
      rpc: 'PreviewDrain',
      query: ['host', 'service'],
      operation: CATALOG_OPERATIONS.PreviewDrain,
    },
  ),
];

const WRITE_RESULT_SCHEMA: JsonSchema = objectSchema({
  path: stringParam('path of the node'),
  version: integerParam('incremented by each write'),
  revision: integerParam('revision of the write, which is the ETag of the value'),
});

const NODE_ROUTES: readonly Route[] = [
  createNodeReadRoute(createMemberNodeReader),
  {
    verb: 'PUT',
    path: '/nodes/{path}',
    response: WRITE_RESULT_SCHEMA,
    handle: writeValue,
    body: 'bytes',
    headers: {
      ...IF_MATCH_HEADER,
      'if-none-match': stringParam('*: write only if the node does not exist'),
    },
    summary: 'writes the body as the value; with If-Match, only if it is unchanged',
    parameters: {
      ...AUDIT_PARAMS,
      parents: booleanParam('creates missing parents'),
      restore: integerParam('instead of a body: restores the value written at this revision'),
    },
  },
  {
    verb: 'DELETE',
    path: '/nodes/{path}',
    response: 'DeleteResponse',
    handle: deleteValue,
    headers: IF_MATCH_HEADER,
    summary: 'deletes a node; ?recursive=true deletes its subtree too',
    parameters: {
      ...AUDIT_PARAMS,
      recursive: booleanParam('delete the whole subtree'),
      unchangedSince: integerParam(
        'with recursive: only if the subtree has not changed after this revision',
      ),
    },
  },
  {
    ...operationRoute('GET /deleted-nodes', 'the deleted nodes of ?path= that can be restored', {
      rpc: 'ListDeleted',
      query: ['path', 'deleteRevision', 'after', 'limit'],
      mapParams: (params) => ({ path: '/', ...params }),
      operation: TREE_OPERATIONS.ListDeleted,
    }),
    isPrivate: true,
  },
];

/** A relative time range, which is easier to type than `since` in Unix milliseconds. */
const LAST_DURATION = stringParam('only events within this duration, such as 15m');

function convertLastToSince(params: RequestParams, { context }: RouteDeps): RequestParams {
  const { last: _, ...otherParams } = params;
  const lastMs = readDuration(params, 'last');
  return lastMs === undefined
    ? otherParams
    : { ...otherParams, since: Math.max(0, Math.floor(context.deps.wallMs()) - lastMs) };
}

const ACTIVITY_ROUTES: readonly Route[] = [
  memberRoute('GET /events', 'recent cluster events; ?last=15m for the last 15 minutes', {
    rpc: 'Events',
    query: ['since', 'instance'],
    extraParams: { last: LAST_DURATION },
    mapParams: convertLastToSince,
    memberOperation: MEMBER_OPERATIONS.Events,
  }),
  operationRoute('GET /audit', 'the audit log of operator actions, newest first', {
    rpc: 'Audit',
    query: ['before', 'limit', 'values'],
    operation: CLUSTER_OPERATIONS.Audit,
  }),
  memberRoute('GET /subscribers', 'clients that watch services through this member', {
    rpc: 'Subscribers',
    query: ['service', 'limit'],
    memberOperation: MEMBER_OPERATIONS.Subscribers,
  }),
  memberRoute(
    'GET /traffic',
    'call statistics for the last 15 minutes, or ?minutes=N; ?service=NAME',
    {
      rpc: 'Traffic',
      query: ['service', 'minutes', 'localOnly', 'trendsUntil'],
      memberOperation: MEMBER_OPERATIONS.Traffic,
    },
  ),
];

const OPERATOR_ROUTES: readonly Route[] = [
  {
    verb: 'GET',
    path: '/locks',
    summary: 'all locks, with their holders and number of waiters',
    response: LOCKS_SCHEMA,
    parameters: { after: stringParam('`nextAfter` from the previous page') },
    isPrivate: true,
    handle: listLocks,
  },
  {
    ...operationRoute('GET /queues', 'locks, semaphores, elections and groups, with who holds', {
      rpc: 'Queues',
      query: ['path', 'key', 'find', 'hasUnservedKeys', 'contenderLimit', 'keyLimit', 'after'],
      operation: QUEUE_OPERATIONS.Queues,
    }),
    isPrivate: true,
  },
  operationRoute('GET /sessions', 'client sessions, oldest first', {
    rpc: 'ListSessions',
    query: ['after', 'limit'],
    operation: SESSION_OPERATIONS.List,
  }),
  operationRoute('GET /sessions/{session}', 'one session, with its nodes', {
    rpc: 'GetSession',
    query: ['after', 'limit'],
    operation: SESSION_OPERATIONS.Get,
  }),
  operationRoute('DELETE /sessions/{session}', 'revokes a session and deregisters its instances', {
    rpc: 'RevokeSession',
    query: ['actor', 'reason', 'nodesRevision'],
    operation: SESSION_OPERATIONS.Revoke,
  }),
  memberRoute('GET /status', 'the status of the responding member', {
    rpc: 'Status',
    memberOperation: MEMBER_OPERATIONS.Status,
  }),
  memberRoute('GET /members', 'all members, as the responding member sees them', {
    rpc: 'Members',
    memberOperation: MEMBER_OPERATIONS.Members,
  }),
];

export const ROUTES: readonly Route[] = [
  ...SERVICE_ROUTES,
  ...RELEASE_ROUTES,
  ...HOST_ROUTES,
  ...REGION_ROUTES,
  ...PROMETHEUS_ROUTES,
  ...NODE_ROUTES,
  ...ACTIVITY_ROUTES,
  ...OPERATOR_ROUTES,
];
