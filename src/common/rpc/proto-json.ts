/**
 * JSON mapping of the public API messages: field names are unchanged, enums are written by name
 * without their prefix, such as UP, and bytes are base64.
 */
import protobuf from 'protobufjs';
import type { Messages } from '../gen/index.js';
import { invalidArgument } from '../model/errors.js';
import type { Outgoing } from './message-types.js';
import { listMessageTypes } from './protobuf-schema.js';
import { codec, schema } from './service-definitions.js';

type MessageName = keyof Messages & string;
type Json = Readonly<Record<string, unknown>>;

/** Serialization options that emit every field. An unset message field becomes null. */
const TO_JSON_OPTIONS = { enums: String, longs: Number, bytes: String, defaults: true };

export function toJson<TName extends MessageName>(
  name: TName,
  message: Outgoing<Messages[TName]>,
): Json {
  return lookupMessageType(name).toObject(message as protobuf.Message, TO_JSON_OPTIONS);
}

/** Parses a message from JSON. Throws INVALID_ARGUMENT naming the invalid field. */
export function fromJson<TName extends MessageName>(name: TName, json: unknown): Messages[TName] {
  const { encode, decode, validate } = codec(name);
  const message = convertEnumNames(lookupMessageType(name), json) as Outgoing<Messages[TName]>;
  const validationError = validate(message);
  if (validationError !== undefined) throw invalidArgument(validationError.replace(/^[.:] ?/, ''));
  return decode(encode(message));
}

/** Returns the field names of a message, in the order of the .proto file. */
export function fieldNames(name: MessageName): readonly string[] {
  return lookupMessageType(name).fieldsArray.map((field) => field.name);
}

/** Every REST request needs a type, and `schema().root` checks all declarations. */
const typesByName = new Map<string, protobuf.Type>();

function lookupMessageType(name: string): protobuf.Type {
  return typesByName.getOrInsertComputed(
    name,
    () => schema().root.lookupType(`rollcall.v1.${name}`).resolveAll() as protobuf.Type,
  );
}

/**
 * Replaces enum names with their numbers. Unknown names are left unchanged, so that validation
 * rejects them later.
 */
function convertEnumNames(type: protobuf.Type, json: unknown): unknown {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return json;
  const entries = Object.entries(json).map(([name, value]) => {
    const field = Object.hasOwn(type.fields, name) ? type.fields[name] : undefined;
    return [name, convertFieldEnums(field?.resolvedType ?? null, value)];
  });
  return Object.fromEntries(entries);
}

function convertFieldEnums(type: protobuf.Type | protobuf.Enum | null, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => convertFieldEnums(type, item));
  if (type instanceof protobuf.Type) return convertEnumNames(type, value);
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

export function objectSchema(properties: Readonly<Record<string, JsonSchema>>): JsonSchema {
  return { type: 'object', properties };
}

/** Comments from the .proto files, keyed by "Message" and "Message.field". */
export type ProtoComments = ReadonlyMap<string, string>;

/**
 * Extracts comments from `sources`, the contents of .proto files. Not available at run time,
 * because the embedded schemas have their comments stripped.
 */
export function extractProtoComments(sources: readonly string[]): ProtoComments {
  const comments = new Map<string, string>();
  const add = (name: string, { comment }: { readonly comment: string | null }) => {
    if (comment) comments.set(name, comment.replaceAll('\n', ' '));
  };
  for (const source of sources) {
    const root = new protobuf.Root();
    protobuf.parse(source, root, { keepCase: false, alternateCommentMode: true });
    for (const type of listMessageTypes(root)) {
      add(type.name, type);
      for (const field of type.fieldsArray) add(`${type.name}.${field.name}`, field);
    }
  }
  return comments;
}

/**
 * Returns JSON schemas, keyed by message name, for the named messages and every message they
 * reference.
 */
export function messageSchemas(
  names: Iterable<string>,
  comments: ProtoComments,
): Readonly<Record<string, JsonSchema>> {
  // Iterating a Set also visits entries added during the loop, so this acts as a work queue.
  const pendingNames = new Set(names);
  const schemas: Record<string, JsonSchema> = {};
  for (const name of pendingNames) {
    const { fieldsArray } = lookupMessageType(name);
    const properties = fieldsArray.map((field) => {
      const { resolvedType } = field;
      if (resolvedType instanceof protobuf.Type) pendingNames.add(resolvedType.name);
      return [
        field.name,
        withDescription(comments.get(`${name}.${field.name}`), responseFieldSchema(field)),
      ];
    });
    const schema = { type: 'object', properties: Object.fromEntries(properties) } as const;
    schemas[name] = withDescription(comments.get(name), schema);
  }
  return schemas;
}

/**
 * Returns the schema of a field in a response. Message fields are nullable, because an unset one is
 * written as null.
 */
function responseFieldSchema(field: protobuf.Field): JsonSchema {
  const schema = toFieldSchema(field);
  return schema.$ref === undefined ? schema : { anyOf: [schema, { type: 'null' }] };
}

function withDescription(description: string | undefined, schema: JsonSchema): JsonSchema {
  return description === undefined ? schema : { ...schema, description };
}

const UINT32_MAX = 0xffff_ffff;

/** Returns the JSON schema of a field, or undefined if the message has no such field. */
export function fieldSchema(message: MessageName, field: string): JsonSchema | undefined {
  const { fields } = lookupMessageType(message);
  return Object.hasOwn(fields, field) ? toFieldSchema(fields[field]!) : undefined;
}

function toFieldSchema(field: protobuf.Field): JsonSchema {
  const elementSchema = toElementSchema(field);
  if (field instanceof protobuf.MapField)
    return { type: 'object', additionalProperties: elementSchema };
  return field.repeated ? { type: 'array', items: elementSchema } : elementSchema;
}

function toElementSchema({ type, resolvedType }: protobuf.Field): JsonSchema {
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
