/**
 * Compares the responses and events that two servers sent to the same clients: value by value, per
 * connection, in order. Zxids are compared only by their order and equality across all received
 * messages, never by their numeric values.
 */

import { getOpcode, OPCODES } from '../../../support/zookeeper/requests.js';
import type { Value } from '../../../support/zookeeper/responses.js';
import type { ConnectionLog, Entry, Recording } from './player.js';
import { ZxidPairs } from './zxid-pairs.js';

export interface Difference {
  readonly client: number;
  readonly step: number;
  /** Path of the differing field within the entry, such as "body.result.stat.version". */
  readonly fieldPath: string;
  readonly expected: Value;
  readonly found: Value;
  readonly expectedEntry: Entry | undefined;
  readonly foundEntry: Entry | undefined;
}

interface EntryPair {
  readonly client: number;
  readonly expected: Entry | undefined;
  readonly found: Entry | undefined;
}

export function compare(expected: Recording, found: Recording): readonly Difference[] {
  const zxidPairs = new ZxidPairs();
  const length = Math.max(expected.length, found.length);
  const connections = Array.from({ length }, (_, i) => [expected[i], found[i]] as const);
  const entryPairs = connections.flatMap(([a, b]) => pairEntries(a, b));
  entryPairs.sort((a, b) => stepOf(a) - stepOf(b));
  const bodies = entryPairs.flatMap((entryPair) => findBodyDifferences(entryPair, zxidPairs));
  const headers = entryPairs.flatMap((entryPair) => findHeaderDifference(entryPair, zxidPairs));
  return [...bodies, ...headers].sort((a, b) => a.step - b.step);
}

function pairEntries(
  expected: ConnectionLog | undefined,
  found: ConnectionLog | undefined,
): readonly EntryPair[] {
  const length = Math.max(expected?.entries.length ?? 0, found?.entries.length ?? 0);
  const client = (expected ?? found)!.client;
  return Array.from({ length }, (_, i) => {
    return { client, expected: expected?.entries[i], found: found?.entries[i] };
  });
}

function stepOf({ expected, found }: EntryPair): number {
  return Math.min(expected?.step ?? Number.MAX_VALUE, found?.step ?? Number.MAX_VALUE);
}

function findBodyDifferences(entryPair: EntryPair, zxidPairs: ZxidPairs): Difference[] {
  const { expected, found } = entryPair;
  if (expected?.what !== found?.what) {
    return [createDifference(entryPair, 'what', expected?.what ?? null, found?.what ?? null)];
  }
  const mismatches: Difference[] = [];
  const walk = (a: Value, b: Value, fieldPath: string): void => {
    if (typeof a === 'bigint' && typeof b === 'bigint') {
      if (!zxidPairs.add(a, b)) mismatches.push(createDifference(entryPair, fieldPath, a, b));
    } else if (isFields(a) && isFields(b)) {
      const names = new Set([...Object.keys(a), ...Object.keys(b)]);
      for (const name of names) walk(a[name] ?? null, b[name] ?? null, `${fieldPath}.${name}`);
    } else if (a !== b) mismatches.push(createDifference(entryPair, fieldPath, a, b));
  };
  walk(bodyOf(expected), bodyOf(found), 'body');
  if (isSuccessfulWrite(expected) && isSuccessfulWrite(found))
    walk(expected.zxid, found.zxid, 'zxid');
  return mismatches;
}

const WRITE_OPS: ReadonlySet<string> = new Set([
  'create',
  'create2',
  'createContainer',
  'createTtl',
  'delete',
  'setData',
  'setAcl',
]);

/**
 * Returns true for the response to a successful write. Its zxid identifies the write itself, not
 * just a state that includes it.
 */
function isSuccessfulWrite(entry: Entry | undefined): entry is Entry & { readonly what: 'answer' } {
  return entry?.what === 'answer' && entry.kind === 0 && WRITE_OPS.has(entry.ask.op);
}

/**
 * Compares the zxids in two response headers. Both must be equally recent relative to every write
 * that any client has seen.
 */
function findHeaderDifference(entryPair: EntryPair, zxidPairs: ZxidPairs): Difference[] {
  const { expected, found } = entryPair;
  if (expected?.what !== 'answer' || found?.what !== 'answer') return [];
  // Responses to auth requests and to unknown operations do not refer to any state.
  if (getOpcode(expected.ask) === OPCODES.auth || expected.zxid < 0n) return [];
  if (zxidPairs.isSamePoint(expected.zxid, found.zxid)) return [];
  return [createDifference(entryPair, 'zxid', expected.zxid, found.zxid)];
}

function createDifference(
  entryPair: EntryPair,
  fieldPath: string,
  expected: Value,
  found: Value,
): Difference {
  return {
    client: entryPair.client,
    step: stepOf(entryPair),
    fieldPath,
    expected,
    found,
    expectedEntry: entryPair.expected,
    foundEntry: entryPair.found,
  };
}

function bodyOf(entry: Entry | undefined): Value {
  return entry !== undefined && 'body' in entry ? entry.body : null;
}

/** Returns true for objects and arrays. Arrays are compared like records, by index. */
function isFields(value: Value): value is { readonly [name: string]: Value } {
  return typeof value === 'object' && value !== null;
}
