/** Evaluates Consul's KV operations against a snapshot of the keys. Pure. */

import { unreachable } from '../../../common/lib/assert.js';
import {
  type KeyLock,
  type KeyMetadata,
  type LockRefusal,
  NO_KEY_METADATA,
} from '../../../common/model/key-locks.js';
import type { KeyNode } from '../../../common/model/node.js';
import { compareNames } from '../../../common/model/path.js';
import { holdsValue, type Key, keyToText, pathToKey } from './keys.js';

/** The properties of each supported verb. A blind verb does not depend on the key's state. */
export const VERBS = {
  get: { isWrite: false, isPrefix: false, isBlind: false },
  'get-or-empty': { isWrite: false, isPrefix: false, isBlind: false },
  'get-tree': { isWrite: false, isPrefix: true, isBlind: false },
  'check-index': { isWrite: false, isPrefix: false, isBlind: false },
  'check-not-exists': { isWrite: false, isPrefix: false, isBlind: false },
  'check-session': { isWrite: false, isPrefix: false, isBlind: false },
  lock: { isWrite: true, isPrefix: false, isBlind: false },
  unlock: { isWrite: true, isPrefix: false, isBlind: false },
  set: { isWrite: true, isPrefix: false, isBlind: true },
  cas: { isWrite: true, isPrefix: false, isBlind: false },
  delete: { isWrite: true, isPrefix: false, isBlind: true },
  'delete-cas': { isWrite: true, isPrefix: false, isBlind: false },
  'delete-tree': { isWrite: true, isPrefix: true, isBlind: false },
} as const;

const NO_VALUE = new Uint8Array(0);
/** Stands for the index of the transaction itself, which is known only after the commit. */
export const PENDING_INDEX = -1;

export interface KvOperation {
  readonly verb: keyof typeof VERBS;
  readonly key: Key;
  readonly value: Uint8Array;
  /** The expected ModifyIndex. */
  readonly index: number;
  readonly flags: string;
  /** The UUID of a session, or an empty string. */
  readonly session: string;
  /** For `lock`: why the state machine would refuse it. */
  readonly refusal?: LockRefusal | undefined;
}

export const OPERATION_DEFAULTS = { value: NO_VALUE, index: 0, flags: '0', session: '' } as const;

export interface Entry extends KeyMetadata {
  readonly key: Key;
  readonly value: Uint8Array;
  readonly createIndex: number;
  readonly modifyIndex: number;
}

export interface OperationError {
  readonly position: number;
  readonly message: string;
  /** True if the operation names no valid session, and so could not succeed on any key. */
  readonly isSessionError?: boolean;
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

export function toEntries(nodes: ReadonlyMap<string, KeyNode>): Map<Key, Entry> {
  const entries = new Map<Key, Entry>();
  for (const { path, data, stat, keyMetadata = NO_KEY_METADATA } of nodes.values()) {
    if (!holdsValue({ data })) continue;
    const key = pathToKey(path)!;
    const { createRevision: createIndex, modifyRevision: modifyIndex } = stat;
    entries.set(key, { key, value: data, createIndex, modifyIndex, ...keyMetadata });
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
  nodes: ReadonlyMap<string, KeyNode>,
): Evaluation {
  const before = toEntries(nodes);
  const after = new Map(before);
  const outcomes = operations.map((operation) => apply(operation, after));
  const results = outcomes.flatMap((outcome) => (typeof outcome === 'string' ? [] : outcome));
  const errors = outcomes.flatMap((message, position) => {
    if (typeof message !== 'string') return [];
    return {
      position,
      message,
      isSessionError: message === findSessionError(operations[position]!),
    };
  });
  // Consul checks lock-delays before anything else.
  const delayed = errors.filter(({ position }) => operations[position]!.refusal === 'delayed');
  return { before, after, results, errors: delayed.length > 0 ? delayed : errors };
}

/** Patroni recognizes these texts. */
function findSessionError({ session, refusal }: KvOperation): string | undefined {
  if (session === '') return 'missing session';
  return refusal === 'invalidSession' ? `invalid session ${JSON.stringify(session)}` : undefined;
}

function applyLockVerb(
  operation: KvOperation,
  entries: Map<Key, Entry>,
  quoted: string,
): readonly Entry[] | string {
  const { verb, key, session, refusal } = operation;
  const { holder, lockIndex } = entries.get(key) ?? NO_KEY_METADATA;
  if (refusal === 'delayed') return `failed to lock key ${quoted} due to lock delay`;
  const sessionError = findSessionError(operation);
  if (sessionError !== undefined) return sessionError;
  if (holder === session)
    return [set(operation, entries, { holder: verb === 'lock' ? holder : '', lockIndex })];
  if (verb === 'unlock')
    return `failed to unlock key ${quoted}, lock isn't held, or is held by another session`;
  if (holder !== '') return `failed to lock key ${quoted}, lock is already held`;
  return [set(operation, entries, { holder: session, lockIndex: lockIndex + 1 })];
}

/** Returns the operation's results, or Consul's error message. */
function apply(operation: KvOperation, entries: Map<Key, Entry>): readonly Entry[] | string {
  const { verb, key, index } = operation;
  const entry = entries.get(key);
  const quoted = JSON.stringify(keyToText(key));
  switch (verb) {
    case 'get':
      return entry === undefined ? `key ${quoted} doesn't exist` : [entry];
    case 'get-or-empty':
      return [
        entry ?? { ...NO_KEY_METADATA, key, value: NO_VALUE, createIndex: 0, modifyIndex: 0 },
      ];
    case 'get-tree':
      return listEntries(entries, key);
    case 'check-index':
      if (entry === undefined) return `failed to check index, key ${quoted} doesn't exist`;
      if (entry.modifyIndex === index) return [{ ...entry, value: NO_VALUE }];
      return `failed index check for key ${quoted}, current modify index ${formatIndex(entry)} != ${index}`;
    case 'check-not-exists':
      return entry === undefined ? [] : `key ${quoted} exists`;
    case 'check-session':
      if (entry === undefined) return `failed to check session, key ${quoted} doesn't exist`;
      if (entry.holder === operation.session) return [{ ...entry, value: NO_VALUE }];
      return `failed session check for key ${quoted}, current session "${entry.holder}" != "${operation.session}"`;
    case 'lock':
    case 'unlock':
      return applyLockVerb(operation, entries, quoted);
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

/** Writing the value, flags and holder that a key already has changes no index. */
function set({ key, value, flags }: KvOperation, entries: Map<Key, Entry>, lock?: KeyLock): Entry {
  const entry = entries.get(key);
  const { holder, lockIndex } = lock ?? entry ?? NO_KEY_METADATA;
  if (
    entry?.flags !== flags ||
    entry.holder !== holder ||
    Buffer.compare(entry.value, value) !== 0
  ) {
    const indexes = {
      createIndex: entry?.createIndex ?? PENDING_INDEX,
      modifyIndex: PENDING_INDEX,
    };
    entries.set(key, { key, value, flags, holder, lockIndex, ...indexes });
  }
  return { ...entries.get(key)!, value: NO_VALUE };
}
