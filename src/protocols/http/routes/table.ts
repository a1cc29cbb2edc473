/**
 * The route table for /api/v1. The router, the OpenAPI document and the route listing are all
 * derived from it.
 */

import { CATALOG } from '../../../api/catalog.js';
import { CLUSTER } from '../../../api/cluster.js';
import { MEMBER } from '../../../api/member.js';
import { SESSIONS } from '../../../api/sessions.js';
import { invalid } from '../../../model/errors.js';
import { type JsonSchema, objectOf } from '../../../rpc/json.js';
import {
  explainDepartures,
  keepInstance,
  pickInstance,
  readService,
  removeInstance,
} from './instances.js';
import { LOCKS_SHOWN, listLocks } from './locks.js';
import { listTargets, TARGETS } from './prometheus.js';
import { durationOf, type Said } from './request.js';
import { operation, type Parts, question, type Route } from './route.js';
import { readSettings, writeSettings } from './settings.js';
import { deleteValue, readValue, writeValue } from './values.js';

const text = (description: string): JsonSchema => ({ type: 'string', description });
const yes = (description: string): JsonSchema => ({ type: 'boolean', description });
const texts = (description: string): JsonSchema => ({
  type: 'array',
  items: { type: 'string' },
  description,
});
const whole = (description: string): JsonSchema => ({
  type: 'integer',
  minimum: 0,
  maximum: Number.MAX_SAFE_INTEGER,
  description,
});

const WHY = { reason: text('reason, for the audit log'), actor: text('actor, for the audit log') };
const FILTER = {
  state: texts('STARTING, UP, DRAINING or DOWN'),
  zone: text('only instances in this zone'),
  tag: texts('NAME=VALUE; if repeated, all must match'),
};
const WATCH = yes('stream server-sent events, like accept: text/event-stream');
const FOR = text('expires after this duration, such as 1h; otherwise it remains until removed');

function untilFrom(said: Said, { context }: Parts): Said {
  const { for: _, ...rest } = said;
  const forMs = durationOf(said, 'for');
  if (forMs === undefined) return rest;
  if (said.until !== undefined) throw invalid('specify either for or until, not both');
  return { ...rest, until: Math.floor(context.ports.wallMs()) + forMs };
}

const LAST_ID = text('id of the last event received; the stream resumes after it');
const AGAIN = { 'last-event-id': LAST_ID, 'if-none-match': text('etag of your cached response') };
const OVER = { 'if-match': text('etag of a previous read; the write fails if it has changed') };
const EVENTS = ['text/event-stream'];

const ROLL: JsonSchema = objectOf({
  instances: {
    type: 'array',
    items: { $ref: '#/components/schemas/Instance' },
    description: 'in registration order',
  },
  revision: whole('the list includes all changes up to this revision'),
  changed: whole('revision of the last change; pass it as ?after= to wait for the next'),
  clusterEpoch: text('the cluster epoch that these revisions belong to'),
});

const EXPLAINED: JsonSchema = objectOf({
  departures: {
    type: 'array',
    items: {
      $ref: '#/components/schemas/Departure',
      properties: { text: text('the reason as a sentence'), hint: text('suggested action') },
    },
    description: 'oldest first',
  },
  revision: whole('the revision at which the list was read'),
});

const SERVICES: readonly Route[] = [
  operation('GET /services', 'all services, and the states of their instances', {
    of: 'Services',
    query: ['after', 'limit'],
    runs: CATALOG.Services,
  }),
  {
    verb: 'GET',
    path: '/services/{service}',
    response: ROLL,
    media: EVENTS,
    headers: AGAIN,
    summary: 'the instances of a service; ?after=N&wait=30s waits for a change',
    parameters: {
      ...FILTER,
      after: whole('`changed` from the last response'),
      wait: text('how long to wait for a change, such as 30s'),
      watch: WATCH,
    },
    answer: readService,
  },
  {
    verb: 'GET',
    path: '/services/{service}/pick',
    response: 'Instance',
    summary: 'one instance that is UP, by weight; accept: text/plain returns its URL',
    parameters: {
      zone: FILTER.zone,
      tag: FILTER.tag,
      key: text('routing key, such as a user ID; it sticks to one version during a traffic split'),
    },
    media: ['text/plain'],
    answer: pickInstance,
  },
  {
    verb: 'GET',
    path: '/services/{service}/why',
    response: EXPLAINED,
    summary: 'departed instances and their reasons; ?id=ID for one instance',
    parameters: { id: text('instance ID (default: all instances)') },
    answer: explainDepartures,
  },
  {
    verb: 'GET',
    path: '/services/{service}/settings',
    response: 'ServiceSettings',
    summary: 'the settings of a service, shared by all its callers',
    parameters: {},
    answer: readSettings,
  },
  {
    verb: 'PUT',
    path: '/services/{service}/settings',
    body: 'ServiceSettings',
    response: 'ServiceSettings',
    parameters: WHY,
    headers: OVER,
    answer: writeSettings,
    summary: 'replaces the settings; with `revision`, only if they are unchanged',
  },
  {
    verb: 'PUT',
    path: '/services/{service}/instances/{id}',
    body: 'RegisterTtlRequest',
    response: 'RegisterTtlResponse',
    summary: 'registers an instance; repeat before its ttl expires',
    parameters: { ttl: text('how long the instance stays registered without another request, such as 15s') },
    answer: keepInstance,
  },
  {
    verb: 'DELETE',
    path: '/services/{service}/instances/{id}',
    response: 'DeregisterTtlResponse',
    summary: 'deregisters your own instance, or any instance with ?reason=',
    parameters: {
      ...WHY,
      address: text('only if the instance is registered with this address'),
      port: whole('only if the instance is registered with this port'),
    },
    answer: removeInstance,
  },
  operation(
    'PUT /services/{service}/instances/{id}/override',
    'drains an instance, or blocks its registration',
    {
      of: 'SetOverride',
      query: ['action', 'actor', 'reason'],
      extra: { for: FOR },
      say: untilFrom,
      runs: CATALOG.SetOverride,
    },
  ),
  operation('DELETE /services/{service}/instances/{id}/override', 'removes the override of an instance', {
    of: 'DeleteOverride',
    query: ['actor', 'reason'],
    runs: CATALOG.DeleteOverride,
  }),
  operation('GET /overrides', 'instances that are drained or blocked', {
    of: 'Overrides',
    query: ['service', 'after', 'limit'],
    runs: CATALOG.Overrides,
  }),
];

