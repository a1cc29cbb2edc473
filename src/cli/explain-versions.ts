/** Explains how the version policy of a service affects its instances, for `rollcall why`. */
import { routeByIpAddress } from '../catalog/ip-endpoints.js';
import { route } from '../catalog/routing.js';
import { count } from '../format/units.js';
import { describeInactive, describeInactiveCause } from '../format/version-policy.js';
import { groupBy } from '../lib/collections/group-by.js';
import type { Instance } from '../model/instance.js';
import type { VersionPolicy } from '../model/split.js';

const LISTED_IDS_MAX = 5;

export function explainVersion(
  instance: Instance,
  instances: readonly Instance[],
  policy: VersionPolicy | undefined,
): string[] {
  const isSame = ({ id }: Instance) => id === instance.id;
  const isIdle = route(instances, policy).isIdle(instance);
  const text = describeInactive(instance, policy, isIdle);
  if (text === undefined) return [];
  if (!isIdle || !routeByIpAddress(instances, policy).endpoints.some(isSame)) return [text];
  return [text, 'xDS clients call it nevertheless, because they can use no active instance.'];
}

/** Lists the idle instances, by cause. */
export function explainServiceVersions(
  instances: readonly Instance[],
  policy: VersionPolicy | undefined,
): string[] {
  const idle = instances.filter(route(instances, policy).isIdle);
  return [...groupBy(idle, (it) => describeInactiveCause(it, policy))].map(([cause, group]) => {
    const ids = group.slice(0, LISTED_IDS_MAX).map(({ id }) => id);
    const more = group.length > ids.length ? ', …' : '';
    return `${count(group.length, 'instance')} ${group.length === 1 ? 'is' : 'are'} idle, because ${cause}: ${ids.join(', ')}${more}.`;
  });
}
