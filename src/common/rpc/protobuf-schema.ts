/**
 * Builds codecs and service definitions from .proto files. It uses protobufjs types directly,
 * because proto-loader's conversion through plain objects costs two thirds of the codec throughput.
 * It modifies nothing outside the root that it loads. Types are resolved lazily on first use: a
 * member needs only a few at startup, and resolving all of them took 10% of the startup time.
 */
import { isUtf8 } from 'node:buffer';
import protobuf from 'protobufjs';
import type { PROTOS } from '../gen/protos.js';
import { memoizeWeak } from '../lib/collections/memoize.js';
import type { Codec, Method, Outgoing } from './message-types.js';
import { ProtoPackage } from './proto-package.js';
import { compileEncoder, type Encoder } from './protobuf-encoder.js';
import { MessageWriter } from './protobuf-writer.js';

export interface Schema {
  /** All declarations. Unlike the functions below, it loads the whole package. */
  readonly root: protobuf.Root;
  /** Returns the codec for a fully qualified message name, such as rollcall.v1.Stat. */
  codec<Message>(name: string): Codec<Message>;
  /**
   * Returns the definition for a fully qualified service name. Methods are keyed by their names in
   * the .proto file.
   */
  service<Service>(name: string): Service;
}

/**
 * Returns the schema of a protobuf package, such as rollcall.v1. `protos` is for packages that are
 * generated into a file of their own.
 */
export function loadSchema(packageName: string, protos?: typeof PROTOS): Schema {
  const declarations = new ProtoPackage(packageName, protos);
  const codecs = new Map<string, Codec<unknown>>();
  const codec = (name: string): Codec<unknown> => {
    let cachedCodec = codecs.get(name);
    if (cachedCodec === undefined) {
      cachedCodec = createCodec(() => declarations.loadType(name));
      codecs.set(name, cachedCodec);
    }
    return cachedCodec;
  };
  return {
    get root() {
      return declarations.loadAll();
    },
    codec: codec as Schema['codec'],
    service: <Service>(name: string) =>
      createService(packageName, declarations.parseService(name), codec) as Service,
  };
}

export function listMessageTypes(namespace: protobuf.NamespaceBase): protobuf.Type[] {
  const types: protobuf.Type[] = [];
  for (const nestedObject of namespace.nestedArray) {
    if (nestedObject instanceof protobuf.Type) types.push(nestedObject);
    if (nestedObject instanceof protobuf.Namespace) types.push(...listMessageTypes(nestedObject));
  }
  return types;
}

/**
 * Deep-copies a decoded message into a plain object that has every field as an own property (in a
 * decoded message, omitted fields exist only on the prototype). The result can be spread, printed
 * and compared.
 */
export function toPlainMessage<Message extends object>(message: Message): Message {
  return getCopier((message as unknown as protobuf.Message).$type)(message) as Message;
}

/** Compiles an object literal, which is several times as fast as a loop over the fields. */
const getCopier = memoizeWeak(({ fieldsArray }: protobuf.Type): ((message: object) => object) => {
  const names = fieldsArray.map(({ name }) => JSON.stringify(name));
  const fields = names.map((name) => `${name}: copy(m[${name}])`);
  return new Function('copy', `return (m) => ({ ${fields.join(', ')} })`)(toPlainValue);
});

function toPlainValue(value: unknown): unknown {
  if (typeof value !== 'object') return value;
  if (Array.isArray(value)) return value.map(toPlainValue);
  return value instanceof protobuf.Message ? toPlainMessage(value) : value;
}

/** The resolved type and the validators of a codec, which are built on first use. */
interface CodecState {
  readonly type: protobuf.Type;
  readonly encoder: Encoder;
  readonly layout: MessageLayout;
  readonly validate: OutgoingValidator;
}

const resolvedTypes = new WeakSet<protobuf.Type>();
const lazilyCompiledTypes = new WeakSet<protobuf.Type>();

/**
 * Resolves a message type and returns its fields. A nested type is resolved only when a message has
 * one: the session stream refers to most of the schema, and a CLI command uses a tenth of it.
 */
function resolveFields(type: protobuf.Type): readonly protobuf.Field[] {
  if (resolvedTypes.has(type)) return type.fieldsArray;
  resolvedTypes.add(type);
  ProtoPackage.containing(type).loadReferences(type);
  type.resolveAll();
  adjustDefaults(type);
  for (const { resolvedType } of type.fieldsArray)
    if (resolvedType instanceof protobuf.Type) compileOnFirstUse(resolvedType);
  return type.fieldsArray;
}

type CodegenFactory = (scope: object) => never;