const SCRAPED: readonly Route[] = [
  {
    verb: 'GET',
    path: '/prometheus',
    response: TARGETS,
    answer: listTargets,
    summary: 'all instances for http_sd_configs; ?service=NAME for one service',
    parameters: { service: text('service name (default: all services)') },
  },
];

const WRITTEN: JsonSchema = objectOf({
  path: text('path of the node'),
  version: whole('incremented by each write'),
  revision: whole('revision of the write, which is the ETag of the value'),
});

const VALUES: readonly Route[] = [
  {
    verb: 'GET',
    path: '/nodes/{path}',
    isPrivate: true,
    summary: "a node's value; ?list=true for its children, ?history=true for earlier values",
    parameters: {
      at: whole('return the value written at this revision'),
      history: yes('return the current and earlier values, newest first'),
      list: yes('list the children of the node'),
      recursive: yes('with list or watch: include the whole subtree'),
      after: text('with list: `nextAfter` from the previous page'),
      limit: whole('with list: maximum number of nodes'),
      withData: yes('with list: include the values'),
      watch: WATCH,
    },
    response: {
      anyOf: [
        { $ref: '#/components/schemas/ListResponse' },
        { $ref: '#/components/schemas/HistoryResponse' },
      ],
    },
    media: ['text/plain', 'application/octet-stream', ...EVENTS],
    headers: AGAIN,
    answer: readValue,
  },
  {
    verb: 'PUT',
    path: '/nodes/{path}',
    response: WRITTEN,
    answer: writeValue,
    body: 'bytes',
    headers: { ...OVER, 'if-none-match': text('*: write only if the node does not exist') },
    summary: 'writes the body as the value; with If-Match, only if it is unchanged',
    parameters: { ...WHY, parents: yes('creates missing parents') },
  },
  {
    verb: 'DELETE',
    path: '/nodes/{path}',
    response: 'DeleteResponse',
    answer: deleteValue,
    headers: OVER,
    summary: 'deletes a node; ?recursive=true deletes its subtree too',
    parameters: { ...WHY, recursive: yes('delete the whole subtree') },
  },
];

/** A relative time range, which is easier to type than `since` in Unix milliseconds. */
const LAST = text('only events within this duration, such as 15m');

function sinceFrom(said: Said, { context }: Parts): Said {
  const { last: _, ...rest } = said;
  const lastMs = durationOf(said, 'last');
  return lastMs === undefined
    ? rest
    : { ...rest, since: Math.max(0, Math.floor(context.ports.wallMs()) - lastMs) };
}

const PAST: readonly Route[] = [
  question('GET /events', 'recent cluster events; ?last=15m for the last 15 minutes', {
    of: 'Events',
    query: ['since', 'instance'],
    extra: { last: LAST },
    say: sinceFrom,
    asks: MEMBER.Events,
  }),
  operation('GET /audit', 'the audit log of operator actions, newest first', {
    of: 'Audit',
    query: ['before', 'limit', 'values'],
    runs: CLUSTER.Audit,
  }),
  question('GET /callers', 'clients that watch services through this member', {
    of: 'Callers',
    query: ['service', 'limit'],
    asks: MEMBER.Callers,
  }),
  question('GET /calls', 'call statistics for the last 15 minutes, or ?minutes=N; ?service=NAME', {
    of: 'Calls',
    query: ['service', 'minutes', 'localOnly'],
    asks: MEMBER.Calls,
  }),
];

const OPERATORS: readonly Route[] = [
  {
    verb: 'GET',
    path: '/locks',
    summary: 'all locks, with their holders and number of waiters',
    response: LOCKS_SHOWN,
    parameters: { after: text('`nextAfter` from the previous page') },
    isPrivate: true,
    answer: listLocks,
  },
  operation('GET /sessions', 'client sessions, oldest first', {
    of: 'ListSessions',
    query: ['after', 'limit'],
    runs: SESSIONS.List,
  }),
  operation('GET /sessions/{session}', 'one session, with its nodes', {
    of: 'GetSession',
    query: ['after', 'limit'],
    runs: SESSIONS.Get,
  }),
  operation('DELETE /sessions/{session}', 'revokes a session and deregisters its instances', {
    of: 'RevokeSession',
    query: ['actor', 'reason'],
    runs: SESSIONS.Revoke,
  }),
  question('GET /status', 'the status of the responding member', {
    of: 'Status',
    asks: MEMBER.Status,
  }),
  question('GET /members', 'all members, as the responding member sees them', {
    of: 'Members',
    asks: MEMBER.Members,
  }),
];

export const ROUTES: readonly Route[] = [...SERVICES, ...SCRAPED, ...VALUES, ...PAST, ...OPERATORS];

/** A plain-text listing of the routes, one per line. */
export const ROUTES_TEXT = ROUTES.map(({ verb, path, summary }) => {
  return `${verb.padEnd(6)} /api/v1${path.padEnd(42)} ${summary}\n`;
}).join('');
