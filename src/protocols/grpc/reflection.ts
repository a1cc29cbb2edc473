/**
 * gRPC server reflection: what services there are and how their messages look, so that grpcurl and its
 * like work without our .proto files. Knows well-known types by file name too, which the library for
 * this does not. Descriptors are built when somebody asks for the first time, and by hand: protobufjs merges files
 * by package and names types relatively.
 */
import { status } from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor/index.js';
import { RollcallError } from '../../model/errors.js';
import type { Method, Outgoing } from '../../rpc/message-types.js';
import { loadSchema, readProto } from '../../rpc/schema.js';
import { Malformed, tolerant } from './recovery-interceptor.js';
import { callStatus } from './status.js';
import type { ServerCall } from './wire/call.js';

const REFLECTION_FILE = 'grpc/reflection/v1/reflection.proto';
const FILES = [
  'rollcall/v1/errors.proto',
  'rollcall/v1/tree.proto',
  'rollcall/v1/catalog.proto',
  'rollcall/v1/sessions.proto',
  'rollcall/v1/calls.proto',
  'rollcall/v1/cluster.proto',
  'rollcall/v1/access.proto',
  REFLECTION_FILE,
  'grpc/health/v1/health.proto',
];
const WELL_KNOWN = ['any', 'duration', 'empty', 'field_mask', 'struct', 'timestamp', 'wrappers'];

export interface ReflectionRequest {
  readonly host: string;
  readonly fileByFilename: string | undefined;
  readonly fileContainingSymbol: string | undefined;
  readonly allExtensionNumbersOfType: string | undefined;
  readonly listServices: string | undefined;
  readonly messageRequest?: string;
}

export interface ReflectionResponse {
  readonly validHost: string;
  readonly originalRequest: ReflectionRequest;
  readonly fileDescriptorResponse: { readonly fileDescriptorProto: readonly Uint8Array[] };
  readonly listServicesResponse: { readonly service: readonly { readonly name: string }[] };
  readonly errorResponse: { readonly errorCode: number; readonly errorMessage: string };
}

type Reflection = {
  readonly ServerReflectionInfo: Method<ReflectionRequest, ReflectionResponse>;
};

/** Under its name, and under the one before it that older tools still use: the messages are the same. */
export function reflectionServices(): readonly Reflection[] {
  const name = 'grpc.reflection.v1.ServerReflection';
  const current = tolerant(loadSchema([REFLECTION_FILE]).service<Reflection>(name));
  const path = '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo';
  return [current, { ServerReflectionInfo: { ...current.ServerReflectionInfo, path } }];
}

/** Of all callers together, some 25 MB: tools ask one question after the other. */
const UNREAD_ANSWERS_MAX = 256;
const UNREAD = new RollcallError(
  'OVERLOADED',
  'too many answers wait for callers that do not read them',
);
let unread = 0;

type Call = ServerCall<ReflectionRequest | Malformed, Outgoing<ReflectionResponse>>;

/** Anybody may ask, and an answer is a thousand times as long as its question: few wait for those who read slowly. */
export function reflect(call: Call): void {
  let own = 0;
  const count = (more: number): void => {
    own += more;
    unread += more;
  };
  call.on('data', (request: ReflectionRequest | Malformed) => {
    if (request instanceof Malformed) return void call.emit('error', callStatus(request.error));
    if (unread >= UNREAD_ANSWERS_MAX) return void call.emit('error', callStatus(UNREAD));
    count(1);
    // Of a call that was cut off this comes after its end, when nothing is counted any more.
    call.write(answer(request), () => own > 0 && count(-1));
  });
  call.on('end', () => call.end());
  call.once('close', () => count(-own));
}

export function answer(request: ReflectionRequest): Outgoing<ReflectionResponse> {
  const frame = { validHost: request.host, originalRequest: request };
  return { ...frame, ...(answerOf(request) ?? notFound(request)) };
}

function answerOf(request: ReflectionRequest): Outgoing<ReflectionResponse> | undefined {
  const { byName, bySymbol, services } = described();
  switch (request.messageRequest) {
    case 'listServices':
      return { listServicesResponse: { service: services.map((name) => ({ name })) } };
    case 'fileByFilename':
      return withImports(byName.get(request.fileByFilename!));
    case 'fileContainingSymbol':
      return withImports(bySymbol.get(request.fileContainingSymbol!));
    default:
      return undefined;
  }
}

