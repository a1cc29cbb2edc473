/**
 * The guards against draining the last capacity of a service, which the state machine applies to
 * every drain and to its dry run, and against deregistering too much of one. Pure.
 */

import { type Instance, isHealthy } from '../model/instance.js';
import type { VersionPolicy } from '../model/split.js';
import type { RegionSelection } from './region-selection.js';
import { isCurrentPrimary } from './roles.js';
import { alwaysReceivesTraffic, isRoutable, route } from './routing.js';
import { formatVersionTag } from './traffic-split.js';
import { getPool } from './version-policy.js';

const PRIMARY_LOSS = 'would have no primary until another instance is promoted';

const DEREGISTERED_FRACTION_MAX = 0.3;

/**
 * Returns whether a change of access rules, or `rollcall apply`, deregisters so many instances of a
 * service that it needs the operator's confirmation, because the rest might be overloaded.
 */
export function isExcessiveLoss(loss: Readonly<Record<'instances' | 'leaving', number>>): boolean {
  return loss.leaving > DEREGISTERED_FRACTION_MAX * loss.instances;
}

export interface ServiceDrain {
  readonly service: string;
  readonly versions: VersionPolicy | undefined;
  /** Whether the new version of a split can replace the old one, as before cluster version 14. */
  readonly countsCanary: boolean;
  /** The instances to drain, as they are before the drain. */
  readonly drained: readonly Instance[];
  /** The service's other instances. They are read only as far as necessary. */
  readonly others: Iterable<Instance>;
  /** The selection before and after the drain, where it is another region. */
  readonly failover?: Readonly<Record<'before' | 'after', RegionSelection | undefined>>;
}

/**
 * Returns why a drain needs the operator's confirmation, or undefined if a healthy instance that
 * receives traffic now goes on doing so. Routing would fall back to a suspect, to weight 0 or to the
 * other version of a split, but none of those is known to be able to take the traffic. Only the old
 * version may replace a canary. Callers of a primary have no fallback at all.
 */
export function findCapacityLoss(drain: ServiceDrain): string | undefined {
  const loss = findLocalLoss(drain);
  const { before, after } = drain.failover ?? {};
  if (after === undefined || loss?.endsWith(PRIMARY_LOSS)) return loss;
  const target = `${after.rule === 'last_resort' ? 'unconfirmed copies from ' : ''}region ${after.region}`;
  if (before === undefined) return `${drain.service} would fail over to ${target}`;
  return loss && `${drain.service} could no longer fail back from ${target}`;
}

function findLocalLoss(drain: ServiceDrain): string | undefined {
  const { service, versions, drained } = drain;
  if (!drained.some(isRoutable)) return undefined;
  const primary = drained.find((instance) => isRoutable(instance) && isCurrentPrimary(instance));
  const remaining = primary === undefined ? drain.others : [...drain.others];
  if (primary !== undefined && !hasSuccessor(primary, [...remaining]))
    return `${service} ${PRIMARY_LOSS}`;
  const isCanary = (instance: Instance) => getPool(instance, versions) === 'canary';
  const canReplace = (replaced: readonly Instance[]) => {
    const acceptsCanary = drain.countsCanary || replaced.every(isCanary);
    return (instance: Instance) => acceptsCanary || !isCanary(instance);
  };
  const isReplacement = canReplace(drained);
  const others: Instance[] = [];
  for (const instance of remaining) {
    if (alwaysReceivesTraffic(instance, versions) && isReplacement(instance)) return undefined;
    others.push(instance);
  }
  const before = new Set(route([...drained, ...others], versions).endpoints);
  const lost = drained.filter((instance) => before.has(instance));
  if (lost.length === 0) return undefined;
  const after = route(others, versions).endpoints;
  if (after.length === 0) return `no instance of ${service} would remain UP`;
  const healthy = after.filter(isHealthy);
  const [healthyLost, kept] = [lost.filter(isHealthy), healthy.filter((it) => before.has(it))];
  if (healthyLost.length === 0 || kept.some(canReplace(healthyLost))) return undefined;
  if (kept.length > 0) {
    const split = versions!.split!;
    return `${service} would be left with ${formatVersionTag(split)}, whose share is only ${split.weight} %`;
  }
  return healthy.length === 0
    ? `only suspects of ${service} would receive traffic`
    : `all traffic of ${service} would move to instances that have weight 0 or an idle version`;
}

/** A primary that has gained the tag, or was promoted, keeps the role while it is drained. */
function hasSuccessor({ annotations }: Instance, others: readonly Instance[]): boolean {
  const isStandby = (other: Instance) =>
    other.annotations?.primary === 'standby' && isHealthy(other);
  return annotations?.primaryGained === undefined && others.some(isStandby);
}

/** Returns what avoids the losses that `findCapacityLoss` has described. */
export function describeRemedy(losses: readonly string[]): string {
  const verbs = losses.map((loss) => (loss.endsWith(PRIMARY_LOSS) ? 'promote' : 'start'));
  return `${new Set(verbs).size === 1 ? verbs[0] : 'start or promote'} another instance first`;
}
