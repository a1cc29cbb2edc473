/** Summarizes what a service's version policy does to its local instances now. Pure. */

import type { ServiceSettings } from '../model/settings.js';
import type { VersionSummary } from '../model/split.js';
import { toSummaryText } from './rollout.js';
import { isCapacity, type Routable, route } from './routing.js';
import { formatVersionTag, getTagValue } from './traffic-split.js';
import { parseVersionPolicy } from './version-policy.js';

const UNAPPROVED_VERSIONS_MAX = 10;

export function summarizeVersions(
  instances: readonly Routable[],
  settings: ServiceSettings,
): VersionSummary {
  const policy = parseVersionPolicy(settings) ?? {};
  const { approved } = policy;
  const { endpoints, isIdle, isUnapproved } = route(instances, policy);
  return {
    idle: instances.filter((it) => isCapacity(it) && isIdle(it)).length,
    requiresRollout: approved !== undefined,
    unapproved: isUnapproved ? listVersions(endpoints, approved!.tag) : [],
  };
}

function listVersions(instances: readonly Routable[], tag: string): string[] {
  return [...new Set(instances.map((it) => getTagValue(it, tag)))]
    .sort()
    .slice(0, UNAPPROVED_VERSIONS_MAX)
    .map((value) => toSummaryText(formatVersionTag({ tag, value })));
}