/**
 * Compiles a type's decoder on its first call. A process often needs only the encoder or the
 * decoder, whereas protobufjs compiles both, along with three conversion functions.
 */
function compileOnFirstUse(type: protobuf.Type): void {
  if (lazilyCompiledTypes.has(type)) return;
  lazilyCompiledTypes.add(type);
  const { decoder, util, Reader } = protobuf;
  type.decode = (...args) => {
    const types = resolveFields(type).map(({ resolvedType }) => resolvedType);
    type.decode = (decoder(type) as CodegenFactory)({ Reader, types, util });
    return type.decode(...args);
  };
}

/** Returns a type's encoder, which compiles itself on its first call. */
const getEncoder: (type: protobuf.Type) => Encoder = memoizeWeak((type: protobuf.Type) => {
  const encoder: Encoder = {
    write(message, writer) {
      encoder.write = compileEncoder(resolveFields(type), getEncoder);
      encoder.write(message, writer);
    },
  };
  return encoder;
});

/**
 * Makes 64-bit fields default to the number 0 instead of a Long, and message fields and oneof
 * members default to undefined.
 */
function adjustDefaults(type: protobuf.Type): void {
  const prototype = type.ctor.prototype as unknown as Record<string, unknown>;
  for (const field of type.fieldsArray) {
    if (field.repeated || field.map) continue;
    const isMessage = field.resolvedType instanceof protobuf.Type;
    if (isMessage || field.partOf !== null) prototype[field.name] = undefined;
    else if (field.type in protobuf.types.long) prototype[field.name] = 0;
  }
}

/** It is empty between calls, and no encoder calls a codec. */
const sharedWriter = new MessageWriter();

function createCodec(loadType: () => protobuf.Type): Codec<unknown> {
  let state: CodecState | undefined;
  const initialize = (): CodecState => {
    const type = loadType();
    compileOnFirstUse(type);
    state = {
      type,
      encoder: getEncoder(type),
      layout: getMessageLayout(type),
      validate: getOutgoingValidator(type),
    };
    return state;
  };
  const append = (message: Outgoing<unknown>, writer: MessageWriter): void => {
    const { encoder } = state ?? initialize();
    const { length } = writer;
    try {
      encoder.write(message, writer);
    } catch (error) {
      writer.truncate(length);
      throw error;
    }
  };
  return {
    append,
    encode(message: Buffer | Outgoing<unknown>): Buffer {
      if (Buffer.isBuffer(message)) return message;
      append(message, sharedWriter);
      return sharedWriter.take();
    },
    measure(message: Outgoing<unknown>): number {
      append(message, sharedWriter);
      const { length } = sharedWriter;
      sharedWriter.truncate(0);
      return length;
    },
    validate: (message: Outgoing<unknown>) => (state ?? initialize()).validate(message),
    decode(bytes: Uint8Array): unknown {
      const { type, layout } = state ?? initialize();
      new WireFormatValidator(bytes).validateMessage(layout, bytes.length, 0);
      return type.decode(new NumberReader(asBuffer(bytes)));
    },
  };
}

function asBuffer(bytes: Uint8Array): Buffer {
  if (Buffer.isBuffer(bytes)) return bytes;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

type CodecByName = (name: string) => Codec<unknown>;

function createService(packageName: string, service: protobuf.Service, codec: CodecByName): object {
  const methods: Record<string, Method<unknown, unknown>> = {};
  for (const method of service.methodsArray)
    methods[method.name] = createMethod(packageName, method, codec);
  return methods;
}

function createMethod(
  packageName: string,
  method: protobuf.Method,
  codec: CodecByName,
): Method<unknown, unknown> {
  const request = codec(`${packageName}.${method.requestType}`);
  const response = codec(`${packageName}.${method.responseType}`);
  return {
    path: `/${packageName}.${method.parent!.name}/${method.name}`,
    originalName: method.name.charAt(0).toLowerCase() + method.name.slice(1),
    requestStream: method.requestStream === true,
    responseStream: method.responseStream === true,
    requestSerialize: request.encode,
    validateRequest: request.validate,
    requestDeserialize: request.decode,
    responseSerialize: response.encode,
    responseDeserialize: response.decode,
  };
}

const REPLACEMENT_CHARACTER = '�';

/**
 * Strict protobuf reader that returns 64-bit fields as numbers. It rejects numbers above 2^53 − 1,
 * strings that extend past their message, and invalid UTF-8. This is a subclass because protobufjs
 * configuration is global to the process.
 */
class NumberReader extends protobuf.BufferReader {
  override string(): string {
    const start = this.pos;
    const length = this.uint32();
    if (length === 0) return '';
    const textStart = this.pos;
    const end = textStart + length;
    if (end > this.len)
      throw new RangeError(`string at offset ${start} extends past the end of the message`);
    this.pos = end;
    const bytes = this.buf as Buffer;
    const text = bytes.toString('utf8', textStart, end);
    if (text.includes(REPLACEMENT_CHARACTER) && !isUtf8(bytes.subarray(textStart, end))) {
      throw new RangeError(`string at offset ${start} is not valid UTF-8`);
    }
    return text;
  }
}

/** Reads an unsigned varint of up to eight bytes, which is enough for any number below 2^53. */
function readUnsigned(this: protobuf.Reader): number {
  const { buf, len } = this;
  let value = 0;
  let scale = 1;
  for (let count = 0; count < 8; count++) {
    if (this.pos >= len) throw new RangeError('varint extends past the end of the message');
    const byte = buf[this.pos++]!;
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) return assertSafeInteger(value);
    scale *= 128;
  }
  throw new RangeError('integer exceeds 2^53 − 1');
}

