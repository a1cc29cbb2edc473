/** Describes which versions of a service receive traffic and why, for the CLI and the web UI. */
import { route } from '../catalog/routing.js';
import {
  formatVersionTag,
  getTagValue,
  isNewVersion,
  parseVersionTag,
} from '../catalog/traffic-split.js';
import { hasActiveVersion } from '../catalog/version-policy.js';
import { getNewVersionShare } from '../catalog/version-summary.js';
import { inlineCommand, shellCommand } from '../lib/shell-quote.js';
import type { Instance } from '../model/instance.js';
import {
  isAboveWeight,
  type SplitSummary,
  type Version,
  type VersionPolicy,
  type VersionSummary,
} from '../model/split.js';

const LISTED_VERSIONS_MAX = 5;

export function describeVersionName(version: Version): string {
  return version.value === '' ? `no ${version.tag} tag` : formatVersionTag(version);
}

/** Formats the distinct versions of a list, such as "version=7, version=9". */
export function describeVersionNames(versions: readonly Version[]): string {
  const names = [...new Set(versions.map(describeVersionName))].sort();
  const ellipsis = names.length > LISTED_VERSIONS_MAX ? ', …' : '';
  return `${names.slice(0, LISTED_VERSIONS_MAX).join(', ')}${ellipsis}`;
}

/** Returns an instance's version under the tag that the policy uses. */
export function getVersion(instance: Instance, { split, approved }: VersionPolicy): Version {
  const { tag = 'version' } = split ?? approved ?? {};
  return { tag, value: getTagValue(instance, tag) };
}

/** Names the setting that makes an instance's version inactive, or returns undefined if none does. */
export function describeInactiveCause(
  instance: Instance,
  policy: VersionPolicy | undefined,
): string | undefined {
  if (policy === undefined || hasActiveVersion(instance, policy)) return undefined;
  const { split, approved } = policy;
  return hasActiveVersion(instance, { split })
    ? `the service requires a rollout (approved: ${describeVersionName(approved!)})`
    : `the split gives ${formatVersionTag(split!)} ${split!.weight} %`;
}

/**
 * Returns the command that approves a version of the operator's choice. It names none, because the
 * cluster remembers only the last rollback, and any version that is still running may have had one.
 */
export function formatOpenApproval(service: string, tag: string): string {
  const version = formatVersionTag({ tag, value: 'VERSION' });
  return shellCommand`rollcall services set ${service} --require-rollout ${version}`;
}

/** Says which versions serve for lack of an approved one. There must be at least one. */
export function describeUnapproved({ unapproved }: VersionSummary): string {
  const names = describeVersionNames(unapproved.map(parseVersionTag));
  return `no approved instance is available, so all versions serve (${names})`;
}

/** Describes a real share, such as "version=8 receives 30 % of the traffic instead of 5 %". */
export function describeShare({
  version,
  weight,
  share,
}: Omit<SplitSummary, 'rolloutState'>): string {
  const deviation = share === weight ? '' : ` instead of ${weight} %`;
  return `${version} receives ${share} % of the traffic${deviation}`;
}

/** Says how to return a split's new version to its weight. Undefined unless it is above that. */
export function suggestShareRepair(service: string, summary: VersionSummary): string | undefined {
  const { split, idle, requiresRollout, unapproved } = summary;
  if (split === undefined || !isAboveWeight(split)) return undefined;
  if (unapproved.length > 0) return suggestApproval(service, summary);
  const { version, weight, share, rolloutState } = split;
  // Both commands name the versions that serve now as the old one. A manual split would end a
  // rollout in progress, and with it the automatic rollback.
  const command =
    rolloutState === 'running' || rolloutState === 'paused'
      ? `run ${inlineCommand`rollcall rollout undo ${service}`} and start the rollout again`
      : `run ${inlineCommand`rollcall split ${service} ${version} --weight ${weight}`}`;
  if (share < 100) return `the old version has no available instance; ${command}`;
  const start = 'start an instance of the old version, with a weight above 0';
  if (!requiresRollout || idle === 0) return start;
  const approval = formatOpenApproval(service, parseVersionTag(version).tag);
  return `${start}; or approve the version that has replaced it with \`${approval}\`, then ${command}`;
}

/** Returns undefined if there is no split, or its new version has the share that it should have. */
export function describeShareDeviation(
  service: string,
  summary: VersionSummary,
): string | undefined {
  const { split } = summary;
  if (split === undefined || split.share === split.weight) return undefined;
  const outcome = split.rolloutState === 'rolled_back' ? ', although it was rolled back' : '';
  const repair = suggestShareRepair(service, summary);
  return `${describeShare(split)}${outcome}${repair ? `: ${repair}` : ''}`;
}

function suggestApproval(service: string, summary: VersionSummary): string {
  const approval = formatOpenApproval(service, parseVersionTag(summary.unapproved[0]!).tag);
  return `${describeUnapproved(summary)}; start one, or approve a version that you have verified with \`${approval}\``;
}

/** Says what an operator should do about an excess share, unapproved versions or idle instances. */
export function describeVersionSummary(service: string, summary: VersionSummary): string {
  const { idle, requiresRollout, unapproved, split } = summary;
  if (isAboveWeight(split)) return describeShareDeviation(service, summary)!;
  if (unapproved.length > 0) return suggestApproval(service, summary);
  const advice = requiresRollout
    ? 'start their rollout, or stop them if the approved version is UP'
    : 'stop them unless they await a rollout, because they receive traffic once the other version is gone';
  return `instances of an idle version are running (${idle}); ${advice}`;
}

/** The instances of one pool, which share a percentage of the users. */
export interface PoolShare {
  readonly versions: string;
  readonly percent: number;
  readonly isIdle: boolean;
  readonly instances: readonly Instance[];
  /** Those of the instances that receive traffic. */
  readonly endpoints: readonly Instance[];
}

/** Returns the share that each pool has now, which differs from a split that does not apply. */
export function getPoolShares(all: readonly Instance[], policy: VersionPolicy): PoolShare[] {
  const { split } = policy;
  const result = route(all, policy);
  const toPool = (instance: Instance) => {
    if (result.isIdle(instance)) return 'idle';
    return split && isNewVersion(instance, split) ? 'new' : 'regular';
  };
  const [registered, routed] = [Map.groupBy(all, toPool), Map.groupBy(result.endpoints, toPool)];
  const newShare = split ? getNewVersionShare(result, split) : 0;
  return (['new', 'regular', 'idle'] as const).flatMap((pool) => {
    const instances = registered.get(pool);
    if (instances === undefined) return [];
    const share = pool === 'new' ? newShare : Number((100 - newShare).toFixed(2));
    return {
      versions: describeVersionNames(instances.map((it) => getVersion(it, policy))),
      percent: routed.has(pool) ? share : 0,
      isIdle: pool === 'idle',
      instances,
      endpoints: routed.get(pool) ?? [],
    };
  });
}

/** Prefixes the text with a condition during a region failover, when local instances get no calls. */
export function describeLocalRouting(text: string, isFailedOver: boolean): string {
  return isFailedOver ? `if the calls return to this region, ${text}` : text;
}
