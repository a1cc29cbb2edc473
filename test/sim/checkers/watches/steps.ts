/**
 * Iterates over a recorded watch item by item, pairing each item with what the consumer had
 * received before it.
 */
import type { Checker, History, Violation, WatchItem, WatchRecord } from '../history.js';
import { type Channel, getChannel } from './channels.js';

export interface WatchStep {
  readonly item: WatchItem;
  /**
   * The revision up to which all events have been delivered, or undefined if the starting point is
   * not known yet.
   */
  readonly position: number | undefined;
  /** Whether the watch has requested a snapshot and not received one yet. */
  readonly awaitsSnapshot: boolean;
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
export type StepCheck = (
  step: WatchStep,
  context: { readonly watch: WatchRecord; readonly channel: Channel; readonly history: History },
) => string | undefined;

const stepCache = new WeakMap<WatchRecord, readonly WatchStep[]>();

/**
 * Returns the steps of a watch. They are cached for all checkers, and recomputed if the watch has
 * received more items.
 */
export function getSteps(watch: WatchRecord): readonly WatchStep[] {
  const cachedSteps = stepCache.get(watch);
  if (cachedSteps?.length === watch.items.length) return cachedSteps;
  const steps = computeSteps(watch);
  stepCache.set(watch, steps);
  return steps;
}

function computeSteps(watch: WatchRecord): readonly WatchStep[] {
  let after = typeof watch.start === 'number' ? watch.start : undefined;
  let position = after;
  let awaitsSnapshot = watch.start === 'snapshot';
  let isFirst = true;
  return watch.items.map((item) => {
    if (isFirst && item.type === 'snapshot' && item.resync && item.revision < (after ?? 0)) {
      after = undefined;
      position = undefined;
    }
    isFirst &&= item.type === 'resumed' || item.type === 'stale';
    const step = { item, position, awaitsSnapshot, after };
    if (item.type === 'resumed' && item.revision === 0) {
      awaitsSnapshot = true;
      position = undefined;
    } else if (item.type !== 'stale') position = Math.max(position ?? 0, getItemRevision(item));
    if (item.type === 'snapshot') awaitsSnapshot = false;
    return step;
  });
}

/** Returns the revision of a watch item, or 0 if it has none. */
export function getItemRevision(item: WatchItem): number {
  if (item.type === 'events') return item.batch.revision;
  return item.type === 'stale' ? 0 : item.revision;
}

/** Creates a checker that applies a per-item check to every item of every watch. */
export function createWatchChecker(name: string, rule: string, checkStep: StepCheck): Checker {
  const check: Checker = (history) =>
    history.watches.flatMap((watch) => {
      const channel = getChannel(history, watch);
      const violations: Violation[] = [];
      for (const step of getSteps(watch)) {
        const message = checkStep(step, { watch, channel, history });
        if (message !== undefined)
          violations.push({ rule, text: `${describeWatch(watch)} ${message}` });
      }
      return violations;
    });
  return Object.defineProperty(check, 'name', { value: name });
}

export function describeWatch({ client, path, scope }: WatchRecord): string {
  return `${client}, watching ${path} (${scope}),`;
}
