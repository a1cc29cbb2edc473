/**
 * The field schema of every command kind. A command's encoder, decoder and validation are derived
 * from its entry here, as is the set of fields that get a namespace root prefix. Node writes, which
 * make up most of the log, have hand-written codecs instead (`codec/node-operations.ts`).
 */

import { RULE_KINDS } from '../model/access.js';
import type {
  CommandBody,
  CommandKind,
  ConnectionFence,
  FirstRegistration,
  Register,
} from '../model/command.js';
import type { RejectedOutcome } from '../model/command-outcome.js';
import { REJECTION_CODES } from '../model/errors.js';
import { SESSION_LABEL_BYTES_MAX } from '../model/limits.js';
import {
  qualifyName,
  qualifyPath,
  validateQualifiedName,
  validateQualifiedPath,
} from '../model/namespace.js';
import type { ByteReader, ByteWriter } from './byte-buffer.js';
import * as field from './command-field-codecs.js';
import { MARKED_DELEGATOR } from './delegator.js';
import { AGENT_ID, AGENT_REPORT, HOST_NAME } from './host-row.js';
import {
  CHECK_ID,
  CHECK_RESULT,
  CHECK_SPEC,
  EXTENSION_SPEC,
  HEALTH_SPEC,
  HOST,
  MARKER,
  PROBE_SOURCE,
} from './instance-extension.js';
import { LOCK_SESSION_SPEC } from './key-locks.js';
import { RELEASE_BYTES_MAX, SETTINGS_BYTES_MAX } from './limits.js';
import { EXPECTED_ROLES, RULE, RULE_NAME } from './rbac-rule.js';
import { IMPORT_UPDATES, LINK_ENDPOINTS, LINK_SERVICES, REGION } from './regions.js';
import { optional, structCodec, trailing } from './struct-codec.js';

/** The fields of a rejected outcome, except for its `type` discriminant. */
export const REJECTION_FIELDS = {
  code: field.oneOf(...REJECTION_CODES),
  position: {
    write: (writer, position) => writer.varint(position >= 0 ? position * 2 : -position * 2 - 1),
    read: (reader) => {
      const zigzag = reader.varint();
      return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
    },
  } satisfies field.Field<number>,
  detail: field.text(Number.MAX_SAFE_INTEGER),
};
const REJECTION_SCHEMA = structCodec<Omit<RejectedOutcome, 'type'>>(REJECTION_FIELDS);

const { ACL, COUNT, FLAG, NAME, PATH, TEXT, VERSION } = field;
const SERVICE = { ...NAME };
/**
 * Codec for a path that already includes its namespace prefix, so no prefix is added. It is used by
 * the commands that the leader proposes itself.
 */
const FULL_PATH = { ...PATH, validate: validateQualifiedPath };
const FULL_SERVICE = { ...NAME, validate: validateQualifiedName };
const REGISTRATION = { service: SERVICE, id: NAME, incarnation: COUNT };
/** An instance ID in a precondition. It is empty if no instance is expected. */
const EXPECTED_ID: field.Field<string | undefined> = {
  ...trailing(NAME),
  validate: (id, ...context) => (id ? NAME.validate?.(id, ...context) : undefined),
};
/** The registration in a command that opens a session. It is encoded like a command of its own. */
const FIRST_REGISTRATION: field.Field<FirstRegistration | undefined> = {
  ...trailing(
    structCodec<FirstRegistration>({
      fence: structCodec<ConnectionFence>({ revision: COUNT, time: COUNT }),
      body: {
        write: (writer, body) => writeFields(body, writer),
        read: (reader) => readFields('register', reader) as Register,
      },
    }),
  ),
  validate: (registration) => registration && validateFields(registration.body),
};

/**
 * The field types that are scoped to a namespace, each with the function that prefixes it with the
 * namespace root.
 */
const NAMESPACE_QUALIFIERS = new Map<unknown, (root: string, value: string) => string>([
  [PATH, qualifyPath],
  [SERVICE, qualifyName],
]);

type NodeCommandKind = 'create' | 'set' | 'delete' | 'transact';
export type NodeCommand = Extract<CommandBody, { readonly kind: NodeCommandKind }>;
export type OtherCommand = Exclude<CommandBody, NodeCommand>;

/** The field codecs of a command body. Branded revisions and ids are encoded as plain numbers. */
type Fields<Body> = {
  readonly [Name in Exclude<keyof Body, 'kind'>]: field.Field<
    Body[Name] extends number ? number : Body[Name]
  >;
};
type CommandSchemas = {
  readonly [Kind in OtherCommand['kind']]: Fields<Extract<CommandBody, { readonly kind: Kind }>>;
};

