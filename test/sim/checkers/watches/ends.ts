/**
 * Checks that a watch ends only for a valid reason (guarantee W7): its client closed it, its
 * session ended, it lost permission, or it could not be established. A slow consumer or a compacted
 * history must cause a resync snapshot instead.
 */
import type { Checker, WatchRecord } from '../history.js';
import { describeWatch } from './steps.js';

const VALID_END_REASONS: ReadonlySet<WatchRecord['end']> = new Set([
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
    .filter(({ end }) => end !== undefined && !VALID_END_REASONS.has(end))
    .map((watch) => ({
      rule: 'I17 end',
      text: `${describeWatch(watch)} ended unexpectedly: ${watch.end}`,
    }));
