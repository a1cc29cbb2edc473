/**
 * Checks liveness (I21): after all faults have healed, every open watch eventually receives all its
 * events, so no stream stays stuck or stale.
 */
import { getClientDeathTimes } from '../deadlines.js';
import type { Checker, History, Violation, WatchRecord } from '../history.js';
import { getChannel } from './channels.js';
import { describeWatch, getItemRevision, getSteps } from './steps.js';

/**
 * Time allowed for delivery: enough for a reconnect, draining a full buffer and a leader
 * confirmation round, one after another.
 */
export const DELIVERY_DEADLINE_MS = 3_000;

export const eventualDelivery: Checker = (history) => {
  const { healedMs, endMs, watches } = history;
  if (healedMs === undefined || endMs - healedMs < DELIVERY_DEADLINE_MS) return [];
  const newest = getRevisionAppliedBy(history, endMs - DELIVERY_DEADLINE_MS);
  const violations: Violation[] = [];
  for (const watch of watches) {
    if (!shouldReceiveEvents(watch, history)) continue;
    const deliveredRevision = getDeliveredRevision(watch, history);
    const missed = getChannel(history, watch).between(deliveredRevision, newest + 1);
    if (missed !== undefined)
      violations.push({
        rule: 'I21 eventual delivery',
        text: `${describeWatch(watch)} is at revision ${deliveredRevision}, and never received revision ${missed.revision}`,
      });
  }
  return violations;
};

/**
 * Returns the revision up to which the watch claims to have delivered everything. Its start
 * revision counts only if the cluster ever reached it.
 */
function getDeliveredRevision(watch: WatchRecord, { truth }: History): number {
  const { start, items } = watch;
  const last = getSteps(watch).at(-1);
  const after = last === undefined && typeof start === 'number' ? start : (last?.after ?? 0);
  const startRevision = after > truth.to ? 0 : after;
  return items.reduce((position, item) => Math.max(position, getItemRevision(item)), startRevision);
}

function shouldReceiveEvents(watch: WatchRecord, history: History): boolean {
  const { client, end, isComplete, items, startMs } = watch;
  const { sessions, endMs } = history;
  if (end !== undefined || !isComplete || endMs - startMs < DELIVERY_DEADLINE_MS) return false;
  // The start revision of a watch from `now` is unknown until it has delivered something.
  if (items.length === 0 && watch.start === 'now') return false;
  if (getClientDeathTimes(history).has(client)) return false;
  return !sessions.some(
    ({ session, endNotice }) => session === watch.session && endNotice !== undefined,
  );
}

/**
 * Returns the newest revision that was applied by the given time, or 0 if the ground truth has no
 * entry timestamps.
 */
export function getRevisionAppliedBy({ truth }: Pick<History, 'truth'>, ms: number): number {
  return (truth.entries ?? []).reduce(
    (newest, { revision, appliedMs }) => (appliedMs <= ms ? Math.max(newest, revision) : newest),
    0,
  );
}
