/**
 * No watch ends by itself (contract W7): its client closes it, its session ends, it is not allowed any more, or it
 * could not be made. Readers too slow and history that is gone are no reasons: those are shown a marked snapshot.
 */
import type { Checker, WatchRecord } from '../history.js';
import { nameOf } from './steps.js';

const REASONS: ReadonlySet<WatchRecord['end']> = new Set([
  'closed',
  'CLOSED',
  'ABORTED',
  'SESSION_EXPIRED',
  'MOVED',
  'DENIED',
  'NO_QUORUM',
  'TIMEOUT',
  'UNAVAILABLE',
]);

export const watchEnds: Checker = ({ watches }) =>
  watches
    .filter(({ end }) => end !== undefined && !REASONS.has(end))
    .map((watch) => ({ rule: 'I17 end', text: `${nameOf(watch)} was ended: ${watch.end}` }));
