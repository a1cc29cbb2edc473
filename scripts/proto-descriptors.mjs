/**
 * Generates src/common/gen/descriptors.ts for scripts/proto.mjs: the serialized FileDescriptorProto of each
 * file that gRPC server reflection serves. The converter of protobufjs cannot be used, because it
 * merges files by package and writes relative type names.
 */
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor/index.js';

const WELL_KNOWN = ['any', 'duration', 'empty', 'field_mask', 'struct', 'timestamp', 'wrappers'];

/** Returns the text of the module. `files` are .proto files, as `{ name, source }`. */
export function generateDescriptors(files) {
  const wellKnown = WELL_KNOWN.map((type) => {
    const name = `google/protobuf/${type}.proto`;
    return { name, source: protobuf.common.get(name).nested };
  });
  return [
    '/** Generated from proto/ by scripts/proto.mjs: do not edit. FileDescriptorProtos in base64. */',
    'export const DESCRIPTORS: readonly string[] = [',
    ...describe([...wellKnown, ...files]).map((bytes) => `  '${bytes.toString('base64')}',`),
    '];',
    '',
  ].join('\n');
}

const LABEL_OPTIONAL = 1;
const LABEL_REPEATED = 3;
const TYPE_MESSAGE = 11;
const TYPE_ENUM = 14;

const SCALARS = {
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
function describe(files) {
  const root = new protobuf.Root();
  const parsed = files.map((file) => addFile(root, file));
  root.resolveAll();
  return parsed.map(describeFile);
}

function addFile(root, { name, source }) {
  const before = new Set(objectsOf(root));
  let imports = [];
  if (typeof source === 'string') {
    imports = protobuf.parse(source, root, { keepCase: true }).imports ?? [];
  } else {
    root.addJSON(source);
  }
  const objects = objectsOf(root).filter((object) => !before.has(object));
  const packageName = objects[0]?.parent?.fullName.slice(1) ?? '';
  return { name, imports, packageName, objects };
}

/** Declared at the top of a package. */
function objectsOf(namespace) {
  return namespace.nestedArray.flatMap((nested) => {
    const isPackage =
      nested instanceof protobuf.Namespace &&
      !(nested instanceof protobuf.Type || nested instanceof protobuf.Service);
    return isPackage ? objectsOf(nested) : [nested];
  });
}

function describeFile({ name, imports, packageName, objects }) {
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
  const bytes = descriptor.FileDescriptorProto.encode(message).finish();
  return Buffer.from(bytes);
}

function messageType(type) {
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

function fieldType(field) {
  const isMap = field instanceof protobuf.MapField;
  const entry = `${field.parent.fullName}.${entryName(field)}`;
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

function oneofIndex(field) {
  return field.parent.oneofsArray.indexOf(field.partOf);
}

function valueType(field) {
  const { resolvedType } = field;
  if (resolvedType === null) return { type: SCALARS[field.type] };
  const type = resolvedType instanceof protobuf.Enum ? TYPE_ENUM : TYPE_MESSAGE;
  return { type, typeName: resolvedType.fullName };
}

/** The message that stands for an entry of a map. */
function entryType(field) {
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

function entryName(field) {
  return `${protobuf.util.ucFirst(protobuf.util.camelCase(field.name))}Entry`;
}

function enumType({ name, values }) {
  return { name, value: Object.entries(values).map(([key, number]) => ({ name: key, number })) };
}

function serviceType(service) {
  return {
    name: service.name,
    method: service.methodsArray.map((method) => ({
      name: method.name,
      inputType: method.resolvedRequestType.fullName,
      outputType: method.resolvedResponseType.fullName,
      clientStreaming: method.requestStream === true,
      serverStreaming: method.responseStream === true,
    })),
  };
}
