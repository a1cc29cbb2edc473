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

const WHY = { reason: text('why, for the audit'), actor: text('who does it, for the audit') };
const FILTER = {
  state: texts('STARTING, UP, DRAINING or DOWN'),
  zone: text('of the instance'),
  tag: texts('NAME=VALUE; several must all hold'),
};
const WATCH = yes('server-sent events, as with accept: text/event-stream');
const FOR = text('ends by itself after so long, as 1h; otherwise it stands until it is undone');

function untilFrom(said: Said, { context }: Parts): Said {
  const { for: _, ...rest } = said;
  const forMs = durationOf(said, 'for');
  if (forMs === undefined) return rest;
  if (said.until !== undefined) throw invalid('say one of for and until');
  return { ...rest, until: Math.floor(context.ports.wallMs()) + forMs };
}

const LAST_ID = text('id of the last event that you have: goes on behind it');
const AGAIN = { 'last-event-id': LAST_ID, 'if-none-match': text('etag of what you have') };
const OVER = { 'if-match': text('etag of what you have seen: writes over nothing else') };
const EVENTS = ['text/event-stream'];

const ROLL: JsonSchema = objectOf({
  instances: {
    type: 'array',
    items: { $ref: '#/components/schemas/Instance' },
    description: 'in the order of joining',
  },
  revision: whole('all changes up to it are in there'),
  changed: whole('revision of the last change: ?after= waits for the next'),
  clusterEpoch: text('whose revisions those are'),
});

const EXPLAINED: JsonSchema = objectOf({
  departures: {
    type: 'array',
    items: {
      $ref: '#/components/schemas/Departure',
      properties: { text: text('its reason in a sentence'), hint: text('what to do') },
    },
    description: 'oldest first',
  },
  revision: whole('as of which that is'),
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
      after: whole('`changed` of the last answer'),
      wait: text('for a change, as 30s'),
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
      key: text('of the user, who gets the same version each time while two share the users'),
    },
    media: ['text/plain'],
    answer: pickInstance,
  },
  {
    verb: 'GET',
    path: '/services/{service}/why',
    response: EXPLAINED,
    summary: 'which instances left, and why; ?id=ID only this one',
    parameters: { id: text('of the instance; left out: all') },
    answer: explainDepartures,
  },
  {
    verb: 'GET',
    path: '/services/{service}/settings',
    response: 'ServiceSettings',
    summary: 'the settings of a service for all its callers',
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
    summary: 'replaces the settings; with `revision` only if nobody has changed them since',
  },
  {
    verb: 'PUT',
    path: '/services/{service}/instances/{id}',
    body: 'RegisterTtlRequest',
    response: 'RegisterTtlResponse',
    summary: 'registers a server; repeat it before its ttl ends',
    parameters: { ttl: text('how long the instance stays without another request, such as 15s') },
    answer: keepInstance,
  },
  {
    verb: 'DELETE',
    path: '/services/{service}/instances/{id}',
    response: 'DeregisterTtlResponse',
    summary: 'deregisters your own server, or with ?reason= any server',
    parameters: {
      ...WHY,
      address: text('only if the instance is registered with this address'),
      port: whole('only if the instance is registered with this port'),
    },
    answer: removeInstance,
  },
  operation(
    'PUT /services/{service}/instances/{id}/override',
    'drains an instance, or refuses its registration',
    {
      of: 'SetOverride',
      query: ['action', 'actor', 'reason'],
      extra: { for: FOR },
      say: untilFrom,
      runs: CATALOG.SetOverride,
    },
  ),
  operation('DELETE /services/{service}/instances/{id}/override', 'undoes that', {
    of: 'DeleteOverride',
    query: ['actor', 'reason'],
    runs: CATALOG.DeleteOverride,
  }),
  operation('GET /overrides', 'instances that are drained, or refused', {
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
    summary: 'all instances for http_sd_configs; ?service=NAME one service',
    parameters: { service: text('left out: all') },
  },
];