function notFound({ messageRequest }: ReflectionRequest): Outgoing<ReflectionResponse> {
  const isKnown = messageRequest?.startsWith('file') === true;
  const errorCode = isKnown ? status.NOT_FOUND : status.UNIMPLEMENTED;
  return { errorResponse: { errorCode, errorMessage: isKnown ? 'not found' : 'not supported' } };
}

/** The file first, then everything that it needs. */
function withImports(file: DescribedFile | undefined): Outgoing<ReflectionResponse> | undefined {
  if (file === undefined) return undefined;
  const { byName } = described();
  const needed = new Set([file]);
  for (const each of needed) {
    for (const name of each.imports) {
      const imported = byName.get(name);
      if (imported !== undefined) needed.add(imported);
    }
  }
  const fileDescriptorProto = [...needed].map(({ bytes }) => bytes);
  return { fileDescriptorResponse: { fileDescriptorProto } };
}

interface Described {
  readonly byName: ReadonlyMap<string, DescribedFile>;
  readonly bySymbol: ReadonlyMap<string, DescribedFile>;
  readonly services: readonly string[];
}

let cached: Described | undefined;

function described(): Described {
  cached ??= index(describe(sources()));
  return cached;
}

function index(files: readonly DescribedFile[]): Described {
  const bySymbol = new Map(
    files.flatMap((file) => file.symbols.map((symbol) => [symbol, file] as const)),
  );
  const byName = new Map(files.map((file) => [file.name, file]));
  return { byName, bySymbol, services: files.flatMap(({ services }) => services).sort() };
}

function sources(): ProtoFile[] {
  const wellKnown = WELL_KNOWN.map((name) => {
    const file = `google/protobuf/${name}.proto`;
    return { name: file, source: protobuf.common.get(file)!.nested! };
  });
  const own = FILES.map((name) => ({ name, source: readProto(name) }));
  return [...wellKnown, ...own];
}

/** One file as text, or (well-known types) as the JSON that protobufjs bundles. */
interface ProtoFile {
  /** As in an import. */
  readonly name: string;
  readonly source: string | object;
}

interface DescribedFile {
  readonly name: string;
  readonly imports: readonly string[];
  /** Full names of everything declared: services, methods, messages, fields, enums. */
  readonly symbols: readonly string[];
  readonly services: readonly string[];
  readonly bytes: Buffer;
}

const LABEL_OPTIONAL = 1;
const LABEL_REPEATED = 3;
const TYPE_MESSAGE = 11;
const TYPE_ENUM = 14;

const SCALARS: Readonly<Record<string, number>> = {
  double: 1,
  float: 2,
  int64: 3,
  uint64: 4,
  int32: 5,
  fixed64: 6,
  fixed32: 7,
  bool: 8,
  string: 9,
  bytes: 12,
  uint32: 13,
  sfixed32: 15,
  sfixed64: 16,
  sint32: 17,
  sint64: 18,
};

/** All files at once, because they refer to each other. */
function describe(files: readonly ProtoFile[]): DescribedFile[] {
  const root = new protobuf.Root();
  const parsed = files.map((file) => addFile(root, file));
  root.resolveAll();
  return parsed.map(describeFile);
}

interface Parsed {
  readonly name: string;
  readonly imports: readonly string[];
  readonly packageName: string;
  readonly objects: readonly protobuf.ReflectionObject[];
}

function addFile(root: protobuf.Root, { name, source }: ProtoFile): Parsed {
  const before = new Set(objectsOf(root));
  let imports: readonly string[] = [];
  if (typeof source === 'string') {
    imports = protobuf.parse(source, root, { keepCase: true }).imports ?? [];
  } else {
    root.addJSON(source as { [name: string]: protobuf.AnyNestedObject });
  }
  const objects = objectsOf(root).filter((object) => !before.has(object));
  const packageName = objects[0]?.parent?.fullName.slice(1) ?? '';
  return { name, imports, packageName, objects };
}

