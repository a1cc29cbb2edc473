/**
 * Compares actual and expected nodes, events and outcomes. Only the fields that the contract
 * guarantees are compared, not member-specific ones.
 */
import type { EventBatch, TreeEvent } from '../../../../src/model/event.js';
import type { NodeStat, Override, TreeNode } from '../../../../src/model/node.js';
import type { Outcome } from '../../../../src/model/outcome.js';

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

const STAT: readonly (keyof NodeStat)[] = [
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
export function statDifference(seen: NodeStat, expected: NodeStat): string | undefined {
  if (seen === expected) return undefined;
  const field = STAT.find((name) => name in seen && seen[name] !== expected[name]);
  return field && `${field} ${seen[field]} instead of ${expected[field]}`;
}

export function nodeDifference(seen: TreeNode, expected: TreeNode): string | undefined {
  if (seen === expected) return undefined;
  if (seen.path !== expected.path) return `${seen.path} instead of ${expected.path}`;
  const stat = statDifference(seen.stat, expected.stat);
  if (stat !== undefined) return `${seen.path}: ${stat}`;
  if (!sameBytes(seen.data, expected.data))
    return `${seen.path}: '${text(seen.data)}' instead of '${text(expected.data)}'`;
  return overrideDifference(seen.path, seen.override, expected.override);
}

/** Describes the first difference between two ordered lists of nodes. */
export function listDifference(
  seen: readonly TreeNode[],
  expected: readonly TreeNode[],
): string | undefined {
  for (const [i, node] of expected.entries()) {
    const other = seen[i];
    const difference =
      other === undefined ? `${node.path} is missing` : nodeDifference(other, node);
    if (difference !== undefined) return difference;
  }
  const more = seen[expected.length];
  return more && `${more.path}, which is not there`;
}

export function eventDifference(seen: TreeEvent, expected: TreeEvent): string | undefined {
  if (seen === expected) return undefined;
  if (seen.type !== expected.type) return `${seen.path} ${seen.type} instead of ${expected.type}`;
  if (seen.revision !== expected.revision)
    return `${seen.path} at ${seen.revision} instead of ${expected.revision}`;
  if (seen.cause !== expected.cause)
    return `${seen.path} ${seen.type} by ${seen.cause} instead of ${expected.cause}`;
  return nodeDifference(seen, expected);
}

/** Describes the first difference between the actual and the expected events of one revision. */
export function batchDifference(
  seen: readonly TreeEvent[],
  expected: readonly TreeEvent[],
): string | undefined {
  for (const [i, event] of expected.entries()) {
    const other = seen[i];
    if (other === undefined) return `missing event: ${event.path} ${event.type}`;
    const difference = eventDifference(other, event);
    if (difference !== undefined) return difference;
  }
  const more = seen[expected.length];
  return more && `unexpected event: ${more.path} ${more.type}`;
}

/**
 * Describes how two outcomes differ. The human-readable details of a rejection are not compared.
 */
export function outcomeDifference(seen: Outcome, expected: Outcome): string | undefined {
  if (seen === expected) return undefined;
  if (seen.type === 'refused' || expected.type === 'refused')
    return word(seen) === word(expected) ? undefined : `${word(seen)} instead of ${word(expected)}`;
  if (seen.type !== expected.type) return `${seen.type} instead of ${expected.type}`;
  if (seen.type === 'transacted') return resultsDifference(seen, expected as typeof seen);
  if ('path' in seen && seen.path !== (expected as typeof seen).path)
    return `${seen.path} instead of ${(expected as typeof seen).path}`;
  if ('stat' in seen) return statDifference(seen.stat, (expected as typeof seen).stat);
  const [a, b] = [JSON.stringify(seen), JSON.stringify(expected)];
  return a === b ? undefined : `${a} instead of ${b}`;
}

type Transacted = Outcome & { readonly type: 'transacted' };

function resultsDifference(seen: Transacted, expected: Transacted): string | undefined {
  if (seen.results.length !== expected.results.length) return 'a different number of results';
  for (const [i, result] of seen.results.entries()) {
    const difference = outcomeDifference(result, expected.results[i]!);
    if (difference !== undefined) return `operation ${i}: ${difference}`;
  }
  return undefined;
}

function word(outcome: Outcome): string {
  if (outcome.type !== 'refused') return outcome.type;
  return `${outcome.code}${outcome.position === 0 ? '' : ` at ${outcome.position}`}`;
}

function overrideDifference(
  path: string,
  seen: Override | undefined,
  expected: Override | undefined,
): string | undefined {
  if (seen?.revision === expected?.revision && seen?.action === expected?.action) return undefined;
  return `${path}: override ${seen?.action} instead of ${expected?.action}`;
}

const decoder = new TextDecoder();

export function text(data: Uint8Array): string {
  return decoder.decode(data.subarray(0, 60));
}

/** Returns whether a watch with this path and scope should receive the events for `eventPath`. */
export function isMeant(
  { path, scope }: { readonly path: string; readonly scope: 'node' | 'children' | 'subtree' },
  of: string,
): boolean {
  if (scope === 'node') return of === path;
  const prefix = path === '/' ? '/' : `${path}/`;
  if (scope === 'subtree') return of === path || of.startsWith(prefix);
  return of !== '/' && of.startsWith(prefix) && !of.includes('/', prefix.length);
}

export function eventsAt(batch: EventBatch | undefined): readonly TreeEvent[] {
  return batch?.events ?? [];
}
