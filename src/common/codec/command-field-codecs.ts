/**
 * Codecs for the field types that commands consist of: how each is encoded in the log, and which
 * values are valid. Readers check structure and size and throw `DecodeError`. The state machine
 * interprets the values.
 */
import { PORT_MAX, parseIpRange } from '../lib/net/address.js';
import type { ChangeAuthor } from '../model/audit-records.js';
import {
  ACL_ENTRIES_MAX,
  NODE_DATA_BYTES_MAX,
  PATH_BYTES_MAX,
  SESSION_GRACE_MS_MIN,
  SESSION_TIMEOUT_MS_MAX,
  SESSION_TIMEOUT_MS_MIN,
  TEXT_BYTES_MAX,
} from '../model/limits.js';
import { DEFAULT_NAMESPACE, validateNamespaceName } from '../model/namespace.js';
import {
  type AclEntry,
  NODE_VERSION_MAX,
  PERMISSIONS_ALL,
  type QuotaLimits,
} from '../model/node.js';
import { validateName, validatePath } from '../model/path.js';
import { readAuditInfo, readIdentities, writeAuditInfo } from './author.js';
import type { ByteReader, ByteWriter } from './byte-buffer.js';
import { IDENTITIES_BYTES_MAX, IDENTITIES_MAX } from './limits.js';
import { readAcl, writeAcl } from './node-operations.js';
import { formatTooLarge } from './validation-error.js';

export interface Field<Value> {
  readonly write: (writer: ByteWriter, value: Value) => void;
  readonly read: (reader: ByteReader) => Value;
  /** Returns an error message if the value is invalid for the named field of this command. */
  readonly validate?: ((value: Value, name: string, body: never) => string | undefined) | undefined;
}

const SECRET_HASH_BYTES = 32;

export const COUNT: Field<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
  validate: (value, name) => validateCount(name, value),
};

/** A node version, or ANY_VERSION. */
export const VERSION: Field<number> = {
  write: (writer, value) => writer.varint(value + 1),
  read: (reader) => reader.varint() - 1,
  validate: validateVersion,
};

export const FLAG: Field<boolean> = {
  write: (writer, value) => writer.bool(value),
  read: (reader) => reader.bool(),
};

export const PATH: Field<string> = {
  write: (writer, value) => writer.text(value),
  read: (reader) => reader.text(PATH_BYTES_MAX),
  validate: (value) => validatePath(value),
};

export function text(bytesMax = TEXT_BYTES_MAX): Field<string> {
  return {
    write: (writer, value) => writer.text(value),
    read: (reader) => reader.text(bytesMax),
    validate: (value, name) => validateText(name, value, bytesMax),
  };
}

export const TEXT = text();

/**
 * Codec for optional audit information: who made a change and why. It must be the last field of its
 * command.
 */
export const AUDIT_INFO: Field<ChangeAuthor | undefined> = {
  write: (writer, value) => writeAuditInfo(value, writer),
  read: readAuditInfo,
  validate: validateAuditInfo,
};

export function validateAuditInfo(auditInfo: ChangeAuthor | undefined): string | undefined {
  if (auditInfo === undefined) return undefined;
  return validateText('actor', auditInfo.actor) ?? validateText('reason', auditInfo.reason);
}

/** A service name or an instance id. */
export const NAME: Field<string> = {
  ...TEXT,
  validate: (value, name) => {
    const validationError = validateName(value);
    return validationError === undefined ? undefined : `${name}: ${validationError}`;
  },
};

/** The name of a namespace other than the default one, which always exists. */
export const NAMESPACE: Field<string> = {
  ...TEXT,
  validate: (value) =>
    value === DEFAULT_NAMESPACE
      ? 'the default namespace cannot be created or removed'
      : validateNamespaceName(value),
};

export const ADDRESS: Field<string> = {
  ...TEXT,
  validate: (value, name) =>
    value === '' ? 'address must not be empty' : validateText(name, value),
};

export const PORT: Field<number> = {
  ...COUNT,
  validate: (value) =>
    Number.isInteger(value) && value >= 0 && value <= PORT_MAX
      ? undefined
      : `port must be an integer from 0 to ${PORT_MAX}, got ${value}`,
};

/** Creates a codec for a size-limited byte field. `label` names the field in error messages. */
export function data(bytesMax = NODE_DATA_BYTES_MAX, label = 'data'): Field<Uint8Array> {
  return {
    write: (writer, value) => writer.block(value),
    read: (reader) => reader.block(bytesMax),
    validate: (value) => validateSize(label, value.length, bytesMax),
  };
}

export const SECRET_HASH: Field<Uint8Array> = {
  write: (writer, value) => writer.raw(value),
  read: (reader) => reader.raw(SECRET_HASH_BYTES),
  validate: ({ length }) =>
    length === SECRET_HASH_BYTES ? undefined : 'secret hash must be 32 bytes',
};

export const TIMEOUT: Field<number> = {
  ...COUNT,
  validate: (value) => {
    if (value >= SESSION_TIMEOUT_MS_MIN && value <= SESSION_TIMEOUT_MS_MAX) return undefined;
    return `session timeout must be from ${SESSION_TIMEOUT_MS_MIN} to ${SESSION_TIMEOUT_MS_MAX} ms, got ${value}`;
  },
};

