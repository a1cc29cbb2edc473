/**
 * Code generator for src/common/gen. Run it after changing a .proto file or the package version. With
 * `--check`, it only reports whether the committed files are up to date. It generates:
 *
 * - TypeScript types for the messages, enums and services in proto/rollcall/v1, in the shape that
 *   the codecs in src/common/rpc produce.
 * - The same for proto/rollcall/internal, and for proto/xds, which the SDK does not import.
 * - The parsed .proto files and the package version as constants, because a program that is bundled
 *   into a single file cannot read them from disk.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';
import { generateDescriptors } from './proto-descriptors.mjs';

const PROTO = fileURLToPath(new URL('../proto/', import.meta.url));
const GEN = fileURLToPath(new URL('../src/common/gen/', import.meta.url));
const PACKAGE_FILE = new URL('../package.json', import.meta.url);
const PACKAGE = 'rollcall.v1';
const AGENT_FILE = 'rollcall/internal/v1/agent.proto';
const XDS_FILE = 'xds/xds.proto';
const LINE_MAX = 100;
const MODULES = [
  'errors',
  'tree',
  'coordination',
  'sessions',
  'release',
  'catalog',
  'traffic',
  'cluster',
  'access',
];
/** The files that gRPC server reflection serves. The internal protocols are not among them. */
const REFLECTED = [
  ...MODULES.map((name) => `rollcall/v1/${name}.proto`),
  'grpc/reflection/v1/reflection.proto',
  'grpc/health/v1/health.proto',
];

const NUMBERS = new Set(['double', 'float', 'int32', 'uint32', 'sint32', 'fixed32', 'sfixed32']);
const LONGS = new Set(['int64', 'uint64', 'sint64', 'fixed64', 'sfixed64']);

/** Returns a map from each file name in src/common/gen to its generated content. */
export function generate() {
  const sources = MODULES.map((name) => `rollcall/v1/${name}.proto`);
  const definitions = loadDefinitions(PACKAGE, sources);
  const files = new Map();
  for (const name of MODULES) {
    const moduleObjects = definitions.filter((object) => getModuleName(object) === name);
    files.set(`${name}.ts`, generateModule(`rollcall/v1/${name}.proto`, moduleObjects));
  }
  files.set('index.ts', generateIndex(definitions));
  files.set('protos.ts', generateProtos('PROTOS', listProtoFiles()));
  files.set(
    'agent.ts',
    generateModule(AGENT_FILE, loadDefinitions('rollcall.internal.v1', [AGENT_FILE])),
  );
  files.set('xds.ts', generateModule(XDS_FILE, loadDefinitions('rollcall.xds', [XDS_FILE])));
  files.set('xds-protos.ts', generateProtos('XDS_PROTOS', [XDS_FILE]));
  const reflected = REFLECTED.map((name) => ({ name, source: readFileSync(PROTO + name, 'utf8') }));
  files.set('descriptors.ts', generateDescriptors(reflected));
  files.set('version.ts', generateVersion());
  return files;
}

function loadDefinitions(packageName, sources) {
  const root = new protobuf.Root();
  root.resolvePath = (_origin, target) => PROTO + target;
  root.loadSync(sources, { alternateCommentMode: true });
  stripEnumPrefixes(root);
  const namespace = /** @type {protobuf.Namespace} */ (root.resolveAll().lookup(packageName));
  return namespace.nestedArray;
}

/**
 * Shortens the enum values of the public API, such as INSTANCE_STATE_UP to UP. Protobuf needs the
 * prefix because all values of a package share one scope. TypeScript and the REST API do not.
 */
function stripEnumPrefixes(root) {
  for (const object of root.lookup(PACKAGE)?.nestedArray ?? []) {
    if (!(object instanceof protobuf.Enum)) continue;
    const prefix = `${toConstantCase(object.name)}_`;
    for (const [name, number] of Object.entries(object.values)) {
      const comment = object.comments[name];
      object.remove(name).add(name.replace(prefix, ''), number, comment);
    }
  }
}