const WRITTEN: JsonSchema = objectOf({
  path: text('of the value'),
  version: whole('one more with each write'),
  revision: whole('of the write: the ETag of the value'),
});

const VALUES: readonly Route[] = [
  {
    verb: 'GET',
    path: '/nodes/{path}',
    isPrivate: true,
    summary: 'a value; ?list=true the values below it, ?history=true its earlier values',
    parameters: {
      at: whole('the value that this revision wrote'),
      history: yes('what stands there and stood there, the latest first'),
      list: yes('what is below it'),
      recursive: yes('with list and watch: everything below'),
      after: text('with list: `nextAfter` of the page before'),
      limit: whole('with list: so many at most'),
      withData: yes('with list: their values too'),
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
    headers: { ...OVER, 'if-none-match': text('*: only when it is new') },
    summary: 'writes the body as the value; with If-Match only if nobody has changed it since',
    parameters: { ...WHY, parents: yes('creates missing parents') },
  },
  {
    verb: 'DELETE',
    path: '/nodes/{path}',
    response: 'DeleteResponse',
    answer: deleteValue,
    headers: OVER,
    summary: 'deletes a value; ?recursive=true also everything below it',
    parameters: { ...WHY, recursive: yes('also everything below it') },
  },
];

/** A relative time range, which is easier to type than `since` in Unix milliseconds. */
const LAST = text('only so long back, as 15m');

function sinceFrom(said: Said, { context }: Parts): Said {
  const { last: _, ...rest } = said;
  const lastMs = durationOf(said, 'last');
  return lastMs === undefined
    ? rest
    : { ...rest, since: Math.max(0, Math.floor(context.ports.wallMs()) - lastMs) };
}

const PAST: readonly Route[] = [
  question('GET /events', 'what has happened; ?last=15m in the last 15 minutes', {
    of: 'Events',
    query: ['since', 'instance'],
    extra: { last: LAST },
    say: sinceFrom,
    asks: MEMBER.Events,
  }),
  operation('GET /audit', 'what operators did, the newest first', {
    of: 'Audit',
    query: ['before', 'limit', 'values'],
    runs: CLUSTER.Audit,
  }),
  question('GET /callers', 'clients that follow services through this member', {
    of: 'Callers',
    query: ['service', 'limit'],
    asks: MEMBER.Callers,
  }),
  question('GET /calls', 'how calls went in the last 15 minutes, or ?minutes=N; ?service=NAME', {
    of: 'Calls',
    query: ['service', 'minutes', 'localOnly'],
    asks: MEMBER.Calls,
  }),
];

const OPERATORS: readonly Route[] = [
  {
    verb: 'GET',
    path: '/locks',
    summary: 'all locks: who holds each, and how many wait',
    response: LOCKS_SHOWN,
    parameters: { after: text('`nextAfter` of the page before') },
    isPrivate: true,
    answer: listLocks,
  },
  operation('GET /sessions', 'sessions of clients, the oldest first', {
    of: 'ListSessions',
    query: ['after', 'limit'],
    runs: SESSIONS.List,
  }),
  operation('GET /sessions/{session}', 'one session, with its nodes', {
    of: 'GetSession',
    query: ['after', 'limit'],
    runs: SESSIONS.Get,
  }),
  operation('DELETE /sessions/{session}', 'ends a session, with its instances', {
    of: 'RevokeSession',
    query: ['actor', 'reason'],
    runs: SESSIONS.Revoke,
  }),
  question('GET /status', 'the state of the member that answers', {
    of: 'Status',
    asks: MEMBER.Status,
  }),
  question('GET /members', 'all members, as the member that answers sees them', {
    of: 'Members',
    asks: MEMBER.Members,
  }),
];

export const ROUTES: readonly Route[] = [...SERVICES, ...SCRAPED, ...VALUES, ...PAST, ...OPERATORS];

/** A plain-text listing of the routes, one per line. */
export const ROUTES_TEXT = ROUTES.map(({ verb, path, summary }) => {
  return `${verb.padEnd(6)} /api/v1${path.padEnd(42)} ${summary}\n`;
}).join('');
