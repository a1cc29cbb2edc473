/** Explains why the fallback does or does not serve a suspect. Pure. */

import type { RememberedSuspect } from '../client/index.js';
import {
  type FallbackPolicy,
  parseFallbackPolicy,
  predictInstances,
} from '../common/catalog/fallback.js';
import { isCapacity } from '../common/catalog/routing.js';
import { getVersionPolicy } from '../common/catalog/version-policy.js';
import { getFailoverPolicy } from '../common/codec/balancing-fields.js';
import { count, describeAgo, describeDuration, describeUntil } from '../common/format/units.js';
import { describeInactiveCause } from '../common/format/version-policy.js';
import { getCondition } from '../common/model/instance-status.js';
import { SUSPECT_BURST_MIN, SUSPECT_BURST_WINDOW_MS } from '../common/model/limits.js';
import type { ServiceSnapshot } from './service-settings.js';

/** Says what timed out, why the suspect is served or not, and how long it is kept. */
export function describeSuspect(
  suspect: RememberedSuspect,
  snapshot: ServiceSnapshot,
  receivesTraffic: boolean,
  now: number,
): string[] {
  const { source, timedOutAt, timeoutMs, expiresAt } = suspect;
  const ago = describeAgo(timedOutAt, now);
  const recoveryCondition = source === 'session' ? 'it registers' : 'its check passes';
  // A drain, a weight or fail-open can overrule the leader's decision.
  const isDecisive =
    suspect.served === receivesTraffic && getCondition(suspect.instance) === 'timed_out';
  return [
    source === 'session'
      ? `It is a suspect: its session timed out ${ago}, after ${describeDuration(timeoutMs)} without a response.`
      : `It is a suspect: a check timed out ${ago}.`,
    ...(isDecisive ? [explainFallback(suspect, snapshot)] : []),
    `It is retained ${describeUntil(expiresAt, now)}, unless ${recoveryCondition} again before then.`,
  ];
}

function explainFallback(suspect: RememberedSuspect, snapshot: ServiceSnapshot): string {
  return suspect.served
    ? `It may be dead, but it is served, because ${explainServed(suspect, snapshot)}.`
    : `It is not served, because ${explainNotServed(suspect, snapshot)}.`;
}

function isSelected(
  { instance }: RememberedSuspect,
  snapshot: ServiceSnapshot,
  changes: Partial<FallbackPolicy>,
) {
  const policy = { ...parseFallbackPolicy(snapshot.settings), ...changes };
  return predictInstances(snapshot, policy).some(({ id }) => id === instance.id);
}

function explainServed(suspect: RememberedSuspect, snapshot: ServiceSnapshot): string {
  const { service, settings, instances } = snapshot;
  const { minimumHealthy } = settings;
  const versions = getVersionPolicy(settings.release);
  if (isSelected(suspect, snapshot, { versions, minimumHealthy: 0 }))
    return `${instances.some(isCapacity) ? (versions?.split ? 'its side of the split' : 'its version') : service} has no healthy instance`;
  if (isSelected(suspect, snapshot, { versions, minimumHealthy }))
    return `fewer than ${minimumHealthy}% of the instances are healthy (--minimum-healthy)`;
  const holdDuration = `for ${describeDuration(suspect.timeoutMs)} at most`;
  return `other instances of ${service} may be timing out or recovering at the same time; this hold lasts ${holdDuration}`;
}

function explainNotServed(suspect: RememberedSuspect, snapshot: ServiceSnapshot): string {
  const healthyCount = snapshot.instances.filter(isCapacity).length;
  if (healthyCount > 0) return `${snapshot.service} has ${count(healthyCount, 'healthy instance')}`;
  if (isSelected(suspect, snapshot, { versions: undefined, minimumHealthy: 0 })) {
    const cause = describeInactiveCause(
      suspect.instance,
      getVersionPolicy(snapshot.settings.release),
    );
    if (cause !== undefined) return cause;
  }
  const window = describeDuration(SUSPECT_BURST_WINDOW_MS);
  if (getFailoverPolicy(snapshot.settings.fields) === undefined)
    return 'the leader has yet to list it';
  return `another region's stale copies take precedence while fewer than ${SUSPECT_BURST_MIN} instances have timed out within ${window} of each other`;
}
