/** Reads and writes the YAML files of `rollcall apply` and `rollcall export`. */

import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { toJsonSchema } from '@valibot/to-json-schema';
import * as v from 'valibot';
import { stringify } from 'yaml';
import { isJsonObject } from '../../../common/codec/untrusted-json.js';
import { formatSizeLimit, InvalidFileError } from '../../../common/lib/file-text.js';
import { readTextFile } from '../../../common/lib/fs/read-text-file.js';
import { YAML_DOCUMENT_LENGTH_MAX } from '../../../common/yaml/limits.js';
import { readYamlDocuments, type YamlDocument } from '../../../common/yaml/read-yaml.js';
import { Failure } from '../../errors.js';
import { APPLY_BYTES_MAX, APPLY_RESOURCES_MAX } from '../../limits.js';
import {
  parseResource,
  RESOURCE,
  type Resource,
  toDocument,
  validateResource,
} from './resources.js';

const UNCHANGED = 'nothing was changed';
const SPLIT_HINT = 'apply each namespace on its own, with --namespace';
const SCHEMA_FILE = 'rollcall.schema.json';
const SCHEMA_COMMENT = `# yaml-language-server: $schema=${SCHEMA_FILE}\n`;
/** The schema library omits these keys from a map without an error. */
const RESERVED_KEYS = ['__proto__', 'prototype', 'constructor'];
const MAP_KEYS = ['fields', 'tags', 'named-ports'];

export interface Declaration {
  readonly resource: Resource;
  /** FILE:LINE. */
  readonly position: string;
}

export function invalidFile(position: string, message: string): Failure {
  return new Failure(`${position}: ${message}`, UNCHANGED);
}

/** Runs `action`, and rethrows an error of the file system as "cannot VERB PATH: CAUSE". */
export function withFileErrors<T>(verb: string, hint: string, action: () => T): T {
  try {
    return action();
  } catch (error) {
    const { errno = 0, path = 'a file' } = error as NodeJS.ErrnoException;
    const cause = getSystemErrorMap().get(errno)?.[1];
    throw cause === undefined ? error : new Failure(`cannot ${verb} ${path}: ${cause}`, hint);
  }
}

/** Reads a file, or the YAML files below a directory. `namespace` is that of documents without one. */
export function readDeclarations(path: string, namespace: string): Declaration[] {
  // All sizes are checked before the first file is parsed, so that the refusal is quick.
  let totalBytes = 0;
  const files = listFiles(path).map((file) => {
    const text = withFileName(file, () => readTextFile(file, APPLY_BYTES_MAX));
    totalBytes += Buffer.byteLength(text);
    if (totalBytes <= APPLY_BYTES_MAX) return { file, text };
    const limit = formatSizeLimit(APPLY_BYTES_MAX);
    throw invalidFile(
      file,
      `with this file, ${path} is larger than the limit of ${limit}: ${SPLIT_HINT}`,
    );
  });
  const declarations: Declaration[] = [];
  for (const { file, text } of files)
    withFileName(file, () => {
      for (const document of readYamlDocuments(text)) {
        const position = `${file}:${document.getLine()}`;
        if (declarations.length === APPLY_RESOURCES_MAX)
          throw invalidFile(
            position,
            `${path} has more than the limit of ${APPLY_RESOURCES_MAX} resources: ${SPLIT_HINT}`,
          );
        declarations.push({ resource: toResource(document, namespace), position });
      }
    });
  return declarations;
}

function listFiles(path: string): string[] {
  if (!statSync(path).isDirectory()) return [path];
  // Hidden entries include .git, and the copies that Kubernetes keeps in a mounted ConfigMap.
  return readdirSync(path)
    .filter((name) => !name.startsWith('.'))
    .sort()
    .map((name) => join(path, name))
    .filter((child) => /\.ya?ml$/i.test(child) || statSync(child).isDirectory())
    .flatMap(listFiles);
}

function withFileName<T>(file: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw error instanceof InvalidFileError ? new Failure(error.describe(file), UNCHANGED) : error;
  }
}

