/**
 * Explains why the suspects of a service are or are not served, using the same rule as the leader.
 * All functions are pure.
 */

import { splitOf } from '../catalog/split.js';
import { type SuspectPolicy, selectSuspects } from '../catalog/suspects.js';
import type { Instance, RememberedSuspect } from '../client/index.js';
import { count, describeAgo, describeDuration, describeUntil } from '../format/units.js';
import { isHealthy } from '../model/instance.js';
import { SUSPECT_BURST_MIN, SUSPECT_BURST_WINDOW_MS } from '../model/limits.js';
import type { Served } from './settings.js';

/**
 * Returns the instances that callers see once the leader has applied `policy`. Ignores the leader's
 * temporary holds on suspects.
 */
export function instancesUnder(served: Served, policy: SuspectPolicy): readonly Instance[] {
  const ids = new Set(served.suspects.map(({ instance }) => instance.id));
  const others = served.instances.filter(({ id }) => !ids.has(id));
  const suspects = served.suspects.map(({ instance, timedOutAt }) => ({ ...instance, timedOutAt }));
  return [...others, ...selectSuspects(others, suspects, policy)];
}

/**
 * Returns lines that explain what timed out, whether and why the suspect is served, and how long it
 * is retained.
 */
export function describeSuspect(suspect: RememberedSuspect, served: Served, now: number): string[] {
  const { source, timedOutAt, timeoutMs, expiresAt } = suspect;
  const timeout = `${describeAgo(timedOutAt, now)}, after ${describeDuration(timeoutMs)}`;
  const recovers = source === 'probe' ? 'its probe passes' : 'it registers';
  return [
    `It is a suspect: its ${source} timed out ${timeout} without a response.`,
    suspect.served
      ? `It may be dead, but it is served, because ${whyServed(suspect, served)}.`
      : `It is not served, because ${whyNotServed(suspect, served)}.`,
    `It is retained ${describeUntil(expiresAt, now)}, unless ${recovers} again before then.`,
  ];
}

function isSelected({ instance }: RememberedSuspect, served: Served, policy: SuspectPolicy) {
  return instancesUnder(served, policy).some(({ id }) => id === instance.id);
}

function whyServed(suspect: RememberedSuspect, served: Served): string {
  const { service, settings, instances } = served;
  const { minimumHealthy } = settings;
  const split = splitOf(settings);
  if (isSelected(suspect, served, { split, minimumHealthy: 0 }))
    return `${instances.some(isHealthy) ? 'its side of the split' : service} has no healthy instance`;
  if (isSelected(suspect, served, { split, minimumHealthy }))
    return `fewer than ${minimumHealthy}% of the instances are healthy (--minimum-healthy)`;
  const hold = `for ${describeDuration(suspect.timeoutMs)} at most`;
  return `other instances of ${service} may be timing out or recovering at the same time; this hold lasts ${hold}`;
}

function whyNotServed(suspect: RememberedSuspect, served: Served): string {
  const { state } = suspect.instance;
  if (state !== 'UP') return `it is ${state}`;
  const healthy = served.instances.filter(isHealthy).length;
  if (healthy > 0) return `${served.service} has ${count(healthy, 'healthy instance')}`;
  if (isSelected(suspect, served, { split: undefined, minimumHealthy: 0 }))
    return 'the split gives its side no traffic';
  const window = describeDuration(SUSPECT_BURST_WINDOW_MS);
  return `fewer than ${SUSPECT_BURST_MIN} instances timed out within ${window} of each other`;
}
