/** Describes locks, semaphores, elections and groups for the CLI and the web UI. */
import type { Contender, KeyCounts, Queue } from '../model/queues.js';
import { count } from './units.js';

/** Returns the kind, such as "lock" or "semaphore of 3". */
export function describeQueueKind({ kind, limit }: Pick<Queue, 'kind' | 'limit'>): string {
  return limit > 0 ? `${kind} of ${limit}` : kind;
}

/** Names a program by its label, which mostly has its host, or else by what is known of it. */
export function describeContender(
  contender: Pick<Contender, 'client' | 'host' | 'value' | 'node'>,
): string {
  const { client, host, value, node } = contender;
  const name = client || value || node.slice(node.lastIndexOf('/') + 1);
  return host === '' || name.endsWith(` ${host}`) ? name : `${name} on ${host}`;
}

/** Returns a text such as "2 stuck, 1 without an owner", which is empty if all keys run. */
export function describeKeyProblems({ stuck, failing, unowned, isLowerBound }: KeyCounts): string {
  const prefix = isLowerBound ? 'at least ' : '';
  const parts = [
    stuck > 0 && `${prefix}${stuck} stuck`,
    failing > 0 && `${prefix}${failing} failing`,
    unowned > 0 && `${unowned} without an owner`,
  ];
  return parts.filter(Boolean).join(', ');
}

/** Returns a text such as "3 of 64 keys have had no running owner for over a minute". */
export function describeUnservedKeys({ unserved, total, isLowerBound }: KeyCounts): string {
  const keys = `${isLowerBound ? 'at least ' : ''}${unserved} of ${count(total, 'key')}`;
  return `${keys} ${unserved === 1 ? 'has' : 'have'} had no running owner for over a minute`;
}

/** What each state of a key without a running owner means, and what to do. */
export const KEY_STATE_HINTS = {
  stuck:
    'Its signal has aborted, but its function has not returned, so the key cannot move. Make the function return when its signal aborts, or restart that worker.',
  failing:
    "Its function throws and is called again after up to 30 s, or its owners crash soon after they get it. The worker's log has the whole error.",
  unowned:
    "A key has no owner for a moment while it moves. If that lasts, start a worker that lists it, or look in the workers' logs for a quota or a missing permission.",
} as const;