/** Declared at the top of a package. */
function objectsOf(namespace: protobuf.NamespaceBase): protobuf.ReflectionObject[] {
  return namespace.nestedArray.flatMap((nested) => {
    const isPackage =
      nested instanceof protobuf.Namespace &&
      !(nested instanceof protobuf.Type || nested instanceof protobuf.Service);
    return isPackage ? objectsOf(nested) : [nested];
  });
}

function describeFile({ name, imports, packageName, objects }: Parsed): DescribedFile {
  const types = objects.filter((object) => object instanceof protobuf.Type);
  const services = objects.filter((object) => object instanceof protobuf.Service);
  const enums = objects.filter((object) => object instanceof protobuf.Enum);
  const message = {
    name,
    package: packageName,
    dependency: imports,
    messageType: types.map(messageType),
    enumType: enums.map(enumType),
    service: services.map(serviceType),
    syntax: 'proto3',
  };
  const bytes = descriptor.FileDescriptorProto.encode(message as never).finish() as Buffer;
  const names = services.map((service) => service.fullName.slice(1));
  return { name, imports, symbols: objects.flatMap(symbolsOf), services: names, bytes };
}

function symbolsOf(object: protobuf.ReflectionObject): string[] {
  const own = object.fullName.slice(1);
  if (object instanceof protobuf.Type) {
    const fields = object.fieldsArray.map((field) => `${own}.${field.name}`);
    return [own, ...fields, ...object.nestedArray.flatMap(symbolsOf)];
  }
  if (object instanceof protobuf.Service) {
    return [own, ...object.methodsArray.map((method) => `${own}.${method.name}`)];
  }
  return [own];
}

function messageType(type: protobuf.Type): object {
  const nested = type.nestedArray;
  const maps = type.fieldsArray.filter((field) => field instanceof protobuf.MapField);
  return {
    name: type.name,
    field: type.fieldsArray.map(fieldType),
    nestedType: [
      ...nested.filter((object) => object instanceof protobuf.Type).map(messageType),
      ...maps.map(entryType),
    ],
    enumType: nested.filter((object) => object instanceof protobuf.Enum).map(enumType),
    oneofDecl: type.oneofsArray.map(({ name }) => ({ name })),
  };
}

function fieldType(field: protobuf.Field): object {
  const isMap = field instanceof protobuf.MapField;
  const entry = `${field.parent!.fullName}.${entryName(field)}`;
  const oneof = field.partOf ? { oneofIndex: oneofIndex(field) } : {};
  return {
    name: field.name,
    number: field.id,
    label: isMap || field.repeated ? LABEL_REPEATED : LABEL_OPTIONAL,
    ...(isMap ? { type: TYPE_MESSAGE, typeName: entry } : valueType(field)),
    ...oneof,
    jsonName: protobuf.util.camelCase(field.name),
  };
}

function oneofIndex(field: protobuf.Field): number {
  return (field.parent as protobuf.Type).oneofsArray.indexOf(field.partOf!);
}

function valueType(field: protobuf.FieldBase): object {
  const { resolvedType } = field;
  if (resolvedType === null) return { type: SCALARS[field.type] };
  const type = resolvedType instanceof protobuf.Enum ? TYPE_ENUM : TYPE_MESSAGE;
  return { type, typeName: resolvedType.fullName };
}

/** The message that stands for an entry of a map. */
function entryType(field: protobuf.MapField): object {
  const part = { label: LABEL_OPTIONAL };
  return {
    name: entryName(field),
    field: [
      { ...part, name: 'key', number: 1, type: SCALARS[field.keyType], jsonName: 'key' },
      { ...part, name: 'value', number: 2, ...valueType(field), jsonName: 'value' },
    ],
    options: { mapEntry: true },
  };
}

function entryName(field: protobuf.FieldBase): string {
  return `${protobuf.util.ucFirst(protobuf.util.camelCase(field.name))}Entry`;
}

function enumType({ name, values }: protobuf.Enum): object {
  return { name, value: Object.entries(values).map(([key, number]) => ({ name: key, number })) };
}

function serviceType(service: protobuf.Service): object {
  return {
    name: service.name,
    method: service.methodsArray.map((method) => ({
      name: method.name,
      inputType: method.resolvedRequestType!.fullName,
      outputType: method.resolvedResponseType!.fullName,
      clientStreaming: method.requestStream === true,
      serverStreaming: method.responseStream === true,
    })),
  };
}
