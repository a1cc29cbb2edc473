/** Describes which versions of a service receive traffic and why, for the CLI and the web UI. */
import { route } from '../catalog/routing.js';
import { formatVersionTag, getTagValue, parseVersionTag } from '../catalog/traffic-split.js';
import { getPool, hasActiveVersion } from '../catalog/version-policy.js';
import { groupBy } from '../lib/collections/group-by.js';
import { shellQuote } from '../lib/shell-quote.js';
import type { Instance } from '../model/instance.js';
import type { Version, VersionPolicy, VersionSummary } from '../model/split.js';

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

/** Returns the command that approves a version, which is given as TAG=VALUE. */
export function formatApproval(service: string, version: string): string {
  return `rollcall services set ${shellQuote(service)} --require-rollout ${shellQuote(version)}`;
}

/**
 * Returns the command that approves a version of the operator's choice. It names none, because the
 * cluster remembers only the last rollback, and any version that is still running may have had one.
 */
export function formatOpenApproval(service: string, tag: string): string {
  return formatApproval(service, formatVersionTag({ tag, value: 'VERSION' }));
}

/** Says which versions serve for lack of an approved one. There must be at least one. */
export function describeUnapproved({ unapproved }: VersionSummary): string {
  const names = describeVersionNames(unapproved.map(parseVersionTag));
  return `no approved instance is available, so all versions serve (${names})`;
}

/** Says what an operator should do about a service's idle or unapproved instances. */
export function describeVersionSummary(service: string, summary: VersionSummary): string {
  const { idle, requiresRollout, unapproved } = summary;
  if (unapproved.length > 0) {
    const approval = formatOpenApproval(service, parseVersionTag(unapproved[0]!).tag);
    return `${describeUnapproved(summary)}; start one, or approve a version that you have verified with \`${approval}\``;
  }
  const advice = requiresRollout
    ? 'stop them, or start their rollout'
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
  const { endpoints, sides, isIdle } = route(all, policy);
  const isCanary = (instance: Instance) => getPool(instance, policy) === 'canary';
  const isMixed = sides === undefined && groupBy(endpoints, isCanary).size > 1;
  const toPool = (instance: Instance) => {
    if (isIdle(instance)) return 'idle';
    return isCanary(instance) && !isMixed ? 'canary' : 'regular';
  };
  const [registered, routed] = [groupBy(all, toPool), groupBy(endpoints, toPool)];
  const { weight = 0 } = policy.split ?? {};
  return (['canary', 'regular', 'idle'] as const).flatMap((pool) => {
    const instances = registered.get(pool);
    if (instances === undefined) return [];
    const share = pool === 'canary' ? weight : Number((100 - weight).toFixed(2));
    return {
      versions: describeVersionNames(instances.map((it) => getVersion(it, policy))),
      percent: routed.has(pool) ? (sides ? share : 100) : 0,
      isIdle: pool === 'idle',
      instances,
      endpoints: routed.get(pool) ?? [],
    };
  });
}
