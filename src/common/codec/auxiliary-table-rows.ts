/**
 * Codecs for the checkpoint rows of the state machine's auxiliary tables: operator overrides,
 * quotas, departures (deregistration records), audit entries, access rules, suspects, instance
 * extensions, hosts and their maintenance mode. Each key starts with a table id byte. Numbers in
 * keys are big-endian, so that rows sort in creation order.
 */

import { type NamedRule, RULE_KINDS } from '../model/access.js';
import {
  AUDIT_ACTIONS,
  type AuditEntry,
  type Departure,
  type DepartureReason,
} from '../model/audit-records.js';
import { asMemberId, type Revision } from '../model/id-types.js';
import type { LeaveReason, SuspectSource } from '../model/instance.js';
import type { InstanceExtension } from '../model/instance-extension.js';
import { AUDIT_CHANGES_BYTES_MAX, TEXT_BYTES_MAX } from '../model/limits.js';
import { validateQualifiedName, validateQualifiedPath } from '../model/namespace.js';
import type { AclEntry, InstanceOverride, Override, QuotaLimits } from '../model/node.js';
import { validateName } from '../model/path.js';
import type { StorageQuota } from '../model/storage-quota.js';
import type { ByteReader, ByteWriter } from './byte-buffer.js';
import { readMemberId, writeMemberId } from './command.js';
import {
  ACL,
  COUNT,
  data,
  type Field,
  FLAG,
  IDENTITIES,
  oneOf,
  QUOTA_LIMITS,
  TEXT,
  text,
} from './command-field-codecs.js';
import { HOST_NAME, HOST_ROW_KEY, HOST_ROW_VALUE, type HostRow } from './host-row.js';
import { isInstanceOrCopyPath } from './instance.js';
import { EXTENSION, HOST } from './instance-extension.js';
import { KEY_VALUE, type KeyRow, LOCK_SESSION_VALUE, type LockSessionRow } from './key-locks.js';
import { RULE } from './rbac-rule.js';
import {
  type ImportRow,
  REGION_ROW_CODECS,
  type RegionLinkRow,
  type RegionNameRow,
} from './regions.js';
import { listOf, optional, structCodec, trailing } from './struct-codec.js';

/**
 * Maximum size of an audit actor: the operator's declared name plus the authenticated identity, as
 * in "ann as cert:ann".
 */
const AUDIT_ACTOR_BYTES_MAX = 2 * TEXT_BYTES_MAX + ' as '.length;

const TWO_32 = 0x1_0000_0000;

export interface OverrideRow extends InstanceOverride {
  readonly table: 'override';
}

/** A stored quota. Its usage is recomputed from the nodes rather than stored. */
export interface QuotaRow {
  readonly table: 'quota';
  readonly path: string;
  readonly limits: QuotaLimits;
}

export interface DepartureRow extends Departure {
  readonly table: 'departure';
  /**
   * Zero-based position of this record among the instances that were deregistered at the same
   * revision.
   */
  readonly ordinal: number;
}

export interface AuditRow extends AuditEntry {
  readonly table: 'audit';
}

export interface RuleRow extends NamedRule {
  readonly table: 'rule';
}

/**
 * The checkpoint row of a suspect: an instance that timed out but may still be alive
 * (`state/suspect-instances.ts`).
 */
export interface SuspectRow {
  readonly table: 'suspect';
  readonly path: string;
  readonly source: SuspectSource;
  /** The revision at which the instance's timeout was recorded. */
  readonly revision: Revision;
  /** The time at which the instance timed out, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  /**
   * The length of the session or health probe timeout that the instance exceeded, in milliseconds.
   */
  readonly timeoutMs: number;
  /** The revision at which the instance was last registered. */
  readonly claimRevision: Revision;
  /** The data of the instance's node before the instance timed out. */
  readonly data: Uint8Array;
  /** The ACL of the instance's node before the instance timed out. */
  readonly acl: readonly AclEntry[];
  /** The identities of the session that owned the instance. */
  readonly identities: readonly string[];
  /** The extension of an instance that may have no node, which it gets back with its node. */
  readonly extension?: InstanceExtension;
}

export interface ExtensionRow {
  readonly table: 'extension';
  readonly path: string;
  readonly extension: InstanceExtension;
}

export interface HostMaintenanceRow {
  readonly table: 'hostMaintenance';
  /** The root of the host's namespace. */
  readonly root: string;
  readonly host: string;
  /** The author's authenticated identity, or an empty string. Each has its own row for a host. */
  readonly owner: string;
  readonly reason: string;
  /** The services that it covers, in the form of `HostDrain.services`. */
  readonly services: readonly string[];
  /** The identities of the author, whose permissions limit the instances that are covered. */
  readonly identities: readonly string[];
}

export interface PrimaryRow {
  readonly table: 'primary';
  /** The path of the service. */
  readonly path: string;
  /** The ID of the primary, or empty if an operator has to choose one. */
  readonly id: string;
}