/**
 * The field schema of each command kind. Only append to this table: the position of a command kind
 * is its numeric code in the log, and its fields are encoded in the listed order.
 */
const COMMAND_SCHEMAS: CommandSchemas = {
  openSession: {
    secretHash: field.SECRET_HASH,
    delegator: MARKED_DELEGATOR,
    timeoutMs: field.TIMEOUT,
    graceMs: field.GRACE,
    label: field.text(SESSION_LABEL_BYTES_MAX),
    registration: FIRST_REGISTRATION,
  },
  attachSession: { session: COUNT, secretHash: field.SECRET_HASH },
  closeSession: {},
  detachSession: { session: COUNT, epoch: COUNT, term: COUNT },
  expireSession: {
    session: COUNT,
    epoch: COUNT,
    lastRevision: COUNT,
    term: COUNT,
    cause: field.oneOf('expiry', 'grace'),
    suspects: field.oneOf('none', 'listed', 'unlisted'),
  },
  skip: {},
  register: {
    service: SERVICE,
    id: NAME,
    address: field.ADDRESS,
    port: field.PORT,
    isStatic: FLAG,
    takeover: FLAG,
    condition: field.optionalOneOf('ifFree', 'unlessLive'),
    data: field.data(),
    extension: EXTENSION_SPEC,
  },
  updateInstance: {
    service: SERVICE,
    id: NAME,
    incarnation: COUNT,
    revision: optional(COUNT),
    data: field.data(),
    extension: HEALTH_SPEC,
  },
  deregister: { service: SERVICE, id: NAME, incarnation: COUNT, actor: TEXT, reason: TEXT },
  setOverride: {
    service: SERVICE,
    id: NAME,
    action: field.oneOf('drain', 'block', 'lift'),
    actor: TEXT,
    reason: TEXT,
    until: COUNT,
    force: MARKER,
    overrideRevision: trailing(COUNT),
  },
  deleteTree: { path: PATH, by: field.AUDIT_INFO },
  setAcl: { path: PATH, version: VERSION, acl: ACL },
  setQuota: { path: PATH, limits: field.QUOTA_LIMITS, actor: TEXT, reason: TEXT },
  reap: { path: FULL_PATH, createRevision: COUNT, modifyRevision: COUNT, createCount: COUNT },
  revokeSession: { session: COUNT, actor: TEXT, reason: TEXT, nodesRevision: trailing(COUNT) },
  expireOverride: { service: FULL_SERVICE, id: NAME, revision: COUNT },
  setSettings: {
    service: SERVICE,
    version: VERSION,
    data: field.data(SETTINGS_BYTES_MAX, 'settings'),
    actor: TEXT,
    reason: TEXT,
  },
  markDigest: {},
  raiseVersion: { version: COUNT },
  upgrade: { version: COUNT, isAuto: FLAG, actor: TEXT, reason: TEXT },
  setRule: {
    name: RULE_NAME,
    rule: RULE,
    actor: TEXT,
    reason: TEXT,
    expectedRoles: EXPECTED_ROLES,
  },
  removeRule: { ruleKind: field.oneOf(...RULE_KINDS), name: TEXT, actor: TEXT, reason: TEXT },
  createNamespace: { name: field.NAMESPACE, actor: TEXT, reason: TEXT },
  removeNamespace: { name: field.NAMESPACE, recursive: FLAG, actor: TEXT, reason: TEXT },
  refuse: {
    bodyHash: COUNT,
    rejection: {
      write: REJECTION_SCHEMA.write,
      read: (reader) => ({ type: 'refused', ...REJECTION_SCHEMA.read(reader) }),
    },
  },
  reviewSession: { session: COUNT },
  forget: { path: PATH, value: COUNT, actor: TEXT, reason: TEXT },
  updateSuspect: { path: FULL_PATH, revision: COUNT, action: field.oneOf('list', 'unlist', 'end') },
  dropSuspects: { service: SERVICE, actor: TEXT, reason: TEXT },
  putCheck: { ...REGISTRATION, check: CHECK_SPEC },
  removeCheck: { ...REGISTRATION, checkId: CHECK_ID },
  reportCheck: { ...REGISTRATION, checkId: CHECK_ID, result: CHECK_RESULT, source: PROBE_SOURCE },
  setMaintenance: { ...REGISTRATION, isEnabled: FLAG, reason: TEXT },
  setHostMaintenance: { host: HOST, isEnabled: FLAG, reason: TEXT },
  expireCheck: {
    path: FULL_PATH,
    checkId: CHECK_ID,
    revision: COUNT,
    term: COUNT,
    action: field.oneOf('timeout', 'deregister'),
  },
  reviewInstance: { path: FULL_PATH },
  promote: { service: SERVICE, id: NAME, actor: TEXT, reason: TEXT, expectedPrimary: EXPECTED_ID },
  resetPrimary: { service: SERVICE, actor: TEXT, reason: TEXT },
  cancel: {},
  announceHost: { host: HOST_NAME, agentId: AGENT_ID, address: field.ADDRESS, ...AGENT_REPORT },
  drainHost: {
    host: HOST_NAME,
    actor: TEXT,
    reason: TEXT,
    until: COUNT,
    force: FLAG,
    overrideRevision: trailing(COUNT),
  },
  undrainHost: { host: HOST_NAME, actor: TEXT, reason: TEXT, overrideRevision: trailing(COUNT) },
  removeHost: { host: HOST_NAME, actor: TEXT, reason: TEXT, overrideRevision: trailing(COUNT) },
  expireHost: { root: FULL_PATH, host: HOST_NAME },
  updateRelease: {
    service: FULL_SERVICE,
    revision: COUNT,
    data: field.data(RELEASE_BYTES_MAX, 'release state'),
  },
  openLockSession: { ...LOCK_SESSION_SPEC, timeoutMs: COUNT },
  renewLockSession: { uuid: TEXT },
  closeLockSession: { uuid: TEXT },
  nameRegion: { region: REGION },
  addRegion: {
    region: REGION,
    endpoints: LINK_ENDPOINTS,
    services: LINK_SERVICES,
    actor: TEXT,
    reason: TEXT,
  },
  removeRegion: { region: REGION, actor: TEXT, reason: TEXT },
  updateImports: {
    region: REGION,
    term: COUNT,
    revision: COUNT,
    clusterId: TEXT,
    updates: IMPORT_UPDATES,
  },
  setStorageQuota: { limitBytes: COUNT, actor: TEXT, reason: TEXT },
  setStorageCapacity: { capacityBytes: COUNT },
  setRelease: {
    service: SERVICE,
    revision: COUNT,
    data: field.data(RELEASE_BYTES_MAX, 'release state'),
    actor: TEXT,
    reason: TEXT,
  },
};

