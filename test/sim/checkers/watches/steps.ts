/**
 * Iterates over a recorded watch item by item, pairing each item with what the consumer had
 * received before it.
 */
import type { Checker, History, Violation, WatchItem, WatchRecord } from '../history.js';
import { type Channel, channelOf } from './channels.js';

export interface WatchStep {
  readonly item: WatchItem;
  /**
   * The revision up to which all events have been delivered, or undefined if the starting point is
   * not known yet.
   */
  readonly position: number | undefined;
  /** Whether the watch has requested a snapshot and not received one yet. */
  readonly isFresh: boolean;
  /**
   * The revision after which the watch started. Undefined if it had none, or if it restarted with
   * an older resync snapshot.
   */
  readonly after: number | undefined;
}

/**
 * Checks one item of one watch. Returns a description of the violation, or undefined if there is
 * none.
 */
export type StepJudge = (
  step: WatchStep,
  of: { readonly watch: WatchRecord; readonly channel: Channel; readonly history: History },
) => string | undefined;

const known = new WeakMap<WatchRecord, readonly WatchStep[]>();

/**
 * Returns the steps of a watch. They are cached for all checkers, and recomputed if the watch has
 * received more items.
 */
export function stepsOf(watch: WatchRecord): readonly WatchStep[] {
  const before = known.get(watch);
  if (before?.length === watch.items.length) return before;
  const steps = walk(watch);
  known.set(watch, steps);
  return steps;
}

function walk(watch: WatchRecord): readonly WatchStep[] {
  let after = typeof watch.start === 'number' ? watch.start : undefined;
  let position = after;
  let isFresh = watch.start === 'snapshot';
  let isFirst = true;
  return watch.items.map((item) => {
    if (isFirst && item.type === 'snapshot' && item.resync && item.revision < (after ?? 0)) {
      after = undefined;
      position = undefined;
    }
    isFirst &&= item.type === 'resumed' || item.type === 'stale';
    const step = { item, position, isFresh, after };
    if (item.type === 'resumed' && item.revision === 0) {
      isFresh = true;
      position = undefined;
    } else if (item.type !== 'stale') position = Math.max(position ?? 0, revisionOfItem(item));
    if (item.type === 'snapshot') isFresh = false;
    return step;
  });
}

/** Returns the revision of a watch item, or 0 if it has none. */
export function revisionOfItem(item: WatchItem): number {
  if (item.type === 'events') return item.batch.revision;
  return item.type === 'stale' ? 0 : item.revision;
}

/** Creates a checker that applies a per-item check to every item of every watch. */
export function watchChecker(name: string, rule: string, judge: StepJudge): Checker {
  const check: Checker = (history) =>
    history.watches.flatMap((watch) => {
      const channel = channelOf(history, watch);
      const found: Violation[] = [];
      for (const step of stepsOf(watch)) {
        const problem = judge(step, { watch, channel, history });
        if (problem !== undefined) found.push({ rule, text: `${nameOf(watch)} ${problem}` });
      }
      return found;
    });
  return Object.defineProperty(check, 'name', { value: name });
}

export function nameOf({ client, path, scope }: WatchRecord): string {
  return `${client}, watching ${path} (${scope}),`;
}