export interface FormerPrimariesRow {
  readonly table: 'formerPrimaries';
  /** The path of the service. */
  readonly path: string;
  /** The ID that last had the role, while no instance has it. */
  readonly lastHolder: string | undefined;
  /** The IDs that had the role when another instance gained the tag, oldest first. */
  readonly superseded: readonly string[];
}

/** The latest registration of an ID that has ended or has dropped the primary tag. */
export interface PastRegistration {
  readonly id: string;
  /** The registration time in Unix milliseconds, which identifies the process. */
  readonly registeredAt: number;
  /** Whether the process had the tag at any time. */
  readonly hadTag: boolean;
}

export interface TagHistoryRow {
  readonly table: 'tagHistory';
  /** The path of the service. */
  readonly path: string;
  /** The revision of the row's last change. */
  readonly revision: Revision;
  readonly registrations: readonly PastRegistration[];
}

/**
 * The log time, in Unix milliseconds, of the first command after the last restore or recovery. It
 * is 0 until that command.
 */
export interface EpochStartRow {
  readonly table: 'epochStart';
  readonly time: number;
}

export interface StorageQuotaRow extends StorageQuota {
  readonly table: 'storageQuota';
}

export type RecordRow =
  | StorageQuotaRow
  | OverrideRow
  | QuotaRow
  | DepartureRow
  | AuditRow
  | RuleRow
  | PrimaryRow
  | FormerPrimariesRow
  | TagHistoryRow
  | EpochStartRow
  | SuspectRow
  | ExtensionRow
  | HostMaintenanceRow
  | HostRow
  | LockSessionRow
  | KeyRow
  | RegionNameRow
  | RegionLinkRow
  | ImportRow;

/**
 * The reasons why an instance left the catalog. A reason is encoded by its index, so only append to
 * this list.
 */
const REASONS: readonly DepartureReason[] = [
  'closed',
  'disconnected',
  'expired',
  'deregistered',
  'revoked',
  'restored',
  'replaced',
] satisfies readonly (LeaveReason | 'replaced')[];

const ANY_TEXT = text(Number.MAX_SAFE_INTEGER);

export const OVERRIDE = structCodec<Override>({
  action: oneOf('drain', 'block'),
  actor: TEXT,
  reason: TEXT,
  until: COUNT,
  revision: COUNT,
  host: optional(HOST_NAME),
});

/** A big-endian number for keys, so that byte order equals numeric order. */
const SORTABLE_NUMBER: Field<number> = {
  write: (writer, value) => writeBigEndian(value, writer),
  read: readBigEndian,
};

/** The codec for either the key or the value of a row. */
interface RowPartCodec<Row> {
  readonly write: (writer: ByteWriter, row: Row) => void;
  readonly read: (reader: ByteReader) => Partial<Row>;
}

const PATH_KEY: RowPartCodec<{ readonly path: string }> = {
  write: (writer, { path }) => writer.rawText(path),
  read: (reader) => ({ path: reader.rawText(reader.remaining) }),
};

