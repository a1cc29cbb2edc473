/**
 * Checks that a watch has no gaps. Only a snapshot that is marked as a resync may skip events, and
 * a snapshot must contain the complete state at its revision (guarantee W1, W7).
 */
import { comparePaths } from '../../../../src/common/model/path.js';
import type { History, WatchItem, WatchRecord } from '../history.js';
import { batchDifference, listDifference } from '../model/equal.js';
import { getReplay } from '../model/replay.js';
import type { Channel } from './channels.js';
import { createWatchChecker, type WatchStep } from './steps.js';

export const reliable = createWatchChecker(
  'reliable',
  'I16 reliable',
  (step, { watch, channel, history }) => {
    const { item } = step;
    if (item.type === 'snapshot') return checkSnapshot(step, { watch, history });
    if (item.type === 'events') return checkEvents(step, item, { channel, history });
    return undefined;
  },
);

function checkEvents(
  { position, awaitsSnapshot }: WatchStep,
  { batch }: WatchItem & { readonly type: 'events' },
  { channel, history }: { readonly channel: Channel; readonly history: History },
): string | undefined {
  const { revision, events } = batch;
  if (awaitsSnapshot) return `received revision ${revision} before its initial snapshot`;
  if (revision <= history.truth.from) return undefined;
  if (revision > history.truth.to) return `received revision ${revision}, beyond the last revision`;
  const missed = position === undefined ? undefined : channel.between(position, revision);
  if (missed !== undefined) return `received revision ${revision}, but missed ${missed.revision}`;
  const difference = batchDifference(events, channel.at(revision)?.events ?? []);
  return difference && `received wrong events at revision ${revision}: ${difference}`;
}

function checkSnapshot(
  { item, awaitsSnapshot }: WatchStep,
  { watch, history }: { readonly watch: WatchRecord; readonly history: History },
): string | undefined {
  if (item.type !== 'snapshot') return undefined;
  const { revision, nodes, resync } = item;
  if (!awaitsSnapshot && !resync)
    return `received an unrequested snapshot at ${revision} that is not marked as a resync`;
  if (revision < history.truth.from) return undefined;
  if (revision > history.truth.to)
    return `received a snapshot at ${revision}, beyond the last revision`;
  const { versions } = getReplay(history);
  const expected = versions.scopeAt(watch, revision).sort((a, b) => comparePaths(a.path, b.path));
  const actual = [...nodes].sort((a, b) => comparePaths(a.path, b.path));
  const difference = listDifference(actual, expected);
  return difference && `received a wrong snapshot at ${revision}: ${difference}`;
}
