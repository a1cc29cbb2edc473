/** Evaluates Consul's KV operations against a snapshot of the keys. Pure. */
import { unreachable } from '../../../lib/assert.js';
import type { TreeNode } from '../../../model/node.js';
import { compareNames } from '../../../model/path.js';
import { holdsValue, type Key, keyToText, pathToKey } from './keys.js';

/** The properties of each supported verb. A blind verb does not depend on the key's state. */
export const VERBS = {
  get: { isWrite: false, isPrefix: false, isBlind: false },
  'get-tree': { isWrite: false, isPrefix: true, isBlind: false },
  'check-index': { isWrite: false, isPrefix: false, isBlind: false },
  'check-not-exists': { isWrite: false, isPrefix: false, isBlind: false },
  set: { isWrite: true, isPrefix: false, isBlind: true },
  cas: { isWrite: true, isPrefix: false, isBlind: false },
  delete: { isWrite: true, isPrefix: false, isBlind: true },
  'delete-cas': { isWrite: true, isPrefix: false, isBlind: false },
  'delete-tree': { isWrite: true, isPrefix: true, isBlind: false },
} as const;

export const NO_VALUE = new Uint8Array(0);
/** Stands for the index of the transaction itself, which is known only after the commit. */
export const PENDING_INDEX = -1;

export interface KvOperation {
  readonly verb: keyof typeof VERBS;
  readonly key: Key;
  readonly value: Uint8Array;
  /** The expected ModifyIndex. */
  readonly index: number;
}

export interface Entry {
  readonly key: Key;
  readonly value: Uint8Array;
  readonly createIndex: number;
  readonly modifyIndex: number;
}

export interface OperationError {
  readonly position: number;
  readonly message: string;
}

export interface TransactionResult {
  readonly results: readonly Entry[];
  /** If there is an error, the transaction has no effect. */
  readonly errors: readonly OperationError[];
}

export interface Evaluation extends TransactionResult {
  /** The entries before and after the transaction. An unchanged key has the same object in both. */
  readonly before: ReadonlyMap<Key, Entry>;
  readonly after: ReadonlyMap<Key, Entry>;
}

export function toEntries(nodes: ReadonlyMap<string, TreeNode>): Map<Key, Entry> {
  const entries = new Map<Key, Entry>();
  for (const { path, data, stat } of nodes.values()) {
    if (!holdsValue({ data })) continue;
    const key = pathToKey(path)!;
    const { createRevision: createIndex, modifyRevision: modifyIndex } = stat;
    entries.set(key, { key, value: data, createIndex, modifyIndex });
  }
  return entries;
}

export function listEntries(entries: ReadonlyMap<Key, Entry>, prefix: Key): Entry[] {
  const matching = [...entries.values()].filter(({ key }) => key.startsWith(prefix));
  return matching.sort((a, b) => compareNames(a.key, b.key));
}

/** Applies the operations in order. As in Consul, it continues after an error to report them all. */
export function evaluate(
  operations: readonly KvOperation[],
  nodes: ReadonlyMap<string, TreeNode>,
): Evaluation {
  const before = toEntries(nodes);
  const after = new Map(before);
  const outcomes = operations.map((operation) => apply(operation, after));
  const results = outcomes.flatMap((outcome) => (typeof outcome === 'string' ? [] : outcome));
  const errors = outcomes.flatMap((message, position) =>
    typeof message === 'string' ? [{ position, message }] : [],
  );
  return { before, after, results, errors };
}

/** Returns the operation's results, or Consul's error message. */
function apply(operation: KvOperation, entries: Map<Key, Entry>): readonly Entry[] | string {
  const { verb, key, index } = operation;
  const entry = entries.get(key);
  const quoted = JSON.stringify(keyToText(key));
  switch (verb) {
    case 'get':
      return entry === undefined ? `key ${quoted} doesn't exist` : [entry];
    case 'get-tree':
      return listEntries(entries, key);
    case 'check-index':
      if (entry === undefined) return `failed to check index, key ${quoted} doesn't exist`;
      if (entry.modifyIndex === index) return [{ ...entry, value: NO_VALUE }];
      return `failed index check for key ${quoted}, current modify index ${formatIndex(entry)} != ${index}`;
    case 'check-not-exists':
      return entry === undefined ? [] : `key ${quoted} exists`;
    case 'set':
      return [set(operation, entries)];
    case 'cas':
      if (index === (entry?.modifyIndex ?? 0)) return [set(operation, entries)];
      return `failed to set key ${quoted}, index is stale`;
    case 'delete':
    case 'delete-cas':
      if (verb === 'delete-cas' && entry !== undefined && entry.modifyIndex !== index)
        return `failed to delete key ${quoted}, index is stale`;
      entries.delete(key);
      return [];
    case 'delete-tree':
      for (const deleted of listEntries(entries, key)) entries.delete(deleted.key);
      return [];
    default:
      return unreachable(verb);
  }
}

function formatIndex({ modifyIndex }: Entry): string {
  return modifyIndex === PENDING_INDEX ? '(this transaction)' : String(modifyIndex);
}

/** Writing the value that a key already has changes no index. */
function set({ key, value }: KvOperation, entries: Map<Key, Entry>): Entry {
  const entry = entries.get(key);
  if (entry === undefined || Buffer.compare(entry.value, value) !== 0) {
    const createIndex = entry?.createIndex ?? PENDING_INDEX;
    entries.set(key, { key, value, createIndex, modifyIndex: PENDING_INDEX });
  }
  return { ...entries.get(key)!, value: NO_VALUE };
}
