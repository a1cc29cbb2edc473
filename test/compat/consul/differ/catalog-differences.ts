/** All known differences between Consul and Rollcall in `/v1/agent`, `/v1/catalog` and `/v1/health`. */
import { isDeepStrictEqual } from 'node:util';
import {
  AGENT_NODE,
  listHeartbeats,
  listRegistrations,
  listServices,
  type Registration,
} from './catalog-history.js';
import { STALE_VERSION, VALID_VERSION } from './catalog-response.js';
import { EXTERNAL_NODES } from './catalog-workload.js';
import type { Difference, Mismatch } from './difference.js';
import { get, put, type Response } from './request.js';

const register = (fields: object = {}) =>
  put('/v1/agent/service/register', { ID: 'a', Name: 'web', Port: 80, ...fields });
const registerExternal = (fields: object = {}) =>
  put('/v1/catalog/register', {
    Node: 'ext-1',
    Address: '10.1.0.1',
    Service: { ID: 'a', Service: 'web', Port: 80 },
    ...fields,
  });
const TTL_CHECK = { Check: { TTL: '5m' } };
const GET_HEALTH = get('/v1/health/service/web');

/** A check, a service, a node, or an entry that contains them. */
type Entry = Readonly<Record<string, unknown>>;

function isEntry(value: unknown): value is Entry {
  return typeof value === 'object' && value !== null;
}

/** Returns the objects of a response that contain the field or are the field, innermost first. */
function listAncestors(response: Response, { segments }: Mismatch): Entry[] {
  const ancestors: Entry[] = [];
  let value: unknown = response;
  for (const name of segments) {
    value = isEntry(value) ? value[name] : undefined;
    if (isEntry(value)) ancestors.unshift(value);
  }
  return ancestors;
}

function listEntries(mismatch: Mismatch): Entry[] {
  const { consulResponse, rollcallResponse } = mismatch;
  return [...listAncestors(consulResponse, mismatch), ...listAncestors(rollcallResponse, mismatch)];
}

const findCheck = (mismatch: Mismatch) => listEntries(mismatch).find((entry) => 'CheckID' in entry);
const getPath = ({ request }: Mismatch) => request.path.split('?')[0]!;
const getFilter = ({ request }: Mismatch) =>
  new URLSearchParams(request.path.split('?')[1]).get('filter') ?? '';
const isAgentQuery = (mismatch: Mismatch) => getPath(mismatch).startsWith('/v1/agent/');

/** Returns the node of the entry to which the field belongs, by Consul's name for it. */
function findNode(mismatch: Mismatch): string {
  const words = [
    ...mismatch.segments.flatMap((it) => it.split(' ')),
    ...getPath(mismatch).split('/'),
  ];
  return words.find((word) => word in EXTERNAL_NODES) ?? AGENT_NODE;
}

function toServiceId({ ServiceID, Service, ID }: Entry): unknown {
  if (isEntry(Service)) return Service.ID;
  return ServiceID ?? (Service === undefined ? undefined : ID);
}

/** Returns the registrations, oldest first, of the service to which the field belongs. */
function findRegistrations(mismatch: Mismatch): readonly Registration[] {
  const id = listEntries(mismatch).map(toServiceId).find(Boolean);
  return listRegistrations(mismatch.history, findNode(mismatch), String(id));
}

/** Returns whether a whole check or service is in one response only. */
function isEntryOnlyIn(server: 'consul' | 'rollcall', { expected, found }: Mismatch): boolean {
  const [present, absent] = server === 'consul' ? [expected, found] : [found, expected];
  return absent === undefined && isEntry(present) && toServiceId(present) !== undefined;
}

function isOfEmptyNode(mismatch: Mismatch): boolean {
  const { field, found, history } = mismatch;
  if (field !== 'body._node_maintenance' || found !== undefined || isAgentQuery(mismatch))
    return false;
  return listServices(history).every(({ node }) => node !== AGENT_NODE);
}

function isSyntheticCheck(mismatch: Mismatch): boolean {
  if (isAgentQuery(mismatch) || !isEntryOnlyIn('rollcall', mismatch)) return false;
  const { CheckID, ServiceID, Status, Output } = mismatch.found as Entry;
  const hasNoResult =
    Status === 'passing'
      ? Output === ''
      : /^receives no traffic, because [^;]*$/.test(String(Output));
  return CheckID === `service:${ServiceID}` && hasNoResult;
}