function assertSafeInteger(value: number): number {
  if (value > Number.MAX_SAFE_INTEGER) throw new RangeError('integer exceeds 2^53 − 1');
  return value;
}

function rejectUnsupportedInt64(): never {
  throw new RangeError('unsupported 64-bit type: only uint64 varints are allowed');
}

// protobufjs declares these methods as returning Long objects. They are assigned outside the class
// so that they can return numbers.
Object.assign(NumberReader.prototype, {
  uint64: readUnsigned,
  int64: rejectUnsupportedInt64,
  sint64: rejectUnsupportedInt64,
  fixed64: rejectUnsupportedInt64,
  sfixed64: rejectUnsupportedInt64,
});

const VARINT = 0;
const FIXED_64 = 1;
const LENGTH_DELIMITED = 2;
const FIXED_32 = 5;
const UINT32_MAX = 0xffff_ffff;
/** Maximum length of a varint that encodes a 64-bit number. */
const VARINT_BYTES_MAX = 10;
/** Maximum message nesting depth. The deepest message in the schema needs half of this. */
const DEPTH_MAX = 16;

interface FieldLayout {
  /** The wire type of a single, unpacked value of the field. */
  readonly wireType: number;
  /** True for repeated numeric fields, which may also use packed encoding. */
  readonly isPackable: boolean;
  /** True if the varint must fit in 32 bits. 64-bit values are range-checked by `NumberReader`. */
  readonly is32Bits: boolean;
  /** Layout of the nested message or map entry; undefined for scalar fields. */
  readonly message: MessageLayout | undefined;
}

/** The fields of a message type, indexed by field number. */
type FieldLayouts = readonly (FieldLayout | undefined)[];

interface MessageLayout {
  /** Undefined for a map entry. */
  readonly type: protobuf.Type | undefined;
  /** Undefined until the first message of the type is validated. */
  fields: FieldLayouts | undefined;
}

const layoutCache = new WeakMap<protobuf.Type, MessageLayout>();

/**
 * Returns the layout used to validate the wire format of a message before decoding it. The
 * protobufjs decoder looks only at field numbers: it would read a varint as a string length,
 * truncate numbers to 32 bits, and descend into groups, which Rollcall never sends. The validation
 * is cheap: one pass without allocations.
 */
function getMessageLayout(type: protobuf.Type): MessageLayout {
  const cachedLayout = layoutCache.get(type);
  if (cachedLayout !== undefined) return cachedLayout;
  const layout = { type, fields: undefined };
  layoutCache.set(type, layout);
  return layout;
}

function createFieldLayouts(type: protobuf.Type): FieldLayouts {
  const fields: (FieldLayout | undefined)[] = [];
  for (const field of resolveFields(type)) fields[field.id] = toFieldLayout(field);
  return fields;
}

function toFieldLayout(field: protobuf.Field): FieldLayout {
  if (field instanceof protobuf.MapField) {
    const key = toScalarLayout(field.keyType, false);
    return {
      ...NESTED_MESSAGE_LAYOUT,
      message: {
        type: undefined,
        fields: [undefined, key, { ...toValueLayout(field), isPackable: false }],
      },
    };
  }
  return toValueLayout(field);
}

const NESTED_MESSAGE_LAYOUT = { wireType: LENGTH_DELIMITED, isPackable: false, is32Bits: false };

function toValueLayout(field: protobuf.Field): FieldLayout {
  const { resolvedType } = field.resolve();
  if (resolvedType instanceof protobuf.Type)
    return { ...NESTED_MESSAGE_LAYOUT, message: getMessageLayout(resolvedType) };
  return toScalarLayout(resolvedType === null ? field.type : 'uint32', field.repeated);
}

