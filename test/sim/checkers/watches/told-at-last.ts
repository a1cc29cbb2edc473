/** Once all is well, a watch that is still open is told of everything (I21): no stream stays stuck or stale. */
import { getClientDeathTimes } from '../deadlines.js';
import type { Checker, History, Violation, WatchRecord } from '../history.js';
import { channelOf } from './channels.js';
import { nameOf, revisionOfItem, stepsOf } from './steps.js';

/** A new connection, a full buffer and a round of confirmation, all behind each other. */
export const WITHIN_MS = 3_000;

export const toldAtLast: Checker = (history) => {
  const { healedMs, endMs, watches } = history;
  if (healedMs === undefined || endMs - healedMs < WITHIN_MS) return [];
  const newest = newestBefore(history, endMs - WITHIN_MS);
  const found: Violation[] = [];
  for (const watch of watches) {
    if (!isExpectant(watch, history)) continue;
    const shown = positionOf(watch, history);
    const missed = channelOf(history, watch).between(shown, newest + 1);
    if (missed !== undefined)
      found.push({
        rule: 'I21 told at last',
        text: `${nameOf(watch)} is at ${shown}, and was never told of ${missed.revision}`,
      });
  }
  return found;
};

/** In its own words, everything up to here has been shown. Where it was to begin counts if there ever was such a revision. */
function positionOf(watch: WatchRecord, { truth }: History): number {
  const { start, items } = watch;
  const last = stepsOf(watch).at(-1);
  const after = last === undefined && typeof start === 'number' ? start : (last?.after ?? 0);
  const begun = after > truth.to ? 0 : after;
  return items.reduce((position, item) => Math.max(position, revisionOfItem(item)), begun);
}

function isExpectant(watch: WatchRecord, history: History): boolean {
  const { client, end, isComplete, items, startMs } = watch;
  const { sessions, endMs } = history;
  if (end !== undefined || !isComplete || endMs - startMs < WITHIN_MS) return false;
  // From when on `now` is, is not known before anything was shown.
  if (items.length === 0 && watch.start === 'now') return false;
  if (getClientDeathTimes(history).has(client)) return false;
  return !sessions.some(
    ({ session, endNotice }) => session === watch.session && endNotice !== undefined,
  );
}

/** Without entries nobody knows when anything happened. */
export function newestBefore({ truth }: Pick<History, 'truth'>, ms: number): number {
  return (truth.entries ?? []).reduce(
    (newest, { revision, appliedMs }) => (appliedMs <= ms ? Math.max(newest, revision) : newest),
    0,
  );
}
