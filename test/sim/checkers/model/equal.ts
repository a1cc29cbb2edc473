/**
 * Compares actual and expected nodes, events and outcomes. Only the fields that the contract
 * guarantees are compared, not member-specific ones.
 */

import type { Outcome } from '../../../../src/common/model/command-outcome.js';
import type { EventBatch, TreeEvent } from '../../../../src/common/model/event.js';
import type { NodeStat, Override, TreeNode } from '../../../../src/common/model/node.js';

export function areBytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

const STAT_FIELDS: readonly (keyof NodeStat)[] = [
  'createRevision',
  'modifyRevision',
  'childrenRevision',
  'createTime',
  'modifyTime',
  'version',
  'createCount',
  'aclVersion',
  'owner',
  'dataLength',
  'childCount',
  'kind',
  'ttlMs',
  'ordinal',
  'sequence',
  'incarnation',
];

/**
 * Describes the first field in which two stats differ, or returns undefined if they are equal.
 * Fields that the protocol does not return are skipped.
 */
export function statDifference(actual: NodeStat, expected: NodeStat): string | undefined {
  if (actual === expected) return undefined;
  const field = STAT_FIELDS.find((name) => name in actual && actual[name] !== expected[name]);
  return field && `${field} ${actual[field]} instead of ${expected[field]}`;
}

export function nodeDifference(actual: TreeNode, expected: TreeNode): string | undefined {
  if (actual === expected) return undefined;
  if (actual.path !== expected.path) return `${actual.path} instead of ${expected.path}`;
  const stat = statDifference(actual.stat, expected.stat);
  if (stat !== undefined) return `${actual.path}: ${stat}`;
  if (!areBytesEqual(actual.data, expected.data))
    return `${actual.path}: '${previewData(actual.data)}' instead of '${previewData(expected.data)}'`;
  return overrideDifference(actual.path, actual.override, expected.override);
}

/** Describes the first difference between two ordered lists of nodes. */
export function listDifference(
  actual: readonly TreeNode[],
  expected: readonly TreeNode[],
): string | undefined {
  for (const [i, node] of expected.entries()) {
    const actualItem = actual[i];
    const difference =
      actualItem === undefined ? `${node.path} is missing` : nodeDifference(actualItem, node);
    if (difference !== undefined) return difference;
  }
  const extra = actual[expected.length];
  return extra && `${extra.path}, which is not there`;
}

export function eventDifference(actual: TreeEvent, expected: TreeEvent): string | undefined {
  if (actual === expected) return undefined;
  if (actual.type !== expected.type)
    return `${actual.path} ${actual.type} instead of ${expected.type}`;
  if (actual.revision !== expected.revision)
    return `${actual.path} at ${actual.revision} instead of ${expected.revision}`;
  if (actual.cause !== expected.cause)
    return `${actual.path} ${actual.type} by ${actual.cause} instead of ${expected.cause}`;
  return nodeDifference(actual, expected);
}

/** Describes the first difference between the actual and the expected events of one revision. */
export function batchDifference(
  actual: readonly TreeEvent[],
  expected: readonly TreeEvent[],
): string | undefined {
  for (const [i, event] of expected.entries()) {
    const actualItem = actual[i];
    if (actualItem === undefined) return `missing event: ${event.path} ${event.type}`;
    const difference = eventDifference(actualItem, event);
    if (difference !== undefined) return difference;
  }
  const extra = actual[expected.length];
  return extra && `unexpected event: ${extra.path} ${extra.type}`;
}

/**
 * Describes how two outcomes differ. The human-readable details of a rejection are not compared.
 */
export function outcomeDifference(actual: Outcome, expected: Outcome): string | undefined {
  if (actual === expected) return undefined;
  if (actual.type === 'refused' || expected.type === 'refused')
    return describeOutcome(actual) === describeOutcome(expected)
      ? undefined
      : `${describeOutcome(actual)} instead of ${describeOutcome(expected)}`;
  if (actual.type !== expected.type) return `${actual.type} instead of ${expected.type}`;
  if (actual.type === 'transacted') return resultsDifference(actual, expected as typeof actual);
  if ('path' in actual && actual.path !== (expected as typeof actual).path)
    return `${actual.path} instead of ${(expected as typeof actual).path}`;
  if ('stat' in actual) return statDifference(actual.stat, (expected as typeof actual).stat);
  const [a, b] = [JSON.stringify(actual), JSON.stringify(expected)];
  return a === b ? undefined : `${a} instead of ${b}`;
}

type Transacted = Outcome & { readonly type: 'transacted' };

function resultsDifference(actual: Transacted, expected: Transacted): string | undefined {
  if (actual.results.length !== expected.results.length) return 'a different number of results';
  for (const [i, result] of actual.results.entries()) {
    const difference = outcomeDifference(result, expected.results[i]!);
    if (difference !== undefined) return `operation ${i}: ${difference}`;
  }
  return undefined;
}

function describeOutcome(outcome: Outcome): string {
  if (outcome.type !== 'refused') return outcome.type;
  return `${outcome.code}${outcome.position === 0 ? '' : ` at ${outcome.position}`}`;
}

function overrideDifference(
  path: string,
  actual: Override | undefined,
  expected: Override | undefined,
): string | undefined {
  if (actual?.revision === expected?.revision && actual?.action === expected?.action)
    return undefined;
  return `${path}: override ${actual?.action} instead of ${expected?.action}`;
}

const decoder = new TextDecoder();

export function previewData(data: Uint8Array): string {
  return decoder.decode(data.subarray(0, 60));
}

/** Returns whether a watch with this path and scope should receive the events for `eventPath`. */
export function isInWatchScope(
  { path, scope }: { readonly path: string; readonly scope: 'node' | 'children' | 'subtree' },
  eventPath: string,
): boolean {
  if (scope === 'node') return eventPath === path;
  const prefix = path === '/' ? '/' : `${path}/`;
  if (scope === 'subtree') return eventPath === path || eventPath.startsWith(prefix);
  return (
    eventPath !== '/' && eventPath.startsWith(prefix) && !eventPath.includes('/', prefix.length)
  );
}

export function getEvents(batch: EventBatch | undefined): readonly TreeEvent[] {
  return batch?.events ?? [];
}