function toResource(document: YamlDocument, defaultNamespace: string): Resource {
  checkMaps(document);
  const result = parseResource(document.value);
  if (!result.success) {
    // A misspelled key is also reported as a missing one, which has no line.
    const issue = result.issues.find(({ expected }) => expected === 'never') ?? result.issues[0];
    const line = document.getLine(issue.path?.map(({ key }) => key));
    throw new InvalidFileError(describeIssue(issue), line);
  }
  const resource = { ...result.output, namespace: result.output.namespace ?? defaultNamespace };
  const error = validateResource(resource);
  if (error === undefined) return resource;
  throw new InvalidFileError(`${resource.kind}: ${error}`, document.getLine());
}

/** Rejects the keys and maps that the schema library would misread, or report as missing. */
function checkMaps({ value, getLine }: YamlDocument): void {
  if (!isJsonObject(value)) return;
  const checkKeys = (map: object, path: readonly string[]) => {
    const key = RESERVED_KEYS.find((name) => Object.hasOwn(map, name));
    if (key !== undefined)
      throw new InvalidFileError(`"${key}" cannot be a key`, getLine([...path, key]));
  };
  checkKeys(value, []);
  const capitalized = Object.keys(value).find((key) => key !== key.toLowerCase());
  if (capitalized !== undefined) {
    const message = `unknown key "${capitalized}": keys have only lowercase letters and dashes`;
    throw new InvalidFileError(message, getLine([capitalized]));
  }
  for (const name of MAP_KEYS) {
    const map = value[name] ?? {};
    // The schema library takes a list for a map with the keys 0, 1 and so on.
    if (!isJsonObject(map))
      throw new InvalidFileError(`${name} must be a map, such as { a: b }`, getLine([name]));
    checkKeys(map, [name]);
  }
}

/** Returns why `apply` would reject a resource of the cluster in a file, if so. */
export function validateExport(resource: Resource): string | undefined {
  const key = MAP_KEYS.flatMap((name) => Object.keys(Reflect.get(resource, name) ?? {})).find(
    (name) => RESERVED_KEYS.includes(name),
  );
  if (key !== undefined) return `"${key}" cannot be a key`;
  if (isTooLarge(resource))
    return `it is larger than the limit of ${formatSizeLimit(YAML_DOCUMENT_LENGTH_MAX)}`;
  const { issues } = parseResource(resource);
  return issues ? describeIssue(issues[0]) : validateResource(resource);
}

function isTooLarge(resource: Resource): boolean {
  // Formatting is slow, and YAML is at most a few times as long as JSON.
  if (JSON.stringify(resource).length < YAML_DOCUMENT_LENGTH_MAX / 8) return false;
  return `${SCHEMA_COMMENT}${formatResources([resource])}`.length > YAML_DOCUMENT_LENGTH_MAX;
}

function describeIssue(issue: v.GenericIssue): string {
  const key = v.getDotPath(issue);
  if (key === null) return 'a document must be a map with the keys kind and name';
  if (issue.expected === 'never') return `unknown key "${key}"`;
  return issue.input === undefined ? `the key "${key}" is missing` : `${key}: ${issue.message}`;
}

export function formatResources(resources: readonly Resource[]): string {
  return resources.map((item) => stringify(toDocument(item), { lineWidth: 0 })).join('---\n');
}

/** Writes one file for each namespace, and the JSON Schema. */
export function writeResources(directory: string, resources: readonly Resource[]): void {
  mkdirSync(directory, { recursive: true });
  if (readdirSync(directory).some((name) => !name.startsWith('.')))
    throw new Failure(`${directory} is not empty`, 'export to a new directory');
  writeFileSync(
    join(directory, SCHEMA_FILE),
    `${JSON.stringify(toJsonSchema(RESOURCE, { typeMode: 'output', ignoreActions: ['to_lower_case'] }), null, 2)}\n`,
  );
  for (const [namespace, items] of Map.groupBy(resources, (item) => item.namespace)) {
    const text = SCHEMA_COMMENT + formatResources(items);
    writeFileSync(join(directory, `${namespace}.yaml`), text);
  }
}
