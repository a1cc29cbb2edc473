/**
 * The field schema of every command kind. A command's encoder, decoder and validation are derived
 * from its entry here, as is the set of fields that get a namespace root prefix. Node writes, which
 * make up most of the log, have hand-written codecs instead (`codec/operation.ts`).
 */
import { RULE_KINDS } from '../model/access.js';
import type { CommandBody, CommandKind } from '../model/command.js';
import { REFUSAL_CODES } from '../model/errors.js';
import { SESSION_LABEL_BYTES_MAX, SETTINGS_BYTES_MAX } from '../model/limits.js';
import { fullName, fullNameProblem, fullPath, fullPathProblem } from '../model/namespace.js';
import type { Refused } from '../model/outcome.js';
import type { ByteReader, ByteWriter } from './byte-buffer.js';
import * as field from './fields.js';
import { RULE, RULE_NAME } from './rule.js';
import { layout } from './struct.js';

/** The fields of a rejected outcome, except for its `type` discriminant. */
export const REFUSED = {
  code: field.oneOf(...REFUSAL_CODES),
  position: {
    write: (writer, position) => writer.varint(position >= 0 ? position * 2 : -position * 2 - 1),
    read: (reader) => {
      const folded = reader.varint();
      return folded % 2 === 0 ? folded / 2 : -(folded + 1) / 2;
    },
  } satisfies field.Field<number>,
  detail: field.text(Number.MAX_SAFE_INTEGER),
};
const REFUSAL = layout<Omit<Refused, 'type'>>(REFUSED);

const { ACL, COUNT, FLAG, NAME, PATH, TEXT, VERSION } = field;
const SERVICE = { ...NAME };
/**
 * An already qualified path, for commands that the leader proposes itself. No namespace root is
 * added to it.
 */
const FULL_PATH = { ...PATH, problem: fullPathProblem };
const FULL_SERVICE = { ...NAME, problem: fullNameProblem };

/**
 * The field types that are scoped to a namespace, each with the function that prefixes it with the
 * namespace root.
 */
const PLACED = new Map<unknown, (root: string, value: string) => string>([
  [PATH, fullPath],
  [SERVICE, fullName],
]);

type NodeKind = 'create' | 'set' | 'delete' | 'transact';
export type NodeCommand = Extract<CommandBody, { readonly kind: NodeKind }>;
export type OtherCommand = Exclude<CommandBody, NodeCommand>;

/** The field codecs of a command body. Branded revisions and ids are encoded as plain numbers. */
type Fields<Body> = {
  readonly [Name in Exclude<keyof Body, 'kind'>]: field.Field<
    Body[Name] extends number ? number : Body[Name]
  >;
};
type Table = {
  readonly [Kind in OtherCommand['kind']]: Fields<Extract<CommandBody, { readonly kind: Kind }>>;
};

/**
 * Append only: the position of a command kind is its numeric code in the log, and its fields are
 * encoded in the listed order.
 */
const FIELDS: Table = {
  openSession: {
    secretHash: field.SECRET_HASH,
    timeoutMs: field.TIMEOUT,
    graceMs: field.GRACE,
    label: field.text(SESSION_LABEL_BYTES_MAX),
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
    data: field.data(),
  },
  updateInstance: { service: SERVICE, id: NAME, incarnation: COUNT, data: field.data() },
  deregister: { service: SERVICE, id: NAME, incarnation: COUNT, actor: TEXT, reason: TEXT },
  setOverride: {
    service: SERVICE,
    id: NAME,
    action: field.oneOf('drain', 'deregister', 'lift'),
    actor: TEXT,
    reason: TEXT,
    until: COUNT,
  },
  deleteTree: { path: PATH, by: field.BY },
  setAcl: { path: PATH, version: VERSION, acl: ACL },
  setQuota: { path: PATH, limits: field.LIMITS, actor: TEXT, reason: TEXT },
  reap: { path: FULL_PATH, createRevision: COUNT, modifyRevision: COUNT, createCount: COUNT },
  revokeSession: { session: COUNT, actor: TEXT, reason: TEXT },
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
  setRule: { name: RULE_NAME, rule: RULE, actor: TEXT, reason: TEXT },
  removeRule: { what: field.oneOf(...RULE_KINDS), name: TEXT, actor: TEXT, reason: TEXT },
  createNamespace: { name: field.NAMESPACE, actor: TEXT, reason: TEXT },
  removeNamespace: { name: field.NAMESPACE, recursive: FLAG, actor: TEXT, reason: TEXT },
  refuse: {
    bodyHash: COUNT,
    refusal: {
      write: REFUSAL.write,
      read: (reader) => ({ type: 'refused', ...REFUSAL.read(reader) }),
    },
  },
  reviewSession: { session: COUNT },
  forget: { path: PATH, value: COUNT, actor: TEXT, reason: TEXT },
  updateSuspect: { path: FULL_PATH, revision: COUNT, action: field.oneOf('list', 'unlist', 'end') },
  dropSuspects: { service: SERVICE, actor: TEXT, reason: TEXT },
  reportTimeout: { service: SERVICE, id: NAME, timeoutMs: field.TIMEOUT },
};

export const COMMAND_KINDS: readonly CommandKind[] = [
  'create',
  'set',
  'delete',
  'transact',
  ...(Object.keys(FIELDS) as OtherCommand['kind'][]),
];

interface Named extends field.Field<unknown> {
  readonly name: string;
  readonly place: ((root: string, value: string) => string) | undefined;
}
type Values = Readonly<Record<string, unknown>>;

const fieldsOf = new Map(
  Object.entries(FIELDS).map(([kind, fields]) => {
    const named = Object.entries(fields as Readonly<Record<string, field.Field<unknown>>>).map(
      ([name, each]): Named => ({ ...each, name, place: PLACED.get(each) }),
    );
    return [kind, named];
  }),
);

export function writeFields(body: OtherCommand, writer: ByteWriter): void {
  const values = body as unknown as Values;
  for (const each of fieldsOf.get(body.kind)!) each.write(writer, values[each.name]);
}

export function readFields(kind: OtherCommand['kind'], reader: ByteReader): OtherCommand {
  const body: Record<string, unknown> = { kind };
  for (const each of fieldsOf.get(kind)!) body[each.name] = each.read(reader);
  return body as unknown as OtherCommand;
}

export function fieldsProblem(body: OtherCommand): string | undefined {
  const values = body as unknown as Values;
  for (const { name, problem } of fieldsOf.get(body.kind)!) {
    const found = problem?.(values[name], name, body as never);
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * Returns the command with its paths and service names prefixed by the namespace root
 * (`model/namespace.ts`).
 */
export function placedFields(body: OtherCommand, root: string): OtherCommand {
  const values: Record<string, unknown> = { ...body };
  for (const { name, place } of fieldsOf.get(body.kind)!)
    if (place !== undefined) values[name] = place(root, values[name] as string);
  return values as unknown as OtherCommand;
}
