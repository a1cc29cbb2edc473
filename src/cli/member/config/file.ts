/**
 * Parses a member's YAML config file into settings labeled with their line numbers, or returns all
 * errors. It rejects YAML features that a config does not need and that invite mistakes or attacks:
 * aliases, anchors, tags, multiple documents, duplicate keys, and files over 64 KiB. Values are
 * never evaluated or expanded.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { isMap, isScalar, LineCounter, type Node, type Pair, parseDocument, visit } from 'yaml';
import { describeNear, nearNames } from '../../../lib/did-you-mean.js';
import { CONFIG_BYTES_MAX } from '../../../model/limits.js';
import { type GivenSetting, type GivenSettings, SETTING_NAMES } from './settings.js';

export interface FileSettings {
  readonly given: GivenSettings;
  readonly problems: readonly string[];
}

/**
 * Maximum number of YAML errors to report, because one mistake can cause an error on every
 * following line.
 */
const FAULTS_MAX = 10;
const NESTED = 'is nested too deeply';
const BYTE_ORDER_MARK = '\uFEFF';

export function readSettingsFile(path: string): FileSettings {
  const text = readText(path);
  return typeof text === 'string' ? parseSettingsFile(path, text) : { given: {}, ...text };
}

export function parseSettingsFile(path: string, text: string): FileSettings {
  try {
    return parse(path, text);
  } catch (error) {
    // The YAML parser is recursive, and 64 KiB of nested brackets is enough to overflow the stack.
    if (!(error instanceof RangeError)) throw error;
    return { given: {}, problems: [`${path}: ${NESTED}`] };
  }
}

function parse(path: string, text: string): FileSettings {
  const lines = new LineCounter();
  const at = (offset: number): string => `${path}:${lines.linePos(offset).line}`;
  if (text.startsWith(BYTE_ORDER_MARK)) {
    return { given: {}, problems: [`${path}:1: the file starts with a byte order mark: save it without one`] };
  }
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false });
  const faults = [...document.errors, ...document.warnings].slice(0, FAULTS_MAX);
  const problems = faults.map(({ pos, message }) => `${at(pos[0])}: ${wordsOf(message)}`);
  problems.push(...extras(document, at));
  const root = document.contents;
  if (problems.length > 0) return { given: {}, problems };
  if (root === null || (isScalar(root) && root.value === null)) return { given: {}, problems };
  if (!isMap(root)) {
    return { given: {}, problems: [`${path}:1: must be a map of settings, one per line, such as "name: r1"`] };
  }
  const plain = (node: Node | null): unknown => node?.toJS(document) ?? null;
  return settingsOf(root.items as readonly SettingPair[], { at, plain });
}

type At = (offset: number) => string;
type SettingPair = Pair<Node, Node | null>;

/** Reports the YAML features that a config file must not use: aliases, anchors and tags. */
function extras(document: ReturnType<typeof parseDocument>, at: At): string[] {
  const problems: string[] = [];
  visit(document, {
    Alias: (_, node) => void problems.push(`${at(node.range![0])}: aliases are not allowed`),
    Node: (_, node) => {
      const where = node.range === undefined || node.range === null ? '' : at(node.range[0]);
      if ('anchor' in node && node.anchor !== undefined)
        problems.push(`${where}: anchors are not allowed`);
      if (node.tag !== undefined) problems.push(`${where}: tags are not allowed`);
    },
  });
  return problems;
}

function settingsOf(
  items: readonly SettingPair[],
  { at, plain }: { at: At; plain: (node: Node | null) => unknown },
): FileSettings {
  const given: Record<string, GivenSetting> = {};
  const problems: string[] = [];
  for (const { key, value } of items) {
    const name = String((key as { readonly value?: unknown }).value ?? key);
    const where = at(key.range![0]);
    if (!SETTING_NAMES.includes(name)) {
      problems.push(
        `${where}: ${name} is not a known setting${describeNear(nearNames(name, SETTING_NAMES))}`,
      );
    } else {
      given[name] = { value: plain(value), label: `${where}: ${name}` };
    }
  }
  return { given, problems };
}

/** Shortens a YAML parser message by dropping its advice for programmers. */
function wordsOf(message: string): string {
  if (message.includes('call stack')) return NESTED;
  return message.split(/[\n;]/)[0]!;
}

function readText(path: string): string | { readonly problems: readonly string[] } {
  try {
    return decode(readBounded(path));
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return { problems: [`${path}: ${reason}`] };
  }
}

function readBounded(path: string): Buffer {
  const file = openSync(path, 'r');
  try {
    if (!fstatSync(file).isFile()) throw new Error('is not a file');
    const buffer = Buffer.alloc(CONFIG_BYTES_MAX + 1);
    const length = readSync(file, buffer, 0, buffer.length, 0);
    if (length > CONFIG_BYTES_MAX) throw new Error(`is larger than ${CONFIG_BYTES_MAX} bytes`);
    return buffer.subarray(0, length);
  } finally {
    closeSync(file);
  }
}

function decode(bytes: Buffer): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    throw new Error('is not UTF-8 text');
  }
}
