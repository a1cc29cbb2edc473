/** A watch, item by item, with what its reader had been shown before each. */
import type { Checker, History, Violation, WatchItem, WatchRecord } from '../history.js';
import { type Channel, channelOf } from './channels.js';

export interface WatchStep {
  readonly item: WatchItem;
  /** Everything up to here has been shown; undefined: it is not known from where on. */
  readonly position: number | undefined;
  /** It asked for a snapshot and has not been shown one since. */
  readonly isFresh: boolean;
  /** The revision that it began from; undefined: none, or a marked snapshot of before came in place of the rest. */
  readonly after: number | undefined;
}

/** Says what is wrong with one item of one watch; undefined: nothing. */
export type StepJudge = (
  step: WatchStep,
  of: { readonly watch: WatchRecord; readonly channel: Channel; readonly history: History },
) => string | undefined;

const known = new WeakMap<WatchRecord, readonly WatchStep[]>();

/** Every checker asks for the same; a watch that goes on is walked again. */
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

/** 0: none. */
export function revisionOfItem(item: WatchItem): number {
  if (item.type === 'events') return item.batch.revision;
  return item.type === 'stale' ? 0 : item.revision;
}

/** A checker out of what may be wrong with single items. */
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
