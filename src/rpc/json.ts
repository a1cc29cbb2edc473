/**
 * JSON mapping of the public API messages: field names are unchanged, enums are written by name,
 * and bytes are base64.
 */
import protobuf from 'protobufjs';
import type { Messages } from '../gen/index.js';
import { invalid } from '../model/errors.js';
import { codec, schema } from './definitions.js';
import type { Outgoing } from './message-types.js';
import { typesOf } from './schema.js';

type Name = keyof Messages & string;
type Json = Readonly<Record<string, unknown>>;

/** Serialization options that emit every field. An unset message field becomes null. */
const WHOLE = { enums: String, longs: Number, bytes: String, defaults: true };

export function toJson<Of extends Name>(name: Of, message: Outgoing<Messages[Of]>): Json {
  return typeOf(name).toObject(message as protobuf.Message, WHOLE);
}

/** Parses a message from JSON. Throws INVALID_ARGUMENT naming the invalid field. */
export function fromJson<Of extends Name>(name: Of, json: unknown): Messages[Of] {
  const { encode, decode, problem } = codec(name);
  const message = withNumbers(typeOf(name), json) as Outgoing<Messages[Of]>;
  const found = problem(message);
  if (found !== undefined) throw invalid(found.replace(/^[.:] ?/, ''));
  return decode(encode(message));
}

/** Returns the field names of a message, in the order of the .proto file. */
export function fieldNames(name: Name): readonly string[] {
  return typeOf(name).fieldsArray.map((field) => field.name);
}

function typeOf(name: string): protobuf.Type {
  return schema().root.lookupType(`rollcall.v1.${name}`).resolveAll() as protobuf.Type;
}

/**
 * Replaces enum names with their numbers. Unknown names are left unchanged, so that validation
 * rejects them later.
 */
function withNumbers(type: protobuf.Type, json: unknown): unknown {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return json;
  const entries = Object.entries(json).map(([name, value]) => {
    const field = Object.hasOwn(type.fields, name) ? type.fields[name] : undefined;
    return [name, numbered(field?.resolvedType ?? null, value)];
  });
  return Object.fromEntries(entries);
}

function numbered(type: protobuf.Type | protobuf.Enum | null, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((each) => numbered(type, each));
  if (type instanceof protobuf.Type) return withNumbers(type, value);
  if (type === null || typeof value !== 'string') return value;
  return Object.hasOwn(type.values, value) ? type.values[value] : value;
}

/** The subset of JSON Schema that the API description uses. */
export interface JsonSchema {
  readonly type?: 'string' | 'integer' | 'number' | 'boolean' | 'object' | 'array' | 'null';
  readonly description?: string;
  readonly enum?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly contentEncoding?: 'base64';
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | false;
  readonly $ref?: string;
  readonly anyOf?: readonly JsonSchema[];
  readonly pattern?: string;
  readonly examples?: readonly string[];
}

export function objectOf(properties: Readonly<Record<string, JsonSchema>>): JsonSchema {
  return { type: 'object', properties };
}

/** Comments from the .proto files, keyed by "Message" and "Message.field". */
export type Comments = ReadonlyMap<string, string>;

/**
 * Extracts comments from `sources`, the contents of .proto files. Not available at run time,
 * because the embedded schemas have their comments stripped.
 */
export function commentsIn(sources: readonly string[]): Comments {
  const found = new Map<string, string>();
  const add = (name: string, { comment }: { readonly comment: string | null }) => {
    if (comment) found.set(name, comment.replaceAll('\n', ' '));
  };
  for (const source of sources) {
    const root = new protobuf.Root();
    protobuf.parse(source, root, { keepCase: false, alternateCommentMode: true });
    for (const type of typesOf(root)) {
      add(type.name, type);
      for (const field of type.fieldsArray) add(`${type.name}.${field.name}`, field);
    }
  }
  return found;
}

/**
 * Returns JSON schemas, keyed by message name, for the named messages and every message they
 * reference.
 */
export function messageSchemas(
  names: Iterable<string>,
  comments: Comments,
): Readonly<Record<string, JsonSchema>> {
  // Iterating a Set also visits entries added during the loop, so this acts as a work queue.
  const all = new Set(names);
  const schemas: Record<string, JsonSchema> = {};
  for (const name of all) {
    const { fieldsArray } = typeOf(name);
    const properties = fieldsArray.map((field) => {
      const { resolvedType } = field;
      if (resolvedType instanceof protobuf.Type) all.add(resolvedType.name);
      return [field.name, describedBy(comments.get(`${name}.${field.name}`), answered(field))];
    });
    const schema = { type: 'object', properties: Object.fromEntries(properties) } as const;
    schemas[name] = describedBy(comments.get(name), schema);
  }
  return schemas;
}

/**
 * Returns the schema of a field in a response. Message fields are nullable, because an unset one is
 * written as null.
 */
function answered(field: protobuf.Field): JsonSchema {
  const schema = schemaOf(field);
  return schema.$ref === undefined ? schema : { anyOf: [schema, { type: 'null' }] };
}

function describedBy(description: string | undefined, schema: JsonSchema): JsonSchema {
  return description === undefined ? schema : { ...schema, description };
}

const UINT32_MAX = 0xffff_ffff;

/** Returns the JSON schema of a field, or undefined if the message has no such field. */
export function fieldSchema(message: Name, field: string): JsonSchema | undefined {
  const { fields } = typeOf(message);
  return Object.hasOwn(fields, field) ? schemaOf(fields[field]!) : undefined;
}

function schemaOf(field: protobuf.Field): JsonSchema {
  const plain = plainSchema(field);
  if (field instanceof protobuf.MapField) return { type: 'object', additionalProperties: plain };
  return field.repeated ? { type: 'array', items: plain } : plain;
}

function plainSchema({ type, resolvedType }: protobuf.Field): JsonSchema {
  if (resolvedType instanceof protobuf.Enum)
    return { type: 'string', enum: Object.keys(resolvedType.values) };
  if (resolvedType instanceof protobuf.Type)
    return { $ref: `#/components/schemas/${resolvedType.name}` };
  if (type === 'bool') return { type: 'boolean' };
  if (type === 'string') return { type: 'string' };
  if (type === 'bytes') return { type: 'string', contentEncoding: 'base64' };
  if (type === 'double') return { type: 'number' };
  const isLong = type in protobuf.types.long;
  return { type: 'integer', minimum: 0, maximum: isLong ? Number.MAX_SAFE_INTEGER : UINT32_MAX };
}
