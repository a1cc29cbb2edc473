/**
 * Parses a member's YAML config file into settings labeled with their line numbers, or returns all
 * errors. It rejects YAML features that a config does not need and that invite mistakes or attacks:
 * aliases, anchors, tags, multiple documents, duplicate keys, and files over 64 KiB. Values are
 * never evaluated or expanded.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { isMap, isScalar, LineCounter, type Node, type Pair, parseDocument, visit } from 'yaml';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import { toErrorMessage } from '../../../common/model/errors.js';
import { CONFIG_BYTES_MAX } from '../../limits.js';
import { type RawSetting, type RawSettings, SETTING_NAMES } from './settings.js';

export interface FileSettings {
  readonly rawSettings: RawSettings;
  readonly errors: readonly string[];
}

/**
 * Maximum number of YAML errors to report, because one mistake can cause an error on every
 * following line.
 */
const YAML_ERRORS_MAX = 10;
const TOO_DEEP_MESSAGE = 'is nested too deeply';
const BYTE_ORDER_MARK = '\uFEFF';

export function readSettingsFile(path: string): FileSettings {
  const text = readText(path);
  return typeof text === 'string' ? parseSettingsFile(path, text) : { rawSettings: {}, ...text };
}

export function parseSettingsFile(path: string, text: string): FileSettings {
  try {
    return parse(path, text);
  } catch (error) {
    // The YAML parser is recursive, and 64 KiB of nested brackets is enough to overflow the stack.
    if (!(error instanceof RangeError)) throw error;
    return { rawSettings: {}, errors: [`${path}: ${TOO_DEEP_MESSAGE}`] };
  }
}

function parse(path: string, text: string): FileSettings {
  const lines = new LineCounter();
  const formatPosition = (offset: number): string => `${path}:${lines.linePos(offset).line}`;
  if (text.startsWith(BYTE_ORDER_MARK)) {
    return {
      rawSettings: {},
      errors: [`${path}:1: the file starts with a byte order mark: save it without one`],
    };
  }
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false });
  const yamlErrors = [...document.errors, ...document.warnings].slice(0, YAML_ERRORS_MAX);
  const errors = yamlErrors.map(
    ({ pos, message }) => `${formatPosition(pos[0])}: ${simplifyYamlError(message)}`,
  );
  errors.push(...findForbiddenFeatures(document, formatPosition));
  const root = document.contents;
  if (errors.length > 0) return { rawSettings: {}, errors };
  if (root === null || (isScalar(root) && root.value === null)) return { rawSettings: {}, errors };
  if (!isMap(root)) {
    return {
      rawSettings: {},
      errors: [`${path}:1: must be a map of settings, one per line, such as "name: r1"`],
    };
  }
  const toPlainValue = (node: Node | null): unknown => node?.toJS(document) ?? null;
  return extractSettings(root.items as readonly SettingPair[], { formatPosition, toPlainValue });
}

type PositionFormatter = (offset: number) => string;
type SettingPair = Pair<Node, Node | null>;

/** Reports the YAML features that a config file must not use: aliases, anchors and tags. */
function findForbiddenFeatures(
  document: ReturnType<typeof parseDocument>,
  formatPosition: PositionFormatter,
): string[] {
  const errors: string[] = [];
  visit(document, {
    Alias: (_, node) =>
      void errors.push(`${formatPosition(node.range![0])}: aliases are not allowed`),
    Node: (_, node) => {
      const position =
        node.range === undefined || node.range === null ? '' : formatPosition(node.range[0]);
      if ('anchor' in node && node.anchor !== undefined)
        errors.push(`${position}: anchors are not allowed`);
      if (node.tag !== undefined) errors.push(`${position}: tags are not allowed`);
    },
  });
  return errors;
}

function extractSettings(
  items: readonly SettingPair[],
  {
    formatPosition,
    toPlainValue,
  }: { formatPosition: PositionFormatter; toPlainValue: (node: Node | null) => unknown },
): FileSettings {
  const rawSettings: Record<string, RawSetting> = {};
  const errors: string[] = [];
  for (const { key, value } of items) {
    const name = String((key as { readonly value?: unknown }).value ?? key);
    const position = formatPosition(key.range![0]);
    if (!SETTING_NAMES.includes(name)) {
      errors.push(
        `${position}: ${name} is not a known setting${formatDidYouMean(findSimilarNames(name, SETTING_NAMES))}`,
      );
    } else {
      rawSettings[name] = { value: toPlainValue(value), label: `${position}: ${name}` };
    }
  }
  return { rawSettings, errors };
}

/** Shortens a YAML parser message by dropping its advice for programmers. */
function simplifyYamlError(message: string): string {
  if (message.includes('call stack')) return TOO_DEEP_MESSAGE;
  return message.split(/[\n;]/)[0]!;
}

function readText(path: string): string | { readonly errors: readonly string[] } {
  try {
    return decode(readBounded(path));
  } catch (error) {
    const reason = toErrorMessage(error);
    return { errors: [`${path}: ${reason}`] };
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
