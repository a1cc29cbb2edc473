/**
 * Checks that ordering and fencing numbers only increase (contract Q1, L2, I18): the sequence
 * numbers assigned under a parent for as long as that parent exists, and the incarnations of each
 * instance ID in the catalog.
 */
import type { TreeEvent } from '../../../src/model/event.js';
import { parentPath } from '../../../src/model/path.js';
import type { Checker, History, Violation } from './history.js';
import { replayOf } from './model/replay.js';

const SEQUENCE = 'I18 sequence';
const INCARNATION = 'I18 incarnation';
const DIGITS = 10;

export const sequences: Checker = (history) => [
  ...numbersOf(history),
  ...incarnationsOf(history),
  ...suffixesOf(history),
];

/**
 * Checks that sequence numbers increase under each parent. A recreated parent counts as a different
 * node, so its counter restarts.
 */
function numbersOf(history: History): Violation[] {
  const { versions } = replayOf(history);
  const newest = new Map<string, number>();
  const found: Violation[] = [];
  for (const { path, type, stat, revision } of eventsOf(history)) {
    if (type !== 'created') continue;
    const parent = parentPath(path)!;
    const made = versions.at(parent, revision)?.stat.createRevision ?? 0;
    const key = `${parent}@${made}`;
    const before = newest.get(key) ?? -1;
    if (stat.sequence <= before)
      found.push({
        rule: SEQUENCE,
        text: `${path} has sequence number ${stat.sequence}, but ${before} was assigned earlier`,
      });
    newest.set(key, Math.max(before, stat.sequence));
  }
  return found;
}

function incarnationsOf(history: History): Violation[] {
  const newest = new Map<string, number>();
  const found: Violation[] = [];
  for (const { path, stat, revision } of eventsOf(history)) {
    const { incarnation } = stat;
    const before = newest.get(path) ?? 0;
    newest.set(path, Math.max(before, incarnation));
    const isAhead = incarnation > revision;
    if (incarnation === 0 || (incarnation >= before && !isAhead)) continue;
    const what = isAhead ? `has incarnation ${incarnation}, which is later than the event's revision ${revision}` : '';
    const text = `${path} ${what || `went back from incarnation ${before} to ${incarnation}`}`;
    found.push({ rule: INCARNATION, text });
  }
  return found;
}

/** Checks that the path returned for a sequential create ends with the node's sequence number. */
function suffixesOf({ operations }: History): Violation[] {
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

function* eventsOf({ truth }: History): Iterable<TreeEvent> {
  for (const { events } of truth.batches) yield* events;
}
