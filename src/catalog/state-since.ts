/** Derives from the replicated state when an instance entered its current state. */
import { deriveState } from '../codec/instance.js';
import type { Instance } from '../model/instance.js';

/**
 * Returns the time in Unix milliseconds, given the time of the last write to the instance's node.
 * A DOWN instance counts from its first critical check, whatever has changed since. The result is 0
 * if it is DOWN for a cause that has no timestamp, such as maintenance mode. Otherwise the last
 * write or change of a check is the best estimate. The state may have begun earlier.
 */
export function getStateSince(instance: Instance, modifyTime: number): number {
  const { state, checks = [], maintenance = [], annotations = {} } = instance;
  if (state === 'DOWN') {
    const critical = checks.filter(({ status }) => status === 'critical');
    if (critical.length > 0) return Math.min(...critical.map(({ since }) => since));
    if (deriveState('UP', { checks, maintenance, annotations }) === 'DOWN') return 0;
  }
  return Math.max(modifyTime, ...checks.map(({ since }) => since));
}
