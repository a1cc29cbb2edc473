/**
 * Compares the responses and events that two servers sent to the same clients: value by value, per
 * connection, in order. Zxids are compared only by their order and equality across all received
 * messages, never by their numeric values.
 */
import type { Value } from '../../../support/zookeeper/answers.js';
import { getOpcode, OPCODES } from '../../../support/zookeeper/asks.js';
import type { Entry, Log, Recording } from './player.js';
import { ZxidPairs } from './zxid-pairs.js';

export interface Difference {
  readonly client: number;
  readonly step: number;
  /** Path of the differing field within the entry, such as "body.result.stat.version". */
  readonly place: string;
  readonly expected: Value;
  readonly found: Value;
  readonly expectedEntry: Entry | undefined;
  readonly foundEntry: Entry | undefined;
}

interface Place {
  readonly client: number;
  readonly expected: Entry | undefined;
  readonly found: Entry | undefined;
}

export function compare(expected: Recording, found: Recording): readonly Difference[] {
  const pairs = new ZxidPairs();
  const length = Math.max(expected.length, found.length);
  const connections = Array.from({ length }, (_, i) => [expected[i], found[i]] as const);
  const places = connections.flatMap(([a, b]) => placesOf(a, b));
  places.sort((a, b) => stepOf(a) - stepOf(b));
  const bodies = places.flatMap((place) => differences(place, pairs));
  const headers = places.flatMap((place) => headerDifference(place, pairs));
  return [...bodies, ...headers].sort((a, b) => a.step - b.step);
}

function placesOf(expected: Log | undefined, found: Log | undefined): readonly Place[] {
  const length = Math.max(expected?.entries.length ?? 0, found?.entries.length ?? 0);
  const client = (expected ?? found)!.client;
  return Array.from({ length }, (_, i) => {
    return { client, expected: expected?.entries[i], found: found?.entries[i] };
  });
}

function stepOf({ expected, found }: Place): number {
  return Math.min(expected?.step ?? Number.MAX_VALUE, found?.step ?? Number.MAX_VALUE);
}

function differences(place: Place, pairs: ZxidPairs): Difference[] {
  const { expected, found } = place;
  if (expected?.what !== found?.what) {
    return [differenceAt(place, 'what', expected?.what ?? null, found?.what ?? null)];
  }
  const problems: Difference[] = [];
  const walk = (a: Value, b: Value, at: string): void => {
    if (typeof a === 'bigint' && typeof b === 'bigint') {
      if (!pairs.join(a, b)) problems.push(differenceAt(place, at, a, b));
    } else if (isFields(a) && isFields(b)) {
      const names = new Set([...Object.keys(a), ...Object.keys(b)]);
      for (const name of names) walk(a[name] ?? null, b[name] ?? null, `${at}.${name}`);
    } else if (a !== b) problems.push(differenceAt(place, at, a, b));
  };
  walk(bodyOf(expected), bodyOf(found), 'body');
  if (isChange(expected) && isChange(found)) walk(expected.zxid, found.zxid, 'zxid');
  return problems;
}

const CHANGES: ReadonlySet<string> = new Set([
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
function isChange(entry: Entry | undefined): entry is Entry & { readonly what: 'answer' } {
  return entry?.what === 'answer' && entry.kind === 0 && CHANGES.has(entry.ask.op);
}

/**
 * Compares the zxids in two response headers. Both must be equally recent relative to every write
 * that any client has seen.
 */
function headerDifference(place: Place, pairs: ZxidPairs): Difference[] {
  const { expected, found } = place;
  if (expected?.what !== 'answer' || found?.what !== 'answer') return [];
  // Responses to auth requests and to unknown operations do not refer to any state.
  if (getOpcode(expected.ask) === OPCODES.auth || expected.zxid < 0n) return [];
  if (pairs.isSamePoint(expected.zxid, found.zxid)) return [];
  return [differenceAt(place, 'zxid', expected.zxid, found.zxid)];
}

function differenceAt(place: Place, at: string, expected: Value, found: Value): Difference {
  return {
    client: place.client,
    step: stepOf(place),
    place: at,
    expected,
    found,
    expectedEntry: place.expected,
    foundEntry: place.found,
  };
}

function bodyOf(entry: Entry | undefined): Value {
  return entry !== undefined && 'body' in entry ? entry.body : null;
}

/** Returns true for objects and arrays. Arrays are compared like records, by index. */
function isFields(value: Value): value is { readonly [name: string]: Value } {
  return typeof value === 'object' && value !== null;
}