function toScalarLayout(type: string, isRepeated: boolean): FieldLayout {
  const wireType = (protobuf.types.basic as Record<string, number>)[type]!;
  const isVarint = wireType === VARINT;
  const is32Bits = isVarint && !(type in protobuf.types.long);
  return {
    wireType,
    isPackable: wireType !== LENGTH_DELIMITED && isRepeated,
    is32Bits,
    message: undefined,
  };
}

/** Validates encoded bytes against a message layout. Throws RangeError if they do not match. */
class WireFormatValidator {
  readonly #bytes: Uint8Array;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  validateMessage(layout: MessageLayout, end: number, depth: number): void {
    if (depth > DEPTH_MAX) throw new RangeError('message is nested too deeply');
    layout.fields ??= createFieldLayouts(layout.type!);
    const { fields } = layout;
    while (this.#offset < end) {
      const tag = this.#readVarint32(end);
      const fieldNumber = tag >>> 3;
      if (fieldNumber === 0)
        throw new RangeError(`invalid field number 0 at offset ${this.#offset}`);
      const fieldLayout = fields[fieldNumber];
      const wireType = tag & 7;
      if (fieldLayout === undefined) this.#skip(wireType, end);
      else if (wireType === LENGTH_DELIMITED)
        this.#validateLengthDelimited(fieldLayout, this.#readFieldEnd(end), depth);
      else if (wireType !== fieldLayout.wireType)
        throw new RangeError(`field ${fieldNumber} has unexpected wire type ${wireType}`);
      else if (fieldLayout.is32Bits) this.#readVarint32(end);
      else this.#skip(wireType, end);
    }
  }

  #validateLengthDelimited(fieldLayout: FieldLayout, end: number, depth: number): void {
    if (fieldLayout.message !== undefined)
      this.validateMessage(fieldLayout.message, end, depth + 1);
    else if (fieldLayout.isPackable)
      while (this.#offset < end) this.#validatePackedElement(fieldLayout, end);
    else if (fieldLayout.wireType !== LENGTH_DELIMITED)
      throw new RangeError('a numeric field was encoded as length-delimited');
    else this.#offset = end;
  }

  #validatePackedElement({ is32Bits, wireType }: FieldLayout, end: number): void {
    if (is32Bits) this.#readVarint32(end);
    else this.#skip(wireType, end);
  }

  #skip(wireType: number, end: number): void {
    if (wireType === VARINT) this.#skipVarint(end);
    else if (wireType === LENGTH_DELIMITED) this.#offset = this.#readFieldEnd(end);
    else if (wireType === FIXED_64) this.#advance(8, end);
    else if (wireType === FIXED_32) this.#advance(4, end);
    else throw new RangeError(`unsupported wire type ${wireType} at offset ${this.#offset}`);
  }

  #readFieldEnd(end: number): number {
    const length = this.#readVarint32(end);
    if (this.#offset + length > end)
      throw new RangeError(`field length ${length} extends past the end of the message`);
    return this.#offset + length;
  }

  #advance(bytes: number, end: number): void {
    this.#offset += bytes;
    if (this.#offset > end)
      throw new RangeError('fixed-size number extends past the end of the message');
  }

  #readVarint32(end: number): number {
    const firstByte = this.#bytes[this.#offset];
    if (firstByte !== undefined && firstByte < 0x80 && this.#offset < end) {
      this.#offset++;
      return firstByte;
    }
    return this.#readMultiByteVarint32(end);
  }

  #readMultiByteVarint32(end: number): number {
    let value = 0;
    for (let scale = 1; this.#offset < end; scale *= 128) {
      const byte = this.#bytes[this.#offset++]!;
      value += (byte & 0x7f) * scale;
      if (value > UINT32_MAX || scale > UINT32_MAX)
        throw new RangeError('integer exceeds 2^32 − 1');
      if (byte < 0x80) return value;
    }
    throw new RangeError('varint extends past the end of the message');
  }

  #skipVarint(end: number): void {
    const start = this.#offset;
    while (this.#offset < end && this.#offset - start < VARINT_BYTES_MAX)
      if (this.#bytes[this.#offset++]! < 0x80) return;
    throw new RangeError('varint extends past the end of the message');
  }
}

/**
 * Validates a value to be sent. Returns the path of the invalid field and what was expected, or
 * undefined if the value is valid.
 */
export type OutgoingValidator = (value: unknown) => string | undefined;

/**
 * Error for a lone surrogate, such as `slice` leaves when it splits an emoji. A lone surrogate
 * cannot be encoded in UTF-8.
 */
