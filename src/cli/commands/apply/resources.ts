/** The resources that `rollcall apply` manages: their file format and their validation. Pure. */

import * as v from 'valibot';
import { validateSpec } from '../../../common/catalog/registration-spec.js';
import { WEIGHT_MAX } from '../../../common/codec/instance.js';
import { validateInstanceUrl } from '../../../common/codec/instance-address.js';
import { validateRule, validateRuleName } from '../../../common/codec/rbac-rule.js';
import { validateSettings } from '../../../common/codec/service-settings.js';
import { isJsonObject } from '../../../common/codec/untrusted-json.js';
import type { IssuerFields, Rule } from '../../../common/model/access.js';
import { isHostEntry } from '../../../common/model/host-checks.js';
import { FIELD_DEFAULTS, type InstanceSpec } from '../../../common/model/instance.js';
import {
  DEFAULT_NAMESPACE,
  toNamespaceRoot,
  validateNamespaceName,
} from '../../../common/model/namespace.js';
import { compareNames, validateName, validatePath } from '../../../common/model/path.js';
import { getCopyRegion } from '../../../common/model/regions.js';
import type { ServiceSettings } from '../../../common/model/settings.js';
import { integerSchema, toChoice } from '../../../common/yaml/values.js';
import { parseLocalTokenName } from '../../../server/state/commands/rbac-rules.js';

const TEXT = v.string('must be text, not a list or a map');
const LOWERCASE_TEXT = v.pipe(TEXT, v.toLowerCase());
const COUNT = integer(0);

function integer(min: number, max = Number.MAX_SAFE_INTEGER) {
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  return integerSchema(min, max, ({ received }) => `must be an integer ${range}, not ${received}`);
}

export const STORAGE_QUOTA_NAME = 'cluster';

function resource<Kind extends string, Entries extends v.ObjectEntries>(
  kind: Kind,
  nameDescription: string,
  entries: Entries,
) {
  const name = v.pipe(TEXT, v.description(nameDescription));
  return v.strictObject({ kind: v.literal(kind), namespace: v.optional(TEXT), name, ...entries });
}

/** One YAML document. A kind refers only to those before it. */
export const RESOURCE = v.variant('kind', [
  resource('StorageQuota', `Always "${STORAGE_QUOTA_NAME}".`, {
    bytes: integer(1),
  }),
  resource('Namespace', 'The name of the namespace.', {}),
  resource('Issuer', 'NAME in the identity jwt:NAME:SUBJECT.', {
    issuer: TEXT,
    audience: TEXT,
    keys: v.optional(TEXT, ''),
    'username-claim': v.optional(TEXT, ''),
    'groups-claim': v.optional(TEXT, ''),
    'sign-in-scopes': v.optional(TEXT, ''),
    'sign-in-prompt': v.optional(TEXT, ''),
  }),
  resource('Role', 'The name of the role.', { grants: v.array(TEXT) }),
  resource('RoleBinding', 'An identity, such as cert:ann or ip:10.0.0.0/8.', {
    roles: v.array(TEXT),
  }),
  resource('Quota', 'The path of a subtree.', {
    nodes: v.optional(COUNT, 0),
    bytes: v.optional(COUNT, 0),
  }),
  resource('Service', 'The name of the service.', {
    policy: v.optional(LOWERCASE_TEXT, ''),
    'minimum-healthy': v.optional(COUNT, 0),
    fields: v.optional(v.record(v.string(), TEXT), {}),
  }),
  resource('Instance', 'SERVICE/ID of a static instance.', {
    address: TEXT,
    port: COUNT,
    protocol: v.optional(
      v.pipe(LOWERCASE_TEXT, v.nonEmpty('must not be empty')),
      FIELD_DEFAULTS.protocol,
    ),
    'base-path': v.optional(TEXT, ''),
    weight: v.optional(integer(0, WEIGHT_MAX), FIELD_DEFAULTS.weight),
    zone: v.optional(TEXT, ''),
    host: v.optional(TEXT, ''),
    tags: v.optional(v.record(v.string(), TEXT), {}),
    'named-ports': v.optional(v.record(v.string(), COUNT), {}),
  }),
]);

export type Resource = v.InferOutput<typeof RESOURCE> & { readonly namespace: string };
export type ResourceOf<Kind> = Extract<Resource, { kind: Kind }>;

const KINDS = RESOURCE.options.map(({ entries }) => entries.kind.literal);

/** Parses a document, whose kind may have any letter case. */
export function parseResource(document: unknown) {
  const input = isJsonObject(document)
    ? { ...document, kind: toChoice(document.kind, KINDS) }
    : document;
  return v.safeParse(RESOURCE, input);
}

export function getResourceKey({
  kind,
  namespace,
  name,
}: Pick<Resource, 'kind' | 'namespace' | 'name'>): string {
  return `${kind} ${namespace} ${name}`;
}

export type ResourcesByKey = ReadonlyMap<string, Resource>;

export function indexResources(items: readonly Resource[]): ResourcesByKey {
  return new Map(items.map((item) => [getResourceKey(item), item]));
}

export function describeResource({ kind, namespace, name }: Resource): string {
  return `${kind} ${name}${namespace === DEFAULT_NAMESPACE ? '' : ` in ${namespace}`}`;
}

export function compareResources(a: Resource, b: Resource): number {
  return (
    KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) ||
    compareNames(getResourceKey(a), getResourceKey(b))
  );
}

