/**
 * Code generator for src/gen. Run it after changing a .proto file or the package version. With
 * `--check`, it only reports whether the committed files are up to date. It generates:
 *
 * - TypeScript types for the messages, enums and services in proto/rollcall/v1, in the shape that
 *   the codecs in src/rpc produce.
 * - Protobuf field tags for the hand-written encoders.
 * - The .proto sources and the package version as constants, because a program that is bundled into
 *   a single file cannot read them from disk.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';
import { generateDescriptors } from './proto-descriptors.mjs';

const PROTO = fileURLToPath(new URL('../proto/', import.meta.url));
const SOURCES = fileURLToPath(new URL('../src/', import.meta.url));
const GEN = fileURLToPath(new URL('../src/gen/', import.meta.url));
const PACKAGE_FILE = new URL('../package.json', import.meta.url);
const PACKAGE = 'rollcall.v1';
const LINE_MAX = 100;
const MODULES = ['errors', 'tree', 'sessions', 'catalog', 'calls', 'cluster', 'access'];
/** The files that gRPC server reflection serves. The peer protocol is not among them. */
const REFLECTED = [
  ...MODULES.map((name) => `rollcall/v1/${name}.proto`),
  'grpc/reflection/v1/reflection.proto',
  'grpc/health/v1/health.proto',
];

const NUMBERS = new Set(['double', 'float', 'int32', 'uint32', 'sint32', 'fixed32', 'sfixed32']);
const LONGS = new Set(['int64', 'uint64', 'sint64', 'fixed64', 'sfixed64']);

/** Returns a map from each file name in src/gen to its generated content. */
export function generate() {
  const root = new protobuf.Root();
  root.resolvePath = (_origin, target) => PROTO + target;
  root.loadSync(
    MODULES.map((name) => `rollcall/v1/${name}.proto`),
    { alternateCommentMode: true },
  );
  root.resolveAll();
  const all = root.lookup(PACKAGE).nestedArray;
  const files = new Map();
  for (const name of MODULES) {
    const own = all.filter((object) => moduleOf(object) === name);
    files.set(`${name}.ts`, moduleText(name, own));
  }
  files.set('index.ts', indexText(all));
  files.set('tags.ts', tagsText(all));
  files.set('protos.ts', protosText());
  const reflected = REFLECTED.map((name) => ({ name, source: readFileSync(PROTO + name, 'utf8') }));
  files.set('descriptors.ts', generateDescriptors(reflected));
  files.set('version.ts', versionText());
  return files;
}

/**
 * Generates the protobuf wire tags, but only for the fields that hand-written encoders use (about
 * one in ten). The other tags would add several kilobytes to the package.
 */
function tagsText(all) {
  const used = tagsInSources();
  const messages = all.filter((object) => object instanceof protobuf.Type);
  const tags = messages.flatMap((type) => type.fieldsArray.map((field) => [tagName(field), field]));
  const names = new Set(tags.map(([name]) => name));
  if (names.size < tags.length) throw new Error('two protobuf fields map to the same tag constant name');
  return [
    '/** Generated from proto/rollcall/v1 by scripts/proto.mjs: do not edit. MESSAGE_FIELD: (number << 3) | wire type. */',
    ...tags
      .filter(([name]) => used.has(name))
      .map(([name, field]) => `export const ${name} = ${(field.id << 3) | wireType(field)};`),
    '',
  ].join('\n');
}

/** Returns the names of the tag constants that the sources reference as `tags.MESSAGE_FIELD`. */
function tagsInSources() {
  const sources = readdirSync(SOURCES, { recursive: true }).filter((path) => path.endsWith('.ts'));
  const texts = sources.map((path) => readFileSync(SOURCES + path, 'utf8'));
  const importing = texts.filter((text) => text.includes('gen/tags.js'));
  return new Set(importing.flatMap((text) => text.match(/(?<=\btags\.)[A-Z\d_]+/g) ?? []));
}

function tagName({ parent, name }) {
  return `${parent.name}_${name}`.replace(/(?<=[a-z\d])(?=[A-Z])/g, '_').toUpperCase();
}

function wireType(field) {
  if (field.map || field.repeated || field.resolvedType instanceof protobuf.Type) return 2;
  return field.resolvedType ? 0 : protobuf.types.basic[field.type];
}

function protosText() {
  const names = readdirSync(PROTO, { recursive: true })
    .map((name) => name.replaceAll('\\', '/'))
    .filter((name) => name.endsWith('.proto'))
    .sort();
  const entries = names.map((name) => {
    const source = withoutComments(readFileSync(PROTO + name, 'utf8'));
    return `  '${name}': \`\n${source}\`,`;
  });
  return `${[
    '/** Generated from proto/ by scripts/proto.mjs: do not edit. The .proto sources by import path, without comments. */',
    'export const PROTOS: Readonly<Record<string, string>> = {',
    ...entries,
    '};',
  ].join('\n')}\n`;
}

function withoutComments(source) {
  const code = source.replace(
    /("(?:[^"\\]|\\.)*")|\/\/.*|\/\*[\s\S]*?\*\//g,
    (_, text) => text ?? '',
  );
  return code.replace(/[ \t]+$/gm, '').replace(/^\n+|\n(?=\n)/g, '');
}

