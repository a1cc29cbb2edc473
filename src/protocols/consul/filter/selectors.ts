/** The fields that a filter can select in each kind of response entry, with their types. */

export type Scalar = 'string' | 'integer' | 'boolean';

export type FieldType =
  | Scalar
  | { readonly kind: 'list' | 'map'; readonly element: FieldType }
  | { readonly kind: 'struct'; readonly fields: Readonly<Record<string, FieldType>> };

const struct = (fields: Record<string, FieldType>): FieldType => ({ kind: 'struct', fields });
const listOf = (element: FieldType): FieldType => ({ kind: 'list', element });
const mapOf = (element: FieldType): FieldType => ({ kind: 'map', element });

const TAGS = listOf('string');
const STRING_MAP = mapOf('string');
const WEIGHTS = struct({ Passing: 'integer', Warning: 'integer' });
const SERVICE_ADDRESSES = mapOf(struct({ Address: 'string', Port: 'integer' }));
// Rollcall has no service mesh, so these fields and `Kind` always have their zero values. Clients
// select them to exclude proxies.
const CONNECT = struct({ Native: 'boolean' });
const PROXY = struct({ DestinationServiceID: 'string', DestinationServiceName: 'string' });

const NODE_FIELDS = {
  ID: 'string',
  Node: 'string',
  Address: 'string',
  Datacenter: 'string',
  TaggedAddresses: STRING_MAP,
} as const;

export const NODE_SELECTORS = struct({ ...NODE_FIELDS, Meta: STRING_MAP });

export const SERVICE_SELECTORS = struct({
  Kind: 'string',
  ID: 'string',
  Service: 'string',
  Tags: TAGS,
  Meta: STRING_MAP,
  Address: 'string',
  TaggedAddresses: SERVICE_ADDRESSES,
  Port: 'integer',
  Weights: WEIGHTS,
  EnableTagOverride: 'boolean',
  Connect: CONNECT,
  Proxy: PROXY,
});

export const CHECK_SELECTORS = struct({
  Node: 'string',
  CheckID: 'string',
  Name: 'string',
  Status: 'string',
  Notes: 'string',
  Output: 'string',
  ServiceID: 'string',
  ServiceName: 'string',
  ServiceTags: TAGS,
  Type: 'string',
});

export const HEALTH_ENTRY_SELECTORS = struct({
  Node: NODE_SELECTORS,
  Service: SERVICE_SELECTORS,
  Checks: listOf(CHECK_SELECTORS),
});

export const CATALOG_ENTRY_SELECTORS = struct({
  ...NODE_FIELDS,
  NodeMeta: STRING_MAP,
  ServiceKind: 'string',
  ServiceID: 'string',
  ServiceName: 'string',
  ServiceTags: TAGS,
  ServiceMeta: STRING_MAP,
  ServiceAddress: 'string',
  ServiceTaggedAddresses: SERVICE_ADDRESSES,
  ServicePort: 'integer',
  ServiceWeights: WEIGHTS,
  ServiceEnableTagOverride: 'boolean',
  ServiceConnect: CONNECT,
  ServiceProxy: PROXY,
});