/** Returns all .proto files except that of xDS. */
function listProtoFiles() {
  return readdirSync(PROTO, { recursive: true })
    .map((name) => name.replaceAll('\\', '/'))
    .filter((name) => name.endsWith('.proto') && name !== XDS_FILE)
    .sort();
}

function toConstantCase(name) {
  return name.replace(/(?<=[a-z\d])(?=[A-Z])/g, '_').toUpperCase();
}

/** Generates one JSON string per declaration, so that a process parses only those that it uses. */
function generateProtos(constantName, sources) {
  const root = new protobuf.Root();
  root.resolvePath = (_origin, target) => PROTO + target;
  root.loadSync(sources);
  stripEnumPrefixes(root);
  const packages = listPackages(root).flatMap(({ fullName, nestedArray }) => [
    `  '${fullName.slice(1)}': {`,
    ...nestedArray.map((object) => `    ${object.name}: '${JSON.stringify(object.toJSON())}',`),
    '  },',
  ]);
  return `${[
    '/** Generated from proto/ by scripts/proto.mjs: do not edit. Messages, enums and services by package, as protobufjs JSON. */',
    `export const ${constantName}: Readonly<Record<string, Readonly<Record<string, string>>>> = {`,
    ...packages,
    '};',
  ].join('\n')}\n`;
}

/** Returns the namespaces that contain declarations. */
function listPackages(namespace) {
  const isNamespace = (object) => object.constructor === protobuf.Namespace;
  const { nestedArray } = namespace;
  return nestedArray.every(isNamespace) ? nestedArray.flatMap(listPackages) : [namespace];
}

function generateVersion() {
  const { version } = JSON.parse(readFileSync(PACKAGE_FILE, 'utf8'));
  return [
    '/** Generated from package.json by scripts/proto.mjs: do not edit. */',
    `export const VERSION = '${version}';`,
    '',
  ].join('\n');
}

function getModuleName(object) {
  return object.filename.slice(object.filename.lastIndexOf('/') + 1, -'.proto'.length);
}

function generateModule(source, objects) {
  const name = getModuleName({ filename: source });
  const imports = new Map();
  const parts = objects.map((object) => generateDeclaration(object, name, imports));
  const head = [`/** Generated from proto/${source} by scripts/proto.mjs: do not edit. */`];
  if (objects.some((object) => object instanceof protobuf.Service)) {
    head.push("import type { Method } from '../rpc/message-types.js';");
  }
  for (const from of [...imports.keys()].sort()) {
    const names = [...imports.get(from)].sort().join(', ');
    head.push(...formatImport(names, from));
  }
  return `${[head.join('\n'), ...parts].join('\n\n')}\n`;
}

function formatImport(names, from) {
  const line = `import type { ${names} } from './${from}.js';`;
  if (line.length <= 100) return [line];
  return [
    'import type {',
    ...names.split(', ').map((typeName) => `  ${typeName},`),
    `} from './${from}.js';`,
  ];
}

function generateDeclaration(object, module, imports) {
  const importType = (type) => {
    const from = getModuleName(type);
    if (from !== module) imports.set(from, (imports.get(from) ?? new Set()).add(type.name));
    return type.name;
  };
  if (object instanceof protobuf.Enum) return generateEnum(object);
  if (object instanceof protobuf.Service) return generateService(object, importType);
  return generateMessage(object, importType);
}

function generateEnum(object) {
  const lines = Object.entries(object.values).map(
    ([key, value]) => `${formatDocComment(object.comments[key], '  ')}  ${key}: ${value},`,
  );
  return `${formatDocComment(object.comment)}export const ${object.name} = {\n${lines.join('\n')}\n} as const;`;
}

function generateMessage(type, importType) {
  const doc = formatDocComment(type.comment);
  const lines = type.fieldsArray.map(
    (field) =>
      `${formatDocComment(field.comment, '  ')}  readonly ${field.name}: ${toFieldType(field, importType)};`,
  );
  for (const oneof of type.oneofsArray) {
    const names = oneof.fieldsArray.map((field) => `'${field.name}'`);
    lines.push(
      `  /** Name of the oneof field that is set. */\n  readonly ${oneof.name}?:${formatUnion(names, oneof.name)};`,
    );
  }
  if (lines.length === 0) return `${doc}export type ${type.name} = Readonly<Record<never, never>>;`;
  return `${doc}export interface ${type.name} {\n${lines.join('\n')}\n}`;
}

/**
 * Formats a union type as the code formatter would: on one line if it fits, otherwise one variant
 * per line.
 */
function formatUnion(names, propertyName) {
  const inline = names.join(' | ');
  return `  readonly ${propertyName}?: ${inline};`.length <= LINE_MAX
    ? ` ${inline}`
    : names.map((name) => `\n    | ${name}`).join('');
}

function toFieldType(field, importType) {
  const elementType = toElementType(field, importType);
  if (field.map) return `Readonly<Record<string, ${elementType}>>`;
  if (field.repeated) return `readonly ${elementType}[]`;
  const canBeAbsent = field.partOf || field.resolvedType instanceof protobuf.Type;
  return canBeAbsent ? `${elementType} | undefined` : elementType;
}

function toElementType(field, importType) {
  if (field.resolvedType instanceof protobuf.Enum) return 'number';
  if (field.resolvedType) return importType(field.resolvedType);
  if (NUMBERS.has(field.type) || LONGS.has(field.type)) return 'number';
  if (field.type === 'bool') return 'boolean';
  return field.type === 'bytes' ? 'Uint8Array' : 'string';
}

function generateService(service, importType) {
  const lines = service.methodsArray.map((method) => {
    const types = `${importType(method.resolvedRequestType)}, ${importType(method.resolvedResponseType)}`;
    return `${formatDocComment(method.comment, '  ')}  readonly ${method.name}: Method<${types}>;`;
  });
  return `${formatDocComment(service.comment)}export type ${service.name} = {\n${lines.join('\n')}\n};`;
}

function formatDocComment(text, indent = '') {
  if (!text) return '';
  const lines = text.split('\n');
  if (lines.length === 1) return `${indent}/** ${lines[0]} */\n`;
  return `${indent}/**\n${lines.map((line) => `${indent} *${line && ` ${line}`}\n`).join('')}${indent} */\n`;
}

function generateIndex(definitions) {
  const exports = [...MODULES].sort().map((name) => `export * from './${name}.js';`);
  const imports = [...MODULES]
    .sort()
    .map((name) => `import type * as ${name} from './${name}.js';`);
  const entries = (kind) =>
    definitions
      .filter((object) => object instanceof kind)
      .map((object) => `  ${object.name}: ${getModuleName(object)}.${object.name};`)
      .sort();
  return [
    '/** Generated from proto/rollcall/v1 by scripts/proto.mjs: do not edit. */',
    ...imports,
    '',
    ...exports,
    '',
    '/** Maps each message name to its type. */',
    'export interface Messages {',
    ...entries(protobuf.Type),
    '}',
    '',
    '/** Maps each service name to its type. */',
    'export interface Services {',
    ...entries(protobuf.Service),
    '}',
    '',
  ].join('\n');
}

function findStaleFiles(files) {
  return [...files].filter(([name, text]) => {
    try {
      return readFileSync(GEN + name, 'utf8') !== text;
    } catch {
      return true;
    }
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const staleFiles = findStaleFiles(generate());
  if (process.argv.includes('--check')) {
    for (const [name] of staleFiles)
      console.error(`src/common/gen/${name} is out of date: run node scripts/proto.mjs`);
    process.exitCode = staleFiles.length > 0 ? 1 : 0;
  } else {
    for (const [name, text] of staleFiles) writeFileSync(GEN + name, text);
  }
}