export const COMMAND_KINDS: readonly CommandKind[] = [
  'create',
  'set',
  'delete',
  'transact',
  ...(Object.keys(COMMAND_SCHEMAS) as OtherCommand['kind'][]),
];

interface NamedField extends field.Field<unknown> {
  readonly name: string;
  readonly qualify: ((root: string, value: string) => string) | undefined;
}
type Values = Readonly<Record<string, unknown>>;

const fieldsByKind = new Map(
  Object.entries(COMMAND_SCHEMAS).map(([kind, fields]) => {
    const namedFields = Object.entries(
      fields as Readonly<Record<string, field.Field<unknown>>>,
    ).map(
      ([name, fieldCodec]): NamedField => ({
        ...fieldCodec,
        name,
        qualify: NAMESPACE_QUALIFIERS.get(fieldCodec),
      }),
    );
    return [kind, namedFields];
  }),
);

export function writeFields(body: OtherCommand, writer: ByteWriter): void {
  const values = body as unknown as Values;
  for (const fieldCodec of fieldsByKind.get(body.kind)!)
    fieldCodec.write(writer, values[fieldCodec.name]);
}

export function readFields(kind: OtherCommand['kind'], reader: ByteReader): OtherCommand {
  const body: Record<string, unknown> = { kind };
  for (const { name, read } of fieldsByKind.get(kind)!) {
    const value = read(reader);
    if (value !== undefined) body[name] = value;
  }
  return body as unknown as OtherCommand;
}

export function validateFields(body: OtherCommand): string | undefined {
  const values = body as unknown as Values;
  for (const { name, validate } of fieldsByKind.get(body.kind)!) {
    const validationError = validate?.(values[name], name, body as never);
    if (validationError !== undefined) return validationError;
  }
  return undefined;
}

/**
 * Returns the command with its paths and service names prefixed by the namespace root
 * (`model/namespace.ts`).
 */
export function qualifyFields(body: OtherCommand, root: string): OtherCommand {
  const values: Record<string, unknown> = { ...body };
  for (const { name, qualify } of fieldsByKind.get(body.kind)!)
    if (qualify !== undefined) values[name] = qualify(root, values[name] as string);
  return values as unknown as OtherCommand;
}