/** Returns whether Consul's check has the name or the tags of an earlier registration. */
function isOutdatedCopy(mismatch: Mismatch): boolean {
  if (findCheck(mismatch) === undefined) return false;
  const registrations = findRegistrations(mismatch);
  const { name, tags } = registrations.at(-1) ?? {};
  const wasRenamed = registrations.some((earlier) => earlier.name !== name);
  const wasRetagged = registrations.some((earlier) => !isDeepStrictEqual(earlier.tags, tags));
  const ownCheck = listAncestors(mismatch.rollcallResponse, mismatch).find((it) => 'CheckID' in it);
  if (mismatch.field.endsWith('.ServiceName')) return wasRenamed && mismatch.found === name;
  if (mismatch.segments.includes('ServiceTags'))
    return wasRetagged && isDeepStrictEqual(ownCheck?.ServiceTags, tags);
  if (!isEntryOnlyIn('consul', mismatch) && !isEntryOnlyIn('rollcall', mismatch)) return false;
  const selectsName =
    getPath(mismatch).startsWith('/v1/health/checks/') || /ServiceName/.test(getFilter(mismatch));
  return (wasRenamed && selectsName) || (wasRetagged && /ServiceTags/.test(getFilter(mismatch)));
}

function isEarlierOutput(mismatch: Mismatch): boolean {
  if (!mismatch.field.endsWith('.Output')) return false;
  const heartbeats = listHeartbeats(mismatch.history, String(findCheck(mismatch)?.CheckID));
  const last = heartbeats.pop();
  if (last === undefined || last.output !== mismatch.expected) return false;
  const sameStatus = heartbeats.slice(
    heartbeats.findLastIndex((it) => it.status !== last.status) + 1,
  );
  return sameStatus.some(({ output }) => output === mismatch.found);
}

function isTaggedAddressOfNode({ field, expected, found }: Mismatch): boolean {
  return (
    /TaggedAddresses\.[lw]an_ipv4$/.test(field) && expected === AGENT_NODE && found === undefined
  );
}

/** The fields that Rollcall omits. None of them is something that a client has written. */
const OMITTED_FIELDS = [
  /\.(Service)?(Proxy|Connect)$/,
  /^body\.(.*\.)?Node\.(Create|Modify)Index$/,
  /Meta\.consul-network-segment$/,
  /^headers\.x-consul-effective-consistency$/,
];

function isOmitted(mismatch: Mismatch): boolean {
  const { field, found } = mismatch;
  const isNodeIndex = getPath(mismatch) === '/v1/catalog/nodes' && field.endsWith('Index');
  const isReason = field === 'headers.x-consul-reason' && mismatch.consulResponse.status === 404;
  return (
    found === undefined && (isNodeIndex || isReason || OMITTED_FIELDS.some((it) => it.test(field)))
  );
}

/** Returns whether Rollcall fills in a field of a check that Consul's agent leaves at zero. */
function isZeroInAgent(mismatch: Mismatch): boolean {
  const { field, segments, expected, found } = mismatch;
  if (!isAgentQuery(mismatch)) return false;
  if (field.endsWith('.Datacenter')) return expected === undefined && found === 'dc1';
  if (findCheck(mismatch) === undefined) return false;
  if (field.endsWith('Index')) return expected === 0;
  if (!getPath(mismatch).startsWith('/v1/agent/health/')) return false;
  if (segments.at(-2) === 'Definition') return [null, false, '', '0s'].includes(expected as string);
  return field.endsWith('.Type') && expected === '' && /^(ttl|maintenance)$/.test(String(found));
}

function isExternalNodeDefault(mismatch: Mismatch): boolean {
  const { field, expected, found } = mismatch;
  const address = (EXTERNAL_NODES as Entry)[findNode(mismatch)];
  if (address === undefined) return false;
  if (field.endsWith('.ID')) return expected === '' && found === '(ID)';
  if (field.endsWith('.Type')) return expected === '' && found === 'custom';
  return expected === null && isDeepStrictEqual(found, { lan: address, wan: address });
}

function isErrorFormat({ field, request, consulResponse }: Mismatch): boolean {
  const isTextById = /\/health\/service\/id\/.*format=text/.test(request.path);
  return field === 'headers.content-type' && isTextById && consulResponse.status === 404;
}

export const OWN_SERVICE: Difference = {
  topic: 'The service `consul`',
  consul: 'It has the RPC port of each server, and its versions in `Meta`.',
  rollcall: 'The port is always 8300, and `Meta` is empty.',
  example: [get(`/v1/catalog/node/${AGENT_NODE}`)],
  covers: ({ field }) => /^body\.Services\.consul\b/.test(field),
};