export const GRACE: Field<number> = {
  ...COUNT,
  validate: (value, _, { timeoutMs }: { readonly timeoutMs: number }) => {
    if (!Number.isSafeInteger(value)) return 'bad timeout';
    const isInRange = value === 0 || (value >= SESSION_GRACE_MS_MIN && value <= timeoutMs);
    return isInRange
      ? undefined
      : `grace must be 0, or from ${SESSION_GRACE_MS_MIN} ms to the session timeout (${timeoutMs} ms), got ${value}`;
  },
};

export const QUOTA_LIMITS: Field<QuotaLimits> = {
  write: (writer, { nodes, bytes }) => {
    writer.varint(nodes);
    writer.varint(bytes);
  },
  read: (reader) => {
    const nodes = reader.varint();
    return { nodes, bytes: reader.varint() };
  },
  validate: ({ nodes, bytes }) => validateCount('nodes', nodes) ?? validateCount('bytes', bytes),
};

export const ACL: Field<readonly AclEntry[]> = {
  write: (writer, value) => writeAcl(value, writer),
  read: readAcl,
  validate: validateAcl,
};

export const IDENTITIES: Field<readonly string[]> = {
  write: (writer, value) => writer.texts(value),
  read: readIdentities,
};

/**
 * Returns an error message if the identities exceed the count or size that a log entry can hold.
 */
export function validateIdentities(identities: readonly string[]): string | undefined {
  if (identities.length > IDENTITIES_MAX)
    return `${identities.length} identities, ${IDENTITIES_MAX} is the limit`;
  for (const identity of identities) {
    const validationError = validateText('identity', identity);
    if (validationError !== undefined) return validationError;
  }
  return validateText('the list of identities', identities.join(''), IDENTITIES_BYTES_MAX);
}

/** Creates an enum codec. A value is encoded as its index, so the list is append only. */
export function oneOf<Value extends string>(...values: readonly Value[]): Field<Value> {
  return {
    write: (writer, value) => writer.u8(values.indexOf(value)),
    read: (reader) => values[reader.u8()] ?? reader.fail(`expected one of ${values}`),
  };
}

/** Like `oneOf`, with the byte 0 for an absent value. */
export function optionalOneOf<Value extends string>(
  ...values: readonly Value[]
): Field<Value | undefined> {
  return {
    write: (writer, value) => writer.u8(value === undefined ? 0 : values.indexOf(value) + 1),
    read: (reader) => {
      const byte = reader.u8();
      if (byte === 0) return undefined;
      return values[byte - 1] ?? reader.fail(`expected one of ${values}`);
    },
  };
}

export function validateAcl(acl: readonly AclEntry[]): string | undefined {
  if (acl.length > ACL_ENTRIES_MAX)
    return formatTooLarge(`ACL has ${acl.length} entries, ${ACL_ENTRIES_MAX} is the limit`);
  for (const { scheme, id, permissions } of acl) {
    const validationError = validateText('scheme', scheme) ?? validateText('id', id);
    if (validationError !== undefined) return validationError;
    if (scheme === '' || scheme.includes(':'))
      return `ACL: the scheme must be non-empty and contain no colon, got "${scheme}"`;
    if (scheme === 'world' && id !== 'anyone')
      return `ACL: the id for scheme world must be anyone, got "${id}"`;
    if (scheme === 'ip' && parseIpRange(id) === undefined)
      return `ACL: the id for scheme ip must be an address or a range such as 10.0.0.0/8, got "${id}"`;
    if (!Number.isInteger(permissions) || permissions < 0 || permissions > PERMISSIONS_ALL) {
      return `ACL: permissions must be an integer from 0 to ${PERMISSIONS_ALL}, got ${permissions}`;
    }
  }
  return undefined;
}

export function validateVersion(version: number): string | undefined {
  if (Number.isInteger(version) && version >= -1 && version <= NODE_VERSION_MAX) return undefined;
  return `version must be a non-negative integer, or -1 for any version, got ${version}`;
}

export function validateCount(name: string, value: number): string | undefined {
  return Number.isSafeInteger(value) && value >= 0
    ? undefined
    : `${name} must be a non-negative integer, got ${value}`;
}

export function validateSize(name: string, size: number, max: number): string | undefined {
  return size > max ? formatTooLarge(`${name} has ${size} bytes, ${max} is the limit`) : undefined;
}

/**
 * Matches control characters. A client's identities are joined with newlines, so an identity that
 * contains one could pose as several.
 */
export const CONTROL_CHARACTER = /\p{Cc}/u;

/**
 * Returns an error message if the string exceeds `bytesMax` bytes in UTF-8. A UTF-16 code unit
 * takes at most three bytes, so short strings need no exact count.
 */
export function validateText(
  name: string,
  value: string,
  bytesMax = TEXT_BYTES_MAX,
): string | undefined {
  return value.length * 3 > bytesMax && utf8Length(value) > bytesMax
    ? formatTooLarge(`${name} has more than ${bytesMax} bytes`)
    : undefined;
}

function utf8Length(value: string): number {
  let bytes = 0;
  for (const character of value) {
    const code = character.codePointAt(0)!;
    bytes += code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x1_0000 ? 3 : 4;
  }
  return bytes;
}
