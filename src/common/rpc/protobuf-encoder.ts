/**
 * Compiles the encoder of a message type from its fields. It is the only protobuf encoder, and
 * produces the same bytes as that of protobufjs, except for `Stat`. The encoders are kept apart
 * from the types, because protobufjs replaces a type's functions when it first converts one to JSON.
 */
import protobuf from 'protobufjs';
import type { MessageWriter } from './protobuf-writer.js';

export interface Encoder {
  /** Writes the fields of a message. One that is already encoded (`asMessage`) is copied. */
  write(message: unknown, writer: MessageWriter): void;
}

const LENGTH_DELIMITED = 2;

/**
 * A field that is set to its default is written too, so that it is an own property of the decoded
 * message. Not so in this type, which is in nearly every response and event, and half zeros.
 */
const TYPE_WITHOUT_DEFAULTS = '.rollcall.v1.Stat';

/** `fields` must be resolved. `getEncoder` must not compile, because types can contain themselves. */
export function compileEncoder(
  fields: readonly protobuf.Field[],
  getEncoder: (type: protobuf.Type) => Encoder,
): Encoder['write'] {
  const sorted = fields.toSorted((a, b) => a.id - b.id);
  const encoders = sorted.map(({ resolvedType }) =>
    resolvedType instanceof protobuf.Type ? getEncoder(resolvedType) : undefined,
  );
  const source = `return function write(m, w) {
    if (m instanceof Uint8Array) return void w.raw(m);
    let v;
    ${sorted.map(generateField).join('\n')}
  }`;
  return new Function('encoders', source)(encoders);
}

function generateField(field: protobuf.Field, index: number): string {
  const name = JSON.stringify(field.name);
  const read = `v = m[${name}];`;
  const start = `w.uint32(${toTag(field.id, LENGTH_DELIMITED)}).fork();`;
  const type = field.resolvedType instanceof protobuf.Enum ? 'int32' : field.type;
  const writeValue = (id: number, value: string) =>
    field.resolvedType instanceof protobuf.Type
      ? `encoders[${index}].write(${value}, w.uint32(${toTag(id, LENGTH_DELIMITED)}).fork()); w.ldelim();`
      : generateScalar(id, type, value);
  if (field instanceof protobuf.MapField) {
    const entry = `${generateScalar(1, field.keyType, 'key')} ${writeValue(2, 'v[key]')}`;
    return `${read} if (v) for (const key of Object.keys(v)) { ${start} ${entry} w.ldelim(); }`;
  }
  if (field.repeated) {
    const loop = 'for (let i = 0; i < v.length; i++)';
    return field.packed && type in protobuf.types.packed
      ? `${read} if (v?.length) { ${start} ${loop} w.${type}(v[i]); w.ldelim(); }`
      : `${read} if (v) ${loop} { ${writeValue(field.id, 'v[i]')} }`;
  }
  // A decoded message inherits the defaults of its absent fields, of which only bytes are truthy.
  const isOwn = `v != null && Object.hasOwn(m, ${name})`;
  const isSet = type === 'bytes' ? isOwn : `v || (${isOwn})`;
  const condition = field.parent!.fullName === TYPE_WITHOUT_DEFAULTS ? 'v' : isSet;
  return `${read} if (${condition}) { ${writeValue(field.id, 'v')} }`;
}

function generateScalar(id: number, type: string, value: string): string {
  const wireType = (protobuf.types.basic as Record<string, number>)[type]!;
  return `w.uint32(${toTag(id, wireType)}).${type}(${value});`;
}

function toTag(id: number, wireType: number): number {
  return id * 8 + wireType;
}