const LONE_SURROGATE_ERROR =
  ': contains a lone surrogate; slice text by code points, as in [...text]';

const validatorCache = new WeakMap<protobuf.Type, OutgoingValidator>();

/**
 * Returns the validator for outgoing messages of a type. Without validation, the encoder would
 * throw on a number in a string field (on a connection shared with other requests), truncate
 * numbers, and silently drop misspelled fields. The validator reports all of these by field name.
 * Semantic validation is left to the cluster.
 */
function getOutgoingValidator(type: protobuf.Type): OutgoingValidator {
  const cachedValidator = validatorCache.get(type);
  if (cachedValidator !== undefined) return cachedValidator;
  let fields: ReadonlyMap<string, OutgoingValidator> | undefined;
  const validate = (value: unknown): string | undefined => {
    fields ??= new Map(resolveFields(type).map((it) => [it.name, createFieldValidator(it)]));
    return validateMessage(fields, value);
  };
  validatorCache.set(type, validate);
  return validate;
}

function validateMessage(
  fields: ReadonlyMap<string, OutgoingValidator>,
  value: unknown,
): string | undefined {
  if (!isObject(value)) return formatTypeError('an object', value);
  // `for...in` sees only own keys here, because outgoing messages are object literals.
  for (const name in value) {
    const fieldValue = value[name];
    if (fieldValue === undefined) continue;
    const validate = fields.get(name);
    const error = validate === undefined ? ': unknown field' : validate(fieldValue);
    if (error !== undefined) return `.${name}${error}`;
  }
  return undefined;
}

function createFieldValidator(field: protobuf.Field): OutgoingValidator {
  const validate = createValueValidator(field);
  if (field instanceof protobuf.MapField) return (value) => validateMap(validate, value);
  return field.repeated ? (value) => validateList(validate, value) : validate;
}

function createValueValidator({ type, resolvedType }: protobuf.Field): OutgoingValidator {
  if (resolvedType instanceof protobuf.Type) return getOutgoingValidator(resolvedType);
  if (resolvedType instanceof protobuf.Enum)
    return createEnumValidator(Object.values(resolvedType.values));
  if (type === 'string') return validateString;
  if (type === 'bytes') return validateBytes;
  if (type === 'bool') return validateBool;
  if (type === 'double') return validateDouble;
  return createUintValidator(type in protobuf.types.long ? Number.MAX_SAFE_INTEGER : UINT32_MAX);
}

function validateMap(validate: OutgoingValidator, value: unknown): string | undefined {
  if (!isObject(value) || Array.isArray(value)) return formatTypeError('an object', value);
  for (const key of Object.keys(value)) {
    const error = validateString(key) ?? validate(value[key]);
    if (error !== undefined) return `.${key.toWellFormed()}${error}`;
  }
  return undefined;
}

function validateList(validate: OutgoingValidator, value: unknown): string | undefined {
  if (!Array.isArray(value)) return formatTypeError('a list', value);
  for (let i = 0; i < value.length; i++) {
    const error = validate(value[i]);
    if (error !== undefined) return `[${i}]${error}`;
  }
  return undefined;
}

/**
 * Validates that a value is a well-formed string. Also used for node data that is passed as a
 * string.
 */
export function validateString(value: unknown): string | undefined {
  if (typeof value !== 'string') return formatTypeError('a string', value);
  return value.isWellFormed() ? undefined : LONE_SURROGATE_ERROR;
}

function validateBytes(value: unknown): string | undefined {
  return value instanceof Uint8Array ? undefined : formatTypeError('bytes', value);
}

function validateBool(value: unknown): string | undefined {
  return typeof value === 'boolean' ? undefined : formatTypeError('true or false', value);
}

function validateDouble(value: unknown): string | undefined {
  return Number.isFinite(value) ? undefined : formatTypeError('a finite number', value);
}

function createUintValidator(max: number): OutgoingValidator {
  return (value) => {
    const isInRange = Number.isInteger(value) && (value as number) >= 0 && (value as number) <= max;
    return isInRange ? undefined : formatTypeError(`an integer from 0 to ${max}`, value);
  };
}

function createEnumValidator(values: readonly number[]): OutgoingValidator {
  const allowedValues = new Set<unknown>(values);
  return (value) => (allowedValues.has(value) ? undefined : ': unknown enum value');
}

function formatTypeError(expectation: string, value: unknown): string {
  return `: must be ${expectation}, got ${describeValue(value)}`;
}

function describeValue(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  const type = typeof value;
  return type === 'number' || type === 'boolean'
    ? `the ${type} ${value}`
    : `${type === 'object' ? 'an' : 'a'} ${type}`;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}
