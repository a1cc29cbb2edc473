/** Derives from the replicated state when an instance entered its current state. */
import type { Instance } from '../model/instance.js';
import { hasReason } from '../model/instance-status.js';

/**
 * Returns the time in Unix milliseconds, given the time of the last write to the instance's node.
 * A DOWN instance counts from its first critical check, whatever has changed since. The result is 0
 * if it is DOWN for a cause that has no timestamp, such as maintenance mode. Otherwise the last
 * write or change of a check is the best estimate. The state may have begun at another time.
 */
export function getStateSince(instance: Instance, modifyTime: number): number {
  const { state, checks = [] } = instance;
  const failingSince = getFailingSince(instance);
  if (failingSince !== undefined) return failingSince;
  if (
    state === 'DOWN' &&
    (hasReason(instance, 'maintenance') || hasReason(instance, 'host_check_failed'))
  )
    return 0;
  return Math.max(modifyTime, ...checks.map(({ since }) => since));
}

/** Returns when the oldest critical check of a DOWN instance failed, or undefined if it has none. */
export function getFailingSince({ state, checks = [] }: Instance): number | undefined {
  const critical = checks.filter(({ status }) => status === 'critical');
  if (state !== 'DOWN' || critical.length === 0) return undefined;
  return Math.min(...critical.map(({ since }) => since));
}
