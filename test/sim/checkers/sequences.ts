/**
 * Checks that ordering and fencing numbers only increase (guarantee Q1, L2, I18): the sequence
 * numbers assigned under a parent for as long as that parent exists, and the incarnations of each
 * instance ID in the catalog.
 */
import type { TreeEvent } from '../../../src/common/model/event.js';
import { parentPath } from '../../../src/common/model/path.js';
import type { Checker, History, Violation } from './history.js';
import { getReplay } from './model/replay.js';

const SEQUENCE = 'I18 sequence';
const INCARNATION = 'I18 incarnation';
const DIGITS = 10;

export const sequences: Checker = (history) => [
  ...checkSequenceNumbers(history),
  ...checkIncarnations(history),
  ...checkPathSuffixes(history),
];

/**
 * Checks that sequence numbers increase under each parent. A recreated parent counts as a different
 * node, so its counter restarts.
 */
function checkSequenceNumbers(history: History): Violation[] {
  const { versions } = getReplay(history);
  const highest = new Map<string, number>();
  const violations: Violation[] = [];
  for (const { path, type, stat, revision } of allEvents(history)) {
    if (type !== 'created') continue;
    const parent = parentPath(path)!;
    const parentCreateRevision = versions.at(parent, revision)?.stat.createRevision ?? 0;
    const key = `${parent}@${parentCreateRevision}`;
    const previous = highest.get(key) ?? -1;
    if (stat.sequence <= previous)
      violations.push({
        rule: SEQUENCE,
        text: `${path} has sequence number ${stat.sequence}, but ${previous} was assigned earlier`,
      });
    highest.set(key, Math.max(previous, stat.sequence));
  }
  return violations;
}

function checkIncarnations(history: History): Violation[] {
  const highest = new Map<string, number>();
  const violations: Violation[] = [];
  for (const { path, stat, revision } of allEvents(history)) {
    const { incarnation } = stat;
    const previous = highest.get(path) ?? 0;
    highest.set(path, Math.max(previous, incarnation));
    const isAhead = incarnation > revision;
    if (incarnation === 0 || (incarnation >= previous && !isAhead)) continue;
    const futureClaimText = isAhead
      ? `has incarnation ${incarnation}, which is later than the event's revision ${revision}`
      : '';
    const text = `${path} ${futureClaimText || `went back from incarnation ${previous} to ${incarnation}`}`;
    violations.push({ rule: INCARNATION, text });
  }
  return violations;
}

/** Checks that the path returned for a sequential create ends with the node's sequence number. */
function checkPathSuffixes({ operations }: History): Violation[] {
  return operations.flatMap(({ request, result, id, client }) => {
    if (request.type !== 'change' || request.body.kind !== 'create' || !request.body.sequential)
      return [];
    if (result?.type !== 'outcome' || result.outcome.type !== 'created') return [];
    const { path, stat } = result.outcome;
    // ZooKeeper clients do not receive the sequence number in the stat.
    if (!('sequence' in stat)) return [];
    const expected = request.body.path + `${stat.sequence}`.padStart(DIGITS, '0');
    if (path === expected) return [];
    const text = `operation ${id} of ${client} was given ${path} instead of ${expected}`;
    return [{ rule: SEQUENCE, text }];
  });
}

function* allEvents({ truth }: History): Iterable<TreeEvent> {
  for (const { events } of truth.batches) yield* events;
}