const ROW_CODECS: {
  readonly [Table in RecordRow['table']]: readonly [
    key: RowPartCodec<Extract<RecordRow, { readonly table: Table }>>,
    value: RowPartCodec<Extract<RecordRow, { readonly table: Table }>>,
  ];
} = {
  override: [
    structCodec<Pick<OverrideRow, 'service' | 'id'>>({ service: ANY_TEXT, id: ANY_TEXT }),
    structCodec<Pick<OverrideRow, 'override'>>({ override: OVERRIDE }),
  ],
  quota: [PATH_KEY, structCodec<Pick<QuotaRow, 'limits'>>({ limits: QUOTA_LIMITS })],
  departure: [
    structCodec<Pick<DepartureRow, 'revision' | 'ordinal'>>({
      revision: SORTABLE_NUMBER,
      ordinal: SORTABLE_NUMBER,
    }),
    structCodec<Omit<Departure, 'revision'>>({
      service: ANY_TEXT,
      id: ANY_TEXT,
      time: COUNT,
      reason: oneOf(...REASONS),
      address: ANY_TEXT,
      port: COUNT,
      sequence: COUNT,
      createRevision: COUNT,
      incarnation: COUNT,
      session: COUNT,
      timeoutMs: COUNT,
      graceMs: COUNT,
      member: {
        write: (writer, member) => {
          writer.bool(member !== '');
          if (member !== '') writeMemberId(asMemberId(member), writer);
        },
        read: (reader) => (reader.bool() ? readMemberId(reader) : ''),
      },
      actor: ANY_TEXT,
      actorReason: TEXT,
      host: trailing(HOST_NAME),
    }),
  ],
  audit: [
    structCodec<Pick<AuditRow, 'revision'>>({ revision: SORTABLE_NUMBER }),
    structCodec<Omit<AuditEntry, 'revision'>>({
      time: COUNT,
      action: oneOf(...AUDIT_ACTIONS),
      subject: ANY_TEXT,
      actor: text(AUDIT_ACTOR_BYTES_MAX),
      reason: TEXT,
      changes: trailing(text(AUDIT_CHANGES_BYTES_MAX)),
      otherNodes: trailing(COUNT),
    }),
  ],
  rule: [
    {
      write: (writer, { rule, name }) => {
        writer.u8(RULE_KINDS.indexOf(rule.kind));
        writer.text(name);
      },
      read: (reader) => {
        reader.u8();
        return { name: reader.text() };
      },
    },
    structCodec<Pick<RuleRow, 'rule'>>({ rule: RULE }),
  ],
  // A client that creates a node directly is not bound by the limits of a registration.
  primary: [PATH_KEY, structCodec<Pick<PrimaryRow, 'id'>>({ id: text(Number.MAX_SAFE_INTEGER) })],
  formerPrimaries: [
    PATH_KEY,
    structCodec<Pick<FormerPrimariesRow, 'lastHolder' | 'superseded'>>({
      lastHolder: optional(text(Number.MAX_SAFE_INTEGER)),
      superseded: listOf(text(Number.MAX_SAFE_INTEGER)),
    }),
  ],
  tagHistory: [
    PATH_KEY,
    structCodec<Pick<TagHistoryRow, 'revision' | 'registrations'>>({
      revision: COUNT,
      registrations: listOf(
        structCodec<PastRegistration>({ id: ANY_TEXT, registeredAt: COUNT, hadTag: FLAG }),
      ),
    }),
  ],
  epochStart: [
    { write: () => {}, read: () => ({}) },
    structCodec<Omit<EpochStartRow, 'table'>>({ time: COUNT }),
  ],
  storageQuota: [
    { write: () => {}, read: () => ({}) },
    structCodec<StorageQuota>({ limitBytes: COUNT, capacityBytes: COUNT, isConfigured: FLAG }),
  ],
  suspect: [
    PATH_KEY,
    structCodec<Omit<SuspectRow, 'table' | 'path'>>({
      source: oneOf('session', 'probe'),
      revision: COUNT,
      time: COUNT,
      timeoutMs: COUNT,
      claimRevision: COUNT,
      data: data(),
      acl: ACL,
      identities: IDENTITIES,
      extension: trailing(EXTENSION),
    }),
  ],
  extension: [PATH_KEY, structCodec<Pick<ExtensionRow, 'extension'>>({ extension: EXTENSION })],
  hostMaintenance: [
    structCodec<Pick<HostMaintenanceRow, 'root' | 'host' | 'owner'>>({
      root: ANY_TEXT,
      host: HOST,
      owner: ANY_TEXT,
    }),
    structCodec<Pick<HostMaintenanceRow, 'reason' | 'services' | 'identities'>>({
      reason: TEXT,
      services: listOf(ANY_TEXT),
      identities: IDENTITIES,
    }),
  ],
  host: [HOST_ROW_KEY, HOST_ROW_VALUE],
  lockSession: [
    structCodec<Pick<LockSessionRow, 'id'>>({ id: SORTABLE_NUMBER }),
    LOCK_SESSION_VALUE,
  ],
  key: [PATH_KEY, KEY_VALUE],
  ...REGION_ROW_CODECS,
};

export function writeRecordKey(row: RecordRow, writer: ByteWriter): void {
  ROW_CODECS[row.table][0].write(writer, row as never);
}

export function writeRecordValue(row: RecordRow, writer: ByteWriter): void {
  ROW_CODECS[row.table][1].write(writer, row as never);
}

export function readRecordRow(
  table: RecordRow['table'],
  key: ByteReader,
  value: ByteReader,
): RecordRow {
  const [keyCodec, valueCodec] = ROW_CODECS[table];
  const start = key.offset;
  const row = { table, ...keyCodec.read(key), ...valueCodec.read(value) } as RecordRow;
  const validationError = validateRow(row, key.since(start));
  return validationError === undefined ? row : key.fail(validationError);
}

function validateRow(row: RecordRow, key: Uint8Array): string | undefined {
  switch (row.table) {
    case 'override':
      return validateQualifiedName(row.service) ?? validateName(row.id);
    case 'key':
    case 'primary':
    case 'formerPrimaries':
    case 'tagHistory':
    case 'quota':
      return validateQualifiedPath(row.path);
    case 'regionLink':
    case 'import':
    case 'lockSession':
    case 'host':
    case 'hostMaintenance':
      return validateQualifiedPath(row.root);
    case 'extension':
    case 'suspect':
      return (
        validateQualifiedPath(row.path) ??
        (isInstanceOrCopyPath(row.path) ? undefined : 'path is not an instance path')
      );
    case 'rule':
      return RULE_KINDS[key[0]!] === row.rule.kind
        ? undefined
        : 'rule kind does not match the row key';
    default:
      return undefined;
  }
}

export function writeBigEndian(value: number, writer: ByteWriter): void {
  const high = Math.floor(value / TWO_32);
  for (let shift = 24; shift >= 0; shift -= 8) writer.u8((high >>> shift) & 0xff);
  for (let shift = 24; shift >= 0; shift -= 8) writer.u8((value >>> shift) & 0xff);
}

export function readBigEndian(reader: ByteReader): number {
  let value = 0;
  for (let i = 0; i < 8; i++) value = value * 256 + reader.u8();
  return Number.isSafeInteger(value) ? value : reader.fail('number above 2^53 - 1');
}