export const CATALOG_DIFFERENCES: readonly Difference[] = [
  OWN_SERVICE,
  {
    topic: 'A service without checks',
    consul: 'It has none.',
    rollcall:
      'Outside `/v1/agent`, it has the check `service:ID`, which [reports routing](#health-status).',
    example: [register(), GET_HEALTH],
    covers: isSyntheticCheck,
  },
  {
    topic: 'Maintenance mode of a node without services',
    consul: 'The health endpoints list the maintenance check.',
    rollcall: 'Only `agent/checks` lists it.',
    example: [put('/v1/agent/maintenance?enable=true'), get('/v1/health/state/any')],
    covers: isOfEmptyNode,
  },
  {
    topic: 'Tagged addresses of a node',
    consul: 'The agent adds `lan_ipv4` and `wan_ipv4`, or their IPv6 forms, to `lan` and `wan`.',
    rollcall: 'They are not added.',
    example: [register(), GET_HEALTH],
    covers: isTaggedAddressOfNode,
  },
  {
    topic: '`Output` of a check',
    consul: 'The agent shows that of the last heartbeat, and the catalog follows within minutes.',
    rollcall:
      'It changes only when the status changes, so later heartbeats with the same status do not update it.',
    example: [
      register(TTL_CHECK),
      put('/v1/agent/check/pass/service:a?note=1'),
      put('/v1/agent/check/pass/service:a?note=2'),
      GET_HEALTH,
    ],
    covers: isEarlierOutput,
  },
  {
    topic: '`ServiceName` and `ServiceTags` of a check',
    consul:
      'They can keep their old values after the service has registered again with a new name or new tags.',
    rollcall: "They are always the service's.",
    example: [register(TTL_CHECK), register({ Tags: ['v1'] }), get('/v1/agent/checks')],
    covers: isOutdatedCopy,
  },
  {
    topic: 'A check ID that moves to another service',
    consul: 'The check keeps its status and output.',
    rollcall: 'It starts as a new check.',
    example: [
      register({ Check: { CheckID: 'c', TTL: '5m', Status: 'passing' } }),
      register({ ID: 'web', Check: { CheckID: 'c', TTL: '5m' } }),
      get('/v1/agent/health/service/id/web?format=text'),
    ],
  },
  {
    topic: '`X-Consul-Index`',
    consul: 'It can miss a change, such as a service that registers again under another name.',
    rollcall: 'It rises with every change.',
    example: [
      register(),
      register({ ID: 'web' }),
      GET_HEALTH,
      register({ Name: 'db' }),
      GET_HEALTH,
    ],
    covers: ({ field, expected, found }) =>
      field === 'headers.x-consul-index' && expected === STALE_VERSION && found === VALID_VERSION,
  },
  {
    topic: 'Defaults of `catalog/register`',
    consul: 'The node has no `ID` and no `TaggedAddresses`, and a check has no `Type`.',
    rollcall:
      'Rollcall derives `ID` from the name of the node, and `TaggedAddresses` from its address. The type of a check is `custom`.',
    example: [registerExternal(), GET_HEALTH],
    covers: isExternalNodeDefault,
  },
  {
    topic: 'A critical check of a node',
    consul: "The checks of the node's services keep their status.",
    rollcall:
      "They are critical too. In `health/service`, the node's check has only its ID and status.",
    example: [
      registerExternal({
        Checks: [{ Name: 'disk' }, { Name: 'c', ServiceID: 'a', Status: 'passing' }],
      }),
      get('/v1/health/checks/web?filter=Status==passing'),
    ],
  },
  {
    topic: 'An instance without a port, beside one with a port',
    consul: 'It can pass.',
    rollcall: 'It is critical, so that clients do not call it.',
    example: [
      register(),
      register({ ID: 'web', Port: 0, Check: { TTL: '5m', Status: 'passing' } }),
      get('/v1/health/state/critical'),
    ],
  },
  {
    topic: '`matches` in a filter',
    consul: 'It applies a regular expression.',
    rollcall: 'It gets 400. Use `contains`.',
    example: [get('/v1/agent/services?filter=ID%20matches%20a')],
  },
  {
    topic: 'Blocking on `agent/service/ID`',
    consul: '`hash=` waits until the content hash changes.',
    rollcall: 'It gets 400. Use a blocking query on `health/service`.',
    example: [register(), get('/v1/agent/service/a?hash=0')],
  },
  {
    topic: 'Omitted fields',
    consul:
      'A service has `Proxy` and `Connect`, a node has indexes and `consul-network-segment`, a response has `X-Consul-Effective-Consistency`, and a 404 of `agent/health` has `X-Consul-Reason`.',
    rollcall: 'They are omitted.',
    example: [register(), GET_HEALTH],
    covers: isOmitted,
  },
  {
    topic: 'Additional fields in `/v1/agent`',
    consul:
      "A service has no `Datacenter`, and a check's indexes are 0. In `agent/health`, a check's `Type` and the fields of its `Definition` are empty.",
    rollcall:
      '`Datacenter` is set, as in later versions of Consul. Checks have the same fields as in the catalog.',
    example: [register(TTL_CHECK), get('/v1/agent/checks')],
    covers: isZeroInAgent,
  },
  {
    topic: 'Empty lists and maps',
    consul: 'Some are `null`.',
    rollcall: 'They are `[]` or `{}`.',
    example: [register(), GET_HEALTH],
    covers: ({ field, expected, found }) =>
      /(Meta|Tags|Checks)$/.test(field) &&
      expected === null &&
      [[], {}, { '(list)': true }].some((empty) => isDeepStrictEqual(found, empty)),
  },
  {
    topic: 'An unknown ID in `agent/health`',
    consul: 'The content type is JSON despite `format=text`.',
    rollcall: 'It is text.',
    example: [get('/v1/agent/health/service/id/a?format=text')],
    covers: isErrorFormat,
  },
];
