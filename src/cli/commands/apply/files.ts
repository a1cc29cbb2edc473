/** Reads and writes the YAML files of `rollcall apply` and `rollcall export`. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { toJsonSchema } from '@valibot/to-json-schema';
import * as v from 'valibot';
import {
  type Document,
  isNode,
  isSeq,
  LineCounter,
  parseAllDocuments,
  stringify,
  visit,
} from 'yaml';
import { groupBy } from '../../../common/lib/collections/group-by.js';
import { Failure } from '../../errors.js';
import { RESOURCE, type Resource, toDocument, validateResource } from './resources.js';

const SCHEMA_FILE = 'rollcall.schema.json';
/** The schema library omits these keys from a map without an error. */
const RESERVED_KEYS = ['__proto__', 'prototype', 'constructor'];
const MAP_KEYS = ['fields', 'tags', 'named-ports'];

export interface Declaration {
  readonly resource: Resource;
  /** FILE:LINE. */
  readonly position: string;
}

export function invalidFile(position: string, message: string): Failure {
  return new Failure(`${position}: ${message}`, 'nothing was changed');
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
  if (!statSync(path).isDirectory()) return parseFile(path, namespace);
  // Hidden entries include .git, and the copies that Kubernetes keeps in a mounted ConfigMap.
  return readdirSync(path)
    .filter((name) => !name.startsWith('.'))
    .sort()
    .map((name) => join(path, name))
    .filter((child) => /\.ya?ml$/i.test(child) || statSync(child).isDirectory())
    .flatMap((child) => readDeclarations(child, namespace));
}

function parseFile(file: string, defaultNamespace: string): Declaration[] {
  const lineCounter = new LineCounter();
  const locate = (offset: number) => `${file}:${lineCounter.linePos(offset).line}`;
  const documents = parseAllDocuments(readFileSync(file, 'utf8'), {
    lineCounter,
    prettyErrors: false,
  });
  return [...documents].flatMap((document) => {
    checkSyntax(document, locate);
    const value: unknown = document.toJS();
    if (value === null) return [];
    const position = locate(document.contents!.range[0]);
    const result = v.safeParse(RESOURCE, value);
    if (!result.success) {
      // A misspelled key is also reported as a missing one, which has no line.
      const issue = result.issues.find(({ expected }) => expected === 'never') ?? result.issues[0];
      const node = document.getIn(issue.path?.map(({ key }) => key) ?? [], true);
      throw invalidFile(isNode(node) ? locate(node.range![0]) : position, describeIssue(issue));
    }
    const resource = { ...result.output, namespace: result.output.namespace ?? defaultNamespace };
    const error = validateResource(resource);
    if (error !== undefined) throw invalidFile(position, `${resource.kind}: ${error}`);
    return [{ resource, position }];
  });
}

function checkSyntax(document: Document, locate: (offset: number) => string): void {
  const [error] = [...document.errors, ...document.warnings];
  if (error !== undefined) throw invalidFile(locate(error.pos[0]), error.message);
  visit(document, {
    Alias(_, node) {
      if (node.resolve(document) === undefined)
        throw invalidFile(
          locate(node.range![0]),
          `unknown alias *${node.source}: put the text in quotes`,
        );
    },
    Pair(_, { key, value }) {
      const name = String(key);
      if (!isNode(key)) return;
      if (RESERVED_KEYS.includes(name))
        throw invalidFile(locate(key.range![0]), `"${name}" cannot be a key`);
      // The schema library takes a list for a map with the keys 0, 1 and so on.
      if (isSeq(value) && MAP_KEYS.includes(name))
        throw invalidFile(locate(key.range![0]), `${name} must be a map, such as { a: b }`);
    },
  });
}

/** Returns why `apply` would reject a resource of the cluster in a file, if so. */
export function validateExport(resource: Resource): string | undefined {
  const key = MAP_KEYS.flatMap((name) => Object.keys(Reflect.get(resource, name) ?? {})).find(
    (name) => RESERVED_KEYS.includes(name),
  );
  if (key !== undefined) return `"${key}" cannot be a key`;
  const { issues } = v.safeParse(RESOURCE, resource);
  return issues ? describeIssue(issues[0]) : validateResource(resource);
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
    `${JSON.stringify(toJsonSchema(RESOURCE), null, 2)}\n`,
  );
  for (const [namespace, items] of groupBy(resources, (item) => item.namespace)) {
    const text = `# yaml-language-server: $schema=${SCHEMA_FILE}\n${formatResources(items)}`;
    writeFileSync(join(directory, `${namespace}.yaml`), text);
  }
}
