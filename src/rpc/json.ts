/** The messages of the public API as JSON has them: the same names, enums by theirs, bytes in base64. */
import protobuf from 'protobufjs';
import type { Messages } from '../gen/index.js';
import { invalid } from '../model/errors.js';
import { codec, schema } from './definitions.js';
import type { Outgoing } from './message-types.js';
import { typesOf } from './schema.js';

type Name = keyof Messages & string;
type Json = Readonly<Record<string, unknown>>;

/** With every field: one that holds no message is null. */
const WHOLE = { enums: String, longs: Number, bytes: String, defaults: true };

export function toJson<Of extends Name>(name: Of, message: Outgoing<Messages[Of]>): Json {
  return typeOf(name).toObject(message as protobuf.Message, WHOLE);
}

/** Throws INVALID_ARGUMENT, with the field that is wrong. */
export function fromJson<Of extends Name>(name: Of, json: unknown): Messages[Of] {
  const { encode, decode, problem } = codec(name);
  const message = withNumbers(typeOf(name), json) as Outgoing<Messages[Of]>;
  const found = problem(message);
  if (found !== undefined) throw invalid(found.replace(/^[.:] ?/, ''));
  return decode(encode(message));
}

/** In the order of the .proto file. */
export function fieldNames(name: Name): readonly string[] {
  return typeOf(name).fieldsArray.map((field) => field.name);
}

function typeOf(name: string): protobuf.Type {
  return schema().root.lookupType(`rollcall.v1.${name}`).resolveAll() as protobuf.Type;
}

/** What is no name of an enum stays as it is, and is refused as such. */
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

/** As much of JSON Schema as there is here. */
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

/** What the .proto files say of each message and field, by "Message" and "Message.field". */
export type Comments = ReadonlyMap<string, string>;

/** `sources`: texts of .proto files. Programs do without: what they carry of them has no comments. */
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

/** Of these messages, and of all that stand in them, by their names. */
export function messageSchemas(
  names: Iterable<string>,
  comments: Comments,
): Readonly<Record<string, JsonSchema>> {
  // A set is walked through what is added to it meanwhile.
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

/** One that holds no message is null. */
function answered(field: protobuf.Field): JsonSchema {
  const schema = schemaOf(field);
  return schema.$ref === undefined ? schema : { anyOf: [schema, { type: 'null' }] };
}

function describedBy(description: string | undefined, schema: JsonSchema): JsonSchema {
  return description === undefined ? schema : { ...schema, description };
}

const UINT32_MAX = 0xffff_ffff;

/** Undefined: the message has no such field. */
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
