/** Parses and validates the body of `PUT /v1/txn`. Field names are case-insensitive, as in Go. */
import { invalidArgument, RollcallError } from '../../../common/model/errors.js';
import { normalizeFlags } from '../../../common/model/key-locks.js';
import { CONSUL_TXN_OPERATIONS_MAX } from '../limits.js';
import { normalizeDeletePrefix, normalizeKey, textToKey } from './keys.js';
import { type KvOperation, VERBS } from './transaction.js';

/** The fields of a JSON object, keyed by lowercase name. */
type JsonFields = ReadonlyMap<string, unknown>;

const KV_FIELDS = ['verb', 'key', 'value', 'flags', 'index', 'session'];
/** Matches the number in a `Flags` field, which JSON.parse would round. */
const FLAGS_NUMBER = /("flags"\s*:\s*)(\d+)(?=\s*[,}])/gi;
const CATALOG_OPERATIONS = ['Node', 'Service', 'Check'];

export function parseTransaction(text: string): KvOperation[] {
  const items = parseArray(text);
  if (items.length > CONSUL_TXN_OPERATIONS_MAX)
    throw new RollcallError(
      'TOO_LARGE',
      `Transaction contains too many operations (${items.length} > ${CONSUL_TXN_OPERATIONS_MAX})`,
    );
  return items.map((item, i) => parseOperation(toJsonFields(item, `operation ${i}`), i));
}

function parseArray(text: string): readonly unknown[] {
  try {
    // Go encodes a nil slice as null.
    const value: unknown = JSON.parse(text.replace(FLAGS_NUMBER, '$1"$2"')) ?? [];
    if (Array.isArray(value)) return value;
  } catch {
    // Reported below with a generic message, because the parser's error quotes part of the input.
  }
  throw invalidArgument('Failed to parse body: it must be a JSON array of operations');
}

function parseOperation(operation: JsonFields, position: number): KvOperation {
  for (const name of CATALOG_OPERATIONS)
    if ((operation.get(name.toLowerCase()) ?? null) !== null)
      throw new RollcallError(
        'UNIMPLEMENTED',
        `${name} operations are not supported in a transaction: use /v1/agent/service/register`,
      );
  rejectUnknownFields(operation, ['kv'], position);
  const fields = toJsonFields(operation.get('kv'), `KV of operation ${position}`);
  rejectUnknownFields(fields, KV_FIELDS, position);
  const verb = readString(fields, 'Verb');
  if (!isVerb(verb))
    throw invalidArgument(
      `unknown Verb in operation ${position}: use one of ${Object.keys(VERBS).join(', ')}`,
    );
  const normalize = verb === 'delete-tree' ? normalizeDeletePrefix : normalizeKey;
  const key = normalize(textToKey(readString(fields, 'Key')));
  return {
    verb,
    key,
    value: readValue(fields),
    index: readUnsigned(fields, 'Index'),
    flags: parseFlags(fields.get('flags'), 'Flags'),
    session: readString(fields, 'Session'),
  };
}

/** Returns the flags of a key in canonical decimal form. They are 0 if absent. */
export function parseFlags(value: unknown, name: string): string {
  const text = value ?? '0';
  const flags = typeof text === 'string' ? normalizeFlags(text) : undefined;
  if (flags !== undefined) return flags;
  throw invalidArgument(`${name} must be an integer from 0 to 2^64 - 1`);
}

function isVerb(name: string): name is KvOperation['verb'] {
  return Object.hasOwn(VERBS, name);
}

/** Clients send the fields that they do not use as null or as an empty string. */
function rejectUnknownFields(fields: JsonFields, known: readonly string[], position: number): void {
  for (const [name, value] of fields)
    if (!known.includes(name) && value !== null && value !== '')
      throw invalidArgument(`unknown field "${name}" in operation ${position}: remove it`);
}

function readUnsigned(fields: JsonFields, name: string): number {
  const value = fields.get(name.toLowerCase()) ?? 0;
  if (typeof value === 'number' && Number.isInteger(value) && value >= 0) return value;
  throw invalidArgument(`${name} must be a non-negative integer`);
}

function readValue(fields: JsonFields): Uint8Array {
  // Go's decoder ignores line breaks, which the base64 command inserts.
  const text = readString(fields, 'Value').replace(/[\r\n]/g, '');
  if (text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text))
    return Buffer.from(text, 'base64');
  throw invalidArgument('Value must be encoded in base64, with padding');
}

function toJsonFields(value: unknown, description: string): JsonFields {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalidArgument(`${description} must be a JSON object`);
  return new Map(
    Object.entries(value).map(([name, fieldValue]) => [name.toLowerCase(), fieldValue]),
  );
}

function readString(fields: JsonFields, name: string): string {
  const value = fields.get(name.toLowerCase()) ?? '';
  if (typeof value === 'string') return value;
  throw invalidArgument(`${name} must be a string`);
}