/** Returns the document of a resource without defaults and in a fixed order, so that equal ones are identical. */
export function toDocument(item: Resource): Record<string, unknown> {
  const { entries } = RESOURCE.options[KINDS.indexOf(item.kind)]!;
  const document: Record<string, unknown> = {};
  for (const [key, schema] of Object.entries(entries)) {
    const value = sortValue(Reflect.get(item, key));
    const fallback = key === 'namespace' ? DEFAULT_NAMESPACE : v.getDefault(schema);
    if (JSON.stringify(value) !== JSON.stringify(fallback)) document[key] = value;
  }
  return document;
}

function sortValue(value: unknown): unknown {
  if (Array.isArray(value)) return value.toSorted();
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => compareNames(a, b)));
}

/** Returns whether a resource has only defaults, which the cluster stores as no resource at all. */
export function isUnset(item: Resource): boolean {
  const { kind, namespace: _, name, ...values } = toDocument(item);
  return kind === 'Namespace' ? name === DEFAULT_NAMESPACE : Object.keys(values).length === 0;
}

export function toRule(
  item: Resource,
): Extract<Rule, { kind: 'role' | 'holder' | 'issuer' }> | undefined {
  if (item.kind === 'Role') return { kind: 'role', grants: item.grants };
  if (item.kind === 'RoleBinding') return { kind: 'holder', roles: item.roles };
  if (item.kind !== 'Issuer') return undefined;
  return { kind: 'issuer', ...toIssuerFields(item), keysRevision: 0 };
}

export function toIssuerFields(item: ResourceOf<'Issuer'>): IssuerFields {
  return {
    issuer: item.issuer,
    audience: item.audience,
    keys: item.keys,
    usernameClaim: item['username-claim'],
    groupsClaim: item['groups-claim'],
    signInScopes: item['sign-in-scopes'],
    signInPrompt: item['sign-in-prompt'],
  };
}

export function toSettings(item: ResourceOf<'Service'>): ServiceSettings {
  return { policy: item.policy, minimumHealthy: item['minimum-healthy'], fields: item.fields };
}

export function fromSettings(
  { namespace, name }: Pick<Resource, 'namespace' | 'name'>,
  { policy, minimumHealthy, fields }: ServiceSettings,
): ResourceOf<'Service'> {
  return { kind: 'Service', namespace, name, policy, 'minimum-healthy': minimumHealthy, fields };
}

export function fromInstance(namespace: string, spec: InstanceSpec): ResourceOf<'Instance'> {
  const { service, id, address, port, protocol, basePath, weight, zone, host, tags, ports } = spec;
  const fields = { address, port, protocol, 'base-path': basePath, weight, zone, host, tags };
  return { kind: 'Instance', namespace, name: `${service}/${id}`, ...fields, 'named-ports': ports };
}

/** Returns the service of an instance as members name it, such as "web" or "staging/web". */
export function getServiceKey(item: ResourceOf<'Instance'>): string {
  const { service } = toInstanceFields(item);
  return item.namespace === DEFAULT_NAMESPACE ? service : `${item.namespace}/${service}`;
}

export function toInstanceFields(item: ResourceOf<'Instance'>) {
  const {
    kind: _,
    namespace: __,
    name,
    'base-path': basePath,
    'named-ports': ports,
    ...fields
  } = item;
  const [service = '', id = ''] = name.split('/');
  return { service, id, basePath, ports, ...fields };
}

/** Returns why a role binding cannot be in a file, if so. */
export function validateBindingName(namespace: string, name: string): string | undefined {
  if (name.startsWith('digest:'))
    return 'a digest identity contains a password hash: use `rollcall access grant`';
  if (parseLocalTokenName(name, toNamespaceRoot(namespace)) === undefined) return undefined;
  return 'the roles of a token are stored with its secret: use `rollcall access token`';
}

/** Applies the members' own checks in advance, so that an invalid file changes nothing. */
export function validateResource(item: Resource): string | undefined {
  const { kind, namespace, name } = item;
  if (namespace !== DEFAULT_NAMESPACE && (kind === 'Namespace' || kind === 'Issuer'))
    return `it applies to the whole cluster, and cannot be in the namespace ${namespace}`;
  if (kind === 'Namespace')
    return name === DEFAULT_NAMESPACE ? undefined : validateNamespaceName(name);
  if (kind === 'StorageQuota')
    return name === STORAGE_QUOTA_NAME && namespace === DEFAULT_NAMESPACE
      ? undefined
      : `it applies to the whole cluster: name it "${STORAGE_QUOTA_NAME}", in the default namespace`;
  if (kind === 'Quota') return validatePath(name);
  if (kind === 'Service') return validateName(name) ?? validateSettings(toSettings(item));
  if (kind === 'Instance') {
    if (name.split('/').length !== 2) return 'the name must be SERVICE/ID';
    const spec = { ...toInstanceFields(item), state: 'UP', registeredAt: 0 } as const;
    if (isHostEntry(spec))
      return `the service "${spec.service}" is reserved for the checks of hosts: choose another name`;
    if (getCopyRegion(spec.id) !== undefined)
      return 'IDs of the form @REGION:ID are reserved for copies from other regions';
    return (
      validateName(spec.service) ??
      validateName(spec.id) ??
      validateInstanceUrl(spec) ??
      validateSpec(spec, false)
    );
  }
  if (kind === 'Role' && name === 'admin') return 'the admin role cannot be changed';
  const rule = toRule(item)!;
  const bindingError = kind === 'RoleBinding' ? validateBindingName(namespace, name) : undefined;
  return bindingError ?? validateRuleName(rule.kind, name) ?? validateRule(rule);
}