function versionText() {
  const { version } = JSON.parse(readFileSync(PACKAGE_FILE, 'utf8'));
  return [
    '/** Generated from package.json by scripts/proto.mjs: do not edit. */',
    `export const VERSION = '${version}';`,
    '',
  ].join('\n');
}

function moduleOf(object) {
  return object.filename.slice(object.filename.lastIndexOf('/') + 1, -'.proto'.length);
}

function moduleText(name, objects) {
  const imports = new Map();
  const parts = objects.map((object) => objectText(object, name, imports));
  const head = [
    `/** Generated from proto/rollcall/v1/${name}.proto by scripts/proto.mjs: do not edit. */`,
  ];
  if (objects.some((object) => object instanceof protobuf.Service)) {
    head.push("import type { Method } from '../rpc/message-types.js';");
  }
  for (const from of [...imports.keys()].sort()) {
    const names = [...imports.get(from)].sort().join(', ');
    head.push(...importLines(names, from));
  }
  return `${[head.join('\n'), ...parts].join('\n\n')}\n`;
}

function importLines(names, from) {
  const line = `import type { ${names} } from './${from}.js';`;
  if (line.length <= 100) return [line];
  return [
    'import type {',
    ...names.split(', ').map((each) => `  ${each},`),
    `} from './${from}.js';`,
  ];
}

function objectText(object, module, imports) {
  const use = (type) => {
    const from = moduleOf(type);
    if (from !== module) imports.set(from, (imports.get(from) ?? new Set()).add(type.name));
    return type.name;
  };
  if (object instanceof protobuf.Enum) return enumText(object);
  if (object instanceof protobuf.Service) return serviceText(object, use);
  return messageText(object, use);
}

function enumText(object) {
  const lines = Object.entries(object.values).map(
    ([key, value]) => `${comment(object.comments[key], '  ')}  ${key}: ${value},`,
  );
  return `${comment(object.comment)}export const ${object.name} = {\n${lines.join('\n')}\n} as const;`;
}

function messageText(type, use) {
  const doc = comment(type.comment);
  const lines = type.fieldsArray.map(
    (field) => `${comment(field.comment, '  ')}  readonly ${field.name}: ${fieldType(field, use)};`,
  );
  for (const oneof of type.oneofsArray) {
    const names = oneof.fieldsArray.map((field) => `'${field.name}'`);
    lines.push(
      `  /** Name of the oneof field that is set. */\n  readonly ${oneof.name}?:${union(names, oneof.name)};`,
    );
  }
  if (lines.length === 0) return `${doc}export type ${type.name} = Readonly<Record<never, never>>;`;
  return `${doc}export interface ${type.name} {\n${lines.join('\n')}\n}`;
}

/**
 * Formats a union type as the code formatter would: on one line if it fits, otherwise one variant
 * per line.
 */
function union(names, of) {
  const inline = names.join(' | ');
  return `  readonly ${of}?: ${inline};`.length <= LINE_MAX
    ? ` ${inline}`
    : names.map((name) => `\n    | ${name}`).join('');
}

function fieldType(field, use) {
  const plain = plainType(field, use);
  if (field.map) return `Readonly<Record<string, ${plain}>>`;
  if (field.repeated) return `readonly ${plain}[]`;
  const canBeAbsent = field.partOf || field.resolvedType instanceof protobuf.Type;
  return canBeAbsent ? `${plain} | undefined` : plain;
}

function plainType(field, use) {
  if (field.resolvedType instanceof protobuf.Enum) return 'number';
  if (field.resolvedType) return use(field.resolvedType);
  if (NUMBERS.has(field.type) || LONGS.has(field.type)) return 'number';
  if (field.type === 'bool') return 'boolean';
  return field.type === 'bytes' ? 'Uint8Array' : 'string';
}

function serviceText(service, use) {
  const lines = service.methodsArray.map((method) => {
    const types = `${use(method.resolvedRequestType)}, ${use(method.resolvedResponseType)}`;
    return `${comment(method.comment, '  ')}  readonly ${method.name}: Method<${types}>;`;
  });
  return `${comment(service.comment)}export type ${service.name} = {\n${lines.join('\n')}\n};`;
}

function comment(text, indent = '') {
  if (!text) return '';
  const lines = text.split('\n');
  if (lines.length === 1) return `${indent}/** ${lines[0]} */\n`;
  return `${indent}/**\n${lines.map((line) => `${indent} * ${line}\n`).join('')}${indent} */\n`;
}

function indexText(all) {
  const exports = [...MODULES].sort().map((name) => `export * from './${name}.js';`);
  const imports = [...MODULES]
    .sort()
    .map((name) => `import type * as ${name} from './${name}.js';`);
  const entries = (kind) =>
    all
      .filter((object) => object instanceof kind)
      .map((object) => `  ${object.name}: ${moduleOf(object)}.${object.name};`)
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

function stale(files) {
  return [...files].filter(([name, text]) => {
    try {
      return readFileSync(GEN + name, 'utf8') !== text;
    } catch {
      return true;
    }
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const changed = stale(generate());
  if (process.argv.includes('--check')) {
    for (const [name] of changed) console.error(`src/gen/${name} is out of date: run node scripts/proto.mjs`);
    process.exitCode = changed.length > 0 ? 1 : 0;
  } else {
    for (const [name, text] of changed) writeFileSync(GEN + name, text);
  }
}
